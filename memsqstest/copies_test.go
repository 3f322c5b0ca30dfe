package memsqstest_test

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// A resender is a consumer that retries a failed message by sending a delayed copy. It parks the
// message after its last attempt.
type resender struct {
	attempts      int
	handles       int  // how often it calls Handle in each attempt; zero means once
	keepsOriginal bool // a bug: it deletes only the last copy
	deletesFirst  bool // a bug: it deletes before it has sent the copy
}

func (r resender) run(ctx context.Context, env *memsqstest.Env) error {
	return loop{message: r.settle}.run(ctx, env)
}

func (r resender) settle(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
	err := env.Handle(ctx, m.Body)
	for i := 1; i < r.handles && err == nil; i++ {
		err = env.Handle(ctx, m.Body)
	}
	earlier, _ := strconv.Atoi(m.Attributes["attempts"].StringValue)
	switch {
	case err == nil:
		remove(env, m)
	case ctx.Err() != nil:
	case earlier+1 == r.attempts:
		if env.Park(ctx, m.Body) == nil {
			remove(env, m)
		}
	default:
		if r.deletesFirst {
			remove(env, m)
		}
		_, err := env.Queue.Send(ctx, memsqs.SendInput{
			Body:       m.Body,
			Delay:      new(min(2*time.Second<<min(earlier, 10), 15*time.Minute)),
			Attributes: map[string]memsqs.Attribute{"attempts": {DataType: "Number", StringValue: strconv.Itoa(earlier + 1)}},
		})
		if err == nil && !r.keepsOriginal {
			remove(env, m)
		}
	}
}

func TestConsumerMayRetryWithCopies(t *testing.T) {
	for _, attempts := range []int{14, 25} {
		t.Run(fmt.Sprint(attempts, " attempts"), func(t *testing.T) {
			t.Parallel()
			require.Empty(t, memsqstest.FirstFinding(t, options{RequireHandle: true, Seeds: 2}, resender{attempts: attempts}.run))
		})
	}
}

// This consumer makes the 25 attempts that the guide allows as five messages with five receives each.
func TestEachCopyMayBeReceivedFiveTimes(t *testing.T) {
	run := oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
		earlier, _ := strconv.Atoi(m.Attributes["copies"].StringValue)
		parses := strings.Contains(m.Body, `"id"`) // without a call of Handle, only receives show progress
		var err error
		switch {
		case parses && env.Handle(ctx, m.Body) == nil:
		case m.ReceiveCount < 5:
			hide(ctx, env, m, time.Hour)
			return
		case earlier == 4:
			err = env.Park(ctx, m.Body)
		default:
			_, err = env.Queue.Send(ctx, memsqs.SendInput{
				Body:       m.Body,
				Delay:      new(15 * time.Minute),
				Attributes: map[string]memsqs.Attribute{"copies": {DataType: "Number", StringValue: strconv.Itoa(earlier + 1)}},
			})
		}
		if err == nil {
			remove(env, m)
		}
	})
	requireReport(t, "", "repeated failures", options{}, run)
}

func TestIgnoredCopyIsNoSecondAttempt(t *testing.T) {
	seen := make(map[string]bool)
	run := oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
		if !seen[m.Body] {
			seen[m.Body] = true
			resender{attempts: 4}.settle(ctx, env, m)
		}
	})
	requireReport(t, "^warning: no second attempt(?s).*received 6 times", "single failure", options{}, run)
}

func TestEndlessCopiesAreAStuckQueue(t *testing.T) {
	for _, scenario := range []string{"poison message", "malformed body"} {
		t.Run(scenario, func(t *testing.T) {
			reports := memsqstest.Findings(t, scenario, options{RequireHandle: true}, resender{attempts: math.MaxInt}.run)
			require.Len(t, reports, 1)
			require.Regexp(t, "^stuck queue(?s).*no progress", reports[0])
		})
	}
}

func TestDeleteBeforeTheCopyLosesAMessage(t *testing.T) {
	finding := memsqstest.FirstFinding(t, options{RequireHandle: true}, resender{attempts: 25, deletesFirst: true}.run)
	require.Regexp(t, "^failed send: lost message", finding)
}

// Without Once, a consumer may call Handle once for each of its destinations. It may also send messages
// of its own to its queue.
func TestSingleFailureAcceptsOtherDesigns(t *testing.T) {
	// followsUp returns a consumer that retries the original, and sends a second message after it.
	followsUp := func(destinations int, text func(body string) string) func(context.Context, *memsqstest.Env) error {
		return loop{message: func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
			if !strings.HasPrefix(m.Body, "follow-up") {
				for range destinations {
					if env.Handle(ctx, m.Body) != nil {
						return
					}
				}
				env.Queue.Put("follow-up" + text(m.Body))
			}
			remove(env, m)
		}}.run
	}
	for name, run := range map[string]func(context.Context, *memsqstest.Env) error{
		"two destinations and a copy":      resender{attempts: 4, handles: 2}.run,
		"two destinations and a follow-up": followsUp(2, func(string) string { return "" }),
		"a follow-up that quotes the body": followsUp(1, func(body string) string { return body }),
	} {
		t.Run(name, func(t *testing.T) {
			require.Empty(t, memsqstest.Reports(t, "single failure", options{RequireHandle: true}, run))
		})
	}
}
