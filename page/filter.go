package page

import (
	"maps"
	"net/url"
	"strings"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// maxLinkedKind is the length in bytes of the longest kind that gets a link. Any sender can fill
// that attribute with a megabyte, which would fit into no URL.
const maxLinkedKind = 1024

// A filter selects the messages for a list, and for an action on all messages in that list. A
// message must match every field that is set.
type filter struct {
	Show   string // "", "visible", "inflight", "retrying", "delayed", "failing" or "events"
	Kind   string // the exact kind
	Group  string // the exact group
	Reason string // the reason or pattern that dead letters must have
	Find   string
	search *search
	buffer []byte // reused for the results of the function pattern
}

func newFilter(query url.Values) filter {
	find := strings.TrimSpace(query.Get("find"))
	return filter{
		Show:   query.Get("show"),
		Kind:   query.Get("kind"),
		Group:  query.Get("group"),
		Reason: query.Get("reason"),
		Find:   find,
		search: newSearch(find),
	}
}

// HasChoice reports whether the visitor has chosen a kind, a group or a reason.
func (f *filter) HasChoice() bool { return f.Kind != "" || f.Group != "" || f.Reason != "" }

// Narrows reports whether the filter can leave out messages of the current tab.
func (f *filter) Narrows() bool { return f.HasChoice() || f.Find != "" }

// IsSet reports whether the filter can leave out messages of the queue.
func (f *filter) IsSet() bool { return f.Narrows() || f.TabName() != "" }

// TabName returns the name of the tab that Show selects, or "" unless that tab leaves out messages.
func (f *filter) TabName() string {
	return map[string]string{
		"visible": "Visible", "inflight": "In flight", "retrying": "Retrying", "delayed": "Delayed", "failing": "Failing",
	}[f.Show]
}

// ListLink returns the URL of the list of q with this filter, after the given changes. The function
// link describes the format of the changes.
func (f *filter) ListLink(q *queue, changes ...string) string {
	current := []string{"queue", q.Key, "show", f.Show, "kind", f.Kind, "group", f.Group, "reason", f.Reason, "find", f.Find}
	return link(nil, append(current, changes...)...)
}

// KindLink is like ListLink, but chooses a kind. It returns "" if the kind is empty or too long.
func (f *filter) KindLink(q *queue, kind string) string {
	if kind == "" || len(kind) > maxLinkedKind {
		return ""
	}
	return f.ListLink(q, "kind", kind)
}

// ReasonLink is like ListLink, but chooses a reason. It leaves the tab of the events, because
// events have no reasons.
func (f *filter) ReasonLink(q *queue, reason string) string {
	if f.Show == "events" {
		return f.ListLink(q, "reason", reason, "show", "")
	}
	return f.ListLink(q, "reason", reason)
}

// Within returns the chosen kind, group and reason as a query string, for the hidden field "within"
// of a search form. They cannot have a field each, because a browser changes the line breaks in a
// field, and many reasons have several lines.
func (f *filter) Within() string {
	return strings.TrimPrefix(link(nil, "kind", f.Kind, "group", f.Group, "reason", f.Reason), "?")
}

// queryOf returns the query of u. It replaces the parameter "within" with the parameters inside it;
// see filter.Within.
func queryOf(u *url.URL) url.Values {
	query := u.Query()
	within, _ := url.ParseQuery(query.Get("within")) // like URL.Query, it skips malformed pairs
	query.Del("within")
	maps.Copy(query, within)
	return query
}

// matches reports whether m, a message of q, passes the filter.
func (f *filter) matches(q *queue, m *memsqs.Summary) (bool, error) {
	switch {
	case !f.tabShows(m):
	case f.Group != "" && m.GroupID != f.Group:
	case f.Kind != "" && kindOf(m) != f.Kind:
	case f.Reason != "" && !f.matchesReason(q.reason(m)):
	default:
		return f.search.inMessage(m)
	}
	return false, nil
}

func (f *filter) tabShows(m *memsqs.Summary) bool {
	switch f.Show {
	case "visible":
		return m.State == memsqs.Visible
	case "inflight":
		return isHeld(m)
	case "retrying":
		return inBackoff(m)
	case "delayed":
		return m.State == memsqs.Delayed
	case "failing":
		return m.ReceiveCount >= manyReceives || m.Failure.Error != ""
	}
	return true
}

func (f *filter) matchesReason(reason string) bool {
	if reason == f.Reason {
		return true
	}
	f.buffer = pattern(f.buffer, reason)
	return string(f.buffer) == f.Reason
}

// matchesEvent reports whether e passes the filter. Events have no kind and no reason.
func (f *filter) matchesEvent(e *event) bool {
	concernsGroup := f.Group == "" || e.GroupID == f.Group || e.Kind == memsqs.EventPurged
	return concernsGroup && f.search.inFields(string(e.Kind), e.To, e.ID, e.NewID, e.GroupID, e.Body, e.Error)
}

// kindOf returns the kind of a typed message, or "".
func kindOf(m *memsqs.Summary) string {
	kind, _ := m.Attribute(pubsub.KindAttribute)
	return kind.StringValue
}
