package watch

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
)

// This file shortens the table of a log. It first sums up repetitions, and leaves events out only
// if the table is still too long.

const (
	// shortTable is the number of lines up to which a table is printed as it is. With the other
	// output of a failed test, that makes fewer than 40.
	shortTable = 29

	// mostRounds is how many of a message's rounds a long table shows before it sums up the rest.
	// Three are enough to show how a backoff grows.
	mostRounds = 3

	// leastSaving is how many lines a summary must save if it cannot make the table short. A table
	// with many messages would otherwise lose the rounds of the one message that matters.
	leastSaving = 8

	// If a table is still too long, it keeps its firstRows and its lastRows. Between them, it keeps
	// up to middleRows of each kind of event that is not about a message, such as failures.
	firstRows  = 30
	lastRows   = 80
	middleRows = 20
)

// roundEvents are the events that can happen to a message again and again.
var roundEvents = []memsqs.Event{memsqs.EventReceived, eventDuplicate, eventReordered, eventExtended, eventReleased, eventTimedOut}

// sumUp makes a long table short by summing up its repetitions. It shows as many rounds of each
// message as fit into a short table, but always the first.
func sumUp(events []event) []event {
	short := events
	for rounds := mostRounds; rounds > 0 && countLines(short) > shortTable; rounds-- {
		shorter := mergeRounds(mergeTexts(events, rounds), rounds)
		lines := countLines(shorter)
		if lines <= shortTable || countLines(short)-lines >= leastSaving {
			short = shorter
		}
	}
	return short
}

func countLines(events []event) (n int) {
	for _, e := range events {
		n += 1 + strings.Count(e.detail, "\n")
	}
	return n
}

// A topic is what two events have in common if one repeats the other.
type topic struct {
	kind    memsqs.Event
	subject string // the id of a message, or the text of an event that is not about a message
}

// mergeTexts handles the events that are not about a message, such as failures and notes. It keeps
// the first n events with the same text, and counts the later ones in the last that it keeps.
func mergeTexts(events []event, n int) (merged []event) {
	kept := make(map[topic][]int) // indexes into merged
	for _, e := range events {
		if e.id != "" || e.detail == "" {
			merged = append(merged, e)
			continue
		}
		t := topic{e.Event, withoutDurations(e.detail)}
		if len(kept[t]) < n {
			kept[t] = append(kept[t], len(merged))
			merged = append(merged, e)
			continue
		}
		counter := &merged[kept[t][n-1]]
		counter.repeats += 1 + e.repeats
		counter.lastAt = max(e.at, e.lastAt)
		counter.scattered = true
	}
	return merged
}

// withoutDurations removes the durations from a text, such as the length of a skip of the clock.
// Unlike withoutValues, it keeps ids and numbers, which tell messages and errors apart.
func withoutDurations(text string) string {
	isDuration := func(word string) bool {
		_, err := time.ParseDuration(strings.TrimRight(word, ",:"))
		return err == nil
	}
	return strings.Join(slices.DeleteFunc(strings.Fields(text), isDuration), " ")
}

// mergeRounds keeps the first n events of each kind that a message has had in its rounds. It
// replaces the later ones with one event for each message, in the place of the last of them.
func mergeRounds(events []event, n int) []event {
	seen := make(map[topic]int)
	surplus := make(map[string][]int) // indexes into events, by message id
	for i, e := range events {
		if !slices.Contains(roundEvents, e.Event) {
			continue
		}
		t := topic{e.Event, e.id}
		seen[t]++
		if seen[t] > n {
			surplus[e.id] = append(surplus[e.id], i)
		}
	}
	merged := slices.Clone(events)
	for _, indexes := range surplus {
		if len(indexes) == 1 { // a summary would be no shorter
			continue
		}
		var rounds []event
		for _, i := range indexes {
			rounds = append(rounds, events[i])
			merged[i] = event{}
		}
		merged[indexes[len(indexes)-1]] = summaryOf(rounds)
	}
	return slices.DeleteFunc(merged, func(e event) bool { return e.Event == "" })
}

// summaryOf returns one event that stands for several events of a message.
func summaryOf(events []event) event {
	counts := make(map[memsqs.Event]int)
	for _, e := range events {
		counts[e.Event] += 1 + e.repeats
	}
	var parts []string
	for _, kind := range roundEvents {
		if n := counts[kind]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d× %s", n, kind))
		}
	}
	last := events[len(events)-1]
	detail := fmt.Sprintf("since %s: %s; last %s", Short(events[0].at), strings.Join(parts, ", "), last.Event)
	if last.detail != "" {
		detail += " (" + last.detail + ")"
	}
	return event{Event: eventRepeated, at: last.at, id: last.id, body: last.body, group: last.group, detail: detail}
}

// cutMiddle splits a table into its beginning and the rest that is worth printing. It also returns
// how many events it has left out of that rest, which is zero unless the table is too long.
func cutMiddle(events []event) (beginning, rest []event, omitted int) {
	if len(events) <= firstRows+middleRows+lastRows {
		return events, nil, 0
	}
	end := len(events) - lastRows
	kept := make(map[memsqs.Event]int)
	for _, e := range events[firstRows:end] {
		if e.id == "" && kept[e.Event] < middleRows {
			kept[e.Event]++
			rest = append(rest, e)
		} else {
			omitted++
		}
	}
	return events[:firstRows], append(rest, events[end:]...), omitted
}
