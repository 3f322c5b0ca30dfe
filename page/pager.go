package page

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
)

const (
	perPage      = 100     // rows of a table
	bytesPerPage = 1 << 20 // read from a file; a page with large bodies has fewer rows
)

// A pager divides the rows of a table into pages, and chooses the rows of one page.
type pager struct {
	Total int // rows so far

	query          url.Values
	from           int // the first row to show, counted from 0
	previous, next int // the first rows of the neighbouring pages; next is 0 if there is none
	rows, bytes    int // on the page of the latest row
}

func newPager(query url.Values) pager {
	from, _ := strconv.Atoi(query.Get("from"))
	return pager{query: query, from: max(0, from)}
}

// add adds a row that has to read the given bytes. It reports whether to show the row.
func (p *pager) add(bytes int) bool {
	if p.Total == p.from || p.rows == perPage || p.bytes+bytes > bytesPerPage {
		p.rows, p.bytes = 0, 0
		if p.Total < p.from {
			p.previous = p.Total
		} else if p.Total > p.from && p.next == 0 {
			p.next = p.Total
		}
	}
	p.Total++
	p.rows++
	p.bytes += bytes
	return p.Total > p.from && p.next == 0
}

// onPage adds all rows to p, and returns the rows to show.
func onPage[Row any](p *pager, rows []Row) (shown []Row) {
	for _, row := range rows {
		if p.add(0) {
			shown = append(shown, row)
		}
	}
	return shown
}

// Previous returns the address of the page before, or "".
func (p *pager) Previous() string {
	if p.from == 0 {
		return ""
	}
	return p.Link("from", strconv.Itoa(p.previous))
}

// Next returns the address of the next page, or "".
func (p *pager) Next() string {
	if p.next == 0 {
		return ""
	}
	return p.Link("from", strconv.Itoa(p.next))
}

// Link returns the address of the first page, with changes as for link.
func (p *pager) Link(changes ...string) string {
	return link(p.query, append([]string{"from", "", "copy", ""}, changes...)...)
}

// link returns the address of a query. The changes are names and values; "" removes a parameter.
func link(query url.Values, changes ...string) string {
	changed := make(url.Values)
	maps.Copy(changed, query)
	for pair := range slices.Chunk(changes, 2) {
		if changed.Set(pair[0], pair[1]); pair[1] == "" {
			changed.Del(pair[0])
		}
	}
	return "?" + changed.Encode()
}
