package page

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// maxProblems is how many problems the overview shows above its table of queues.
const maxProblems = 5

// An overview is the dashboard's start page. It has the problems, and tables of queues and
// outboxes.
type overview struct {
	pager
	outboxTables
	Rows        []row
	Problems    []problem
	Hidden      int  // the number of problems that are not shown
	AllProblems bool // show a paged list of all problems instead of Rows
}

// A row is a line in the overview's table of queues.
type row struct {
	*queue
	Warnings int
}

// sortKeys maps each numeric column to the value by which it sorts, largest first. Any other column
// name sorts by the name of the queue.
var sortKeys = map[string]func(row) int64{
	"warnings": func(r row) int64 { return int64(r.Warnings) },
	"visible":  func(r row) int64 { return int64(r.Stats.Visible) },
	"inflight": func(r row) int64 { return int64(r.InFlight()) },
	"retrying": func(r row) int64 { return int64(r.Stats.Retrying) },
	"delayed":  func(r row) int64 { return int64(r.Stats.Delayed) },
	"oldest":   func(r row) int64 { return int64(r.Stats.OldestAge) },
	"activity": func(r row) int64 { return int64(r.Activity.In + r.Activity.Out) },
	"waiting":  func(r row) int64 { return int64(r.Stats.Waiting) },
	"dead": func(r row) int64 {
		if r.DeadLetters == nil {
			return -1
		}
		return int64(r.DeadLetters.Stats.Messages)
	},
}

// view.named returns the queues whose name contains the given text. It also returns the
// queues that are fed by a topic with such a name.
func (v *view) named(text string) []*queue {
	s := newSearch(text)
	return slices.DeleteFunc(slices.Clone(v.Queues), func(q *queue) bool { return !s.in(q.Name) && !s.in(q.Topics...) })
}

// overview returns the overview of the given queues, which must be sorted by name.
func (v *view) overview(ctx context.Context, queues []*queue) *overview {
	o := &overview{pager: newPager(v.Query), AllProblems: v.Query.Get("show") == "warnings"}
	// List the problems in this order: expired messages, the first problem of each queue, and then
	// all other problems.
	var lost, first, rest []problem
	o.outboxTables, first = readOutboxes(ctx, v.Outboxes, newSearch(v.Query.Get("name")))
	rows := make([]row, len(queues))
	for i, q := range queues {
		problems := q.Problems()
		rows[i] = row{q, len(problems)}
		for i, p := range problems {
			switch {
			case p.Lost:
				lost = append(lost, p)
			case i == 0:
				first = append(first, p)
			default:
				rest = append(rest, p)
			}
		}
	}
	problems := slices.Concat(lost, first, rest)
	if o.AllProblems {
		o.Problems = onPage(&o.pager, problems)
		return o
	}
	o.Problems = problems[:min(len(problems), maxProblems)]
	o.Hidden = len(problems) - len(o.Problems)

	column, reversed := o.order()
	if key := sortKeys[column]; key != nil {
		slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(key(b), key(a)) })
	}
	if reversed {
		slices.Reverse(rows)
	}
	// With a single queue, the overview also lists its messages, and the "from" parameter pages
	// through that list instead of this table.
	if len(rows) == 1 {
		o.from = 0
	}
	o.Rows = onPage(&o.pager, rows)
	return o
}

func (o *overview) order() (column string, reversed bool) {
	return strings.CutPrefix(cmp.Or(o.query.Get("sort"), "name"), "-")
}

// HasNewRecording reports whether the recording of any row's queue began less than a chart's time
// ago. Each row then names the period of its counts, instead of the column's heading.
func (o *overview) HasNewRecording() bool {
	return slices.ContainsFunc(o.Rows, func(r row) bool {
		recorded := !r.Activity.Since.IsZero() // a closed queue may have no recorder
		return recorded && r.Activity.Partial()
	})
}

// A heading is a column heading, with a link that sorts by the column.
type heading struct {
	Title, Class, Link string
	Order              string // "ascending" or "descending" if the table is sorted by the column
}

// Heading returns the heading of a column.
func (o *overview) Heading(column, title, class string) heading {
	h := heading{Title: title, Class: class, Link: o.Link("sort", column)}
	if current, reversed := o.order(); current == column {
		h.Order = "descending"
		if reversed != (column == "name") {
			h.Order = "ascending"
		}
		if !reversed {
			h.Link = o.Link("sort", "-"+column)
		}
	}
	return h
}
