package page

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

const outboxTimeout = 3 * time.Second

// An Outbox has messages that are not in their queues yet. The Box of package outbox is one.
type Outbox interface {
	Report(ctx context.Context, report func(queue string, waiting, due, refused int, oldestDue time.Time)) error
}

// An outboxRow has the numbers of an outbox for one queue.
type outboxRow struct {
	Outbox, Queue         string
	Waiting, Due, Refused int
	Late                  time.Duration // since the oldest due row became due, if there is one
}

// readOutboxes returns the rows whose outbox or queue matches a search, and their problems.
func readOutboxes(ctx context.Context, outboxes map[string]Outbox, s *search) (rows []outboxRow, problems []problem) {
	type answer struct {
		rows []outboxRow
		err  error
	}
	ctx, cancel := context.WithTimeout(ctx, outboxTimeout)
	defer cancel()
	answers := make(map[string]chan answer)
	for name, box := range outboxes {
		// The first answer counts, because a driver that waits for a lock can ignore ctx.
		first := make(chan answer, 2)
		answers[name] = first
		context.AfterFunc(ctx, func() { first <- answer{err: fmt.Errorf("no answer within %s", duration(outboxTimeout))} })
		go func() {
			var a answer
			defer func() {
				if p := recover(); p != nil { // as net/http does, for example with a nil Box
					a.err = fmt.Errorf("panic: %v", p)
				}
				first <- a
			}()
			a.err = box.Report(ctx, func(queue string, waiting, due, refused int, oldestDue time.Time) {
				a.rows = append(a.rows, outboxRow{name, queue, waiting, due, refused, time.Since(oldestDue)})
			})
		}()
	}

	for _, name := range slices.Sorted(maps.Keys(answers)) {
		add := func(format string, args ...any) {
			problems = append(problems, problem{Outbox: name, Text: fmt.Sprintf(format, args...)})
		}
		a := <-answers[name]
		if a.err != nil {
			add("Its rows cannot be read: %.300s", a.err)
			continue
		}
		slices.SortFunc(a.rows, func(a, b outboxRow) int { return cmp.Compare(a.Queue, b.Queue) })
		for _, r := range a.rows {
			if !s.in(name, r.Queue) {
				continue
			}
			rows = append(rows, r)
			if r.Refused > 0 {
				add("The queue %s has refused %s. Box.Refused says why.", r.Queue, plural(r.Refused, "row"))
			}
			if r.Due > 0 && r.Late > maxIdle {
				add("%s not sent to %s. The oldest was due %s ago.", plural(r.Due, "due row"), r.Queue, duration(r.Late))
			}
		}
	}
	return rows, problems
}
