package watch

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/rule"
)

// This file adds refused calls to a log. These events only help to explain a failed test. They do
// not affect any warning, or any verdict of the checker.

// Refused records a call that was refused with err. For a batch, it records each refused entry. It
// ignores errors that are not refusals, such as injected failures, which have their own events.
func (l *Log) Refused(operation string, err error) {
	if batch, ok := errors.AsType[*memsqs.BatchError](err); ok {
		for _, i := range slices.Sorted(maps.Keys(batch.Failed)) {
			l.Refused("an entry of "+operation, batch.Failed[i])
		}
	} else if fault.IsRefusal(err) && !l.wasInjected(err) {
		l.addRefusal(Escape(operation + ": " + err.Error()))
	}
}

// markInjected remembers a *memsqs.Error that the test has injected, because only the pointer
// distinguishes that error from a real refusal. It ignores failures of other types.
func (l *Log) markInjected(failure error) {
	if e, ok := errors.AsType[*memsqs.Error](failure); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.injected[e] = true
	}
}

// wasInjected reports whether err comes from an error that markInjected has remembered.
func (l *Log) wasInjected(err error) bool {
	if sent, ok := errors.AsType[fault.Refusal](err); ok {
		err = sent.Cause
	}
	e, ok := errors.AsType[*memsqs.Error](err)
	if !ok {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.injected[e]
}

// addRefusal adds one event for each distinct reason for a refusal. Later refusals for the same
// reason only increase that event's count. Merging only consecutive repeats would not be enough,
// because a consumer repeats its mistake for each message, with other events in between.
func (l *Log) addRefusal(text string) {
	at := l.Elapsed()
	reason := withoutValues(text)
	l.mu.Lock()
	defer l.mu.Unlock()
	if i, ok := l.refusals[reason]; ok {
		l.events[i].repeats++
		l.events[i].lastAt = at
		l.events[i].scattered = true
		return
	}
	l.refusals[reason] = len(l.events)
	l.events = append(l.events, event{Event: eventRefused, at: at, detail: text})
}

// quoted matches a string in double quotes, which can contain spaces and escaped quotes.
var quoted = regexp.MustCompile(`"(\\.|[^"\\])*"`)

// withoutValues removes the quoted strings, numbers, ids and receipt handles from the text of an
// error, so that refusals for the same reason have equal texts. The error code alone would not
// identify the reason, because InvalidParameterValue covers most mistakes.
func withoutValues(text string) string {
	isValue := func(word string) bool {
		return len(word) >= rule.HandleSize || strings.ContainsAny(word, "0123456789")
	}
	words := strings.Fields(quoted.ReplaceAllString(text, ""))
	return strings.Join(slices.DeleteFunc(words, isValue), " ")
}
