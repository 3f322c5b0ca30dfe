package pubsub_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

type hiddenMail struct{ to string }

// A sealedMail chooses to have no data in its JSON, but only where the encoder has a pointer to it.
type sealedMail struct{ to string }

func (*sealedMail) MarshalJSON() ([]byte, error) { return []byte("{}"), nil }

type endlessMail struct{ *endlessMail }

// defaultLog collects the lines of the default logger until the test ends.
func defaultLog(t *testing.T) *logbook {
	logs, before := new(logbook), slog.Default()
	slog.SetDefault(logs.logger())
	t.Cleanup(func() { slog.SetDefault(before) })
	return logs
}

func TestJobWithOnlyUnexportedFieldsIsSentWithAWarning(t *testing.T) {
	q, logs := newQueue(t, memsqs.Config{}), defaultLog(t)
	require.NoError(t, pubsub.Kind[hiddenMail]("mail").Send(t.Context(), q, hiddenMail{"ann"}))
	require.Equal(t, []string{"{}"}, bodies(q))
	require.Equal(t, []string{
		`level=WARN msg="pubsub: the job loses all its data, because encoding/json skips unexported fields; export them" kind=mail type=pubsub_test.hiddenMail field=to`,
	}, logs.with(""))
}

func TestWhichJobsLoseAllTheirData(t *testing.T) {
	type optional struct {
		Tags []string `json:",omitempty"`
		to   string
	}
	type omitted struct {
		Mail hiddenMail `json:"-"`
		to   string     `json:"-"`
	}
	type public struct{ ID int }
	type partly struct {
		Mail hiddenMail
		public
	}
	mail, cycle := hiddenMail{"ann"}, new(endlessMail)
	cycle.endlessMail = cycle
	for name, tt := range map[string]struct {
		job   any
		warns bool
	}{
		"struct":                    {mail, true},
		"pointer":                   {&mail, true},
		"error":                     {errors.New("no"), true},
		"embedded":                  {struct{ hiddenMail }{mail}, true},
		"embedded pointer":          {struct{ *hiddenMail }{&mail}, true},
		"in a field":                {struct{ Mail hiddenMail }{mail}, true},
		"in a slice":                {[]*hiddenMail{nil, {}, &mail}, true},
		"in a map":                  {map[string]hiddenMail{`a":\`: mail}, true},
		"beside an empty field":     {optional{to: "ann"}, true},
		"method is out of reach":    {map[int]sealedMail{1: {"ann"}}, true},
		"nil":                       {nil, false},
		"string":                    {"{}", false},
		"zero value":                {hiddenMail{}, false},
		"pointer to a zero value":   {&hiddenMail{}, false},
		"slice of zero values":      {make([]hiddenMail, 3), false},
		"embedded zero value":       {struct{ *hiddenMail }{new(hiddenMail)}, false},
		"empty struct":              {struct{}{}, false},
		"empty map":                 {map[string]hiddenMail{}, false},
		"set":                       {map[string]struct{}{"a": {}}, false},
		"empty field":               {optional{Tags: []string{}}, false},
		"omitted on purpose":        {omitted{mail, "ann"}, false},
		"own encoding":              {&sealedMail{"ann"}, false},
		"own encoding in a slice":   {[]sealedMail{{"ann"}}, false},
		"time":                      {time.Now(), false},
		"some data is sent":         {optional{[]string{"a"}, "ann"}, false},
		"embedded data is sent":     {partly{mail, public{1}}, false},
		"cycle that is not encoded": {cycle, false},
	} {
		t.Run(name, func(t *testing.T) {
			logs := defaultLog(t)
			_, err := pubsub.Kind[any]("job").Message(tt.job)
			require.NoError(t, err)
			require.Equal(t, tt.warns, len(logs.with("unexported")) == 1)
		})
	}
}

func BenchmarkKindMessage(b *testing.B) {
	type mail struct{ To, Text string }
	job := mail{"ann@example.com", strings.Repeat("x", 100)}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := pubsub.Kind[mail]("mail").Message(job); err != nil {
			b.Fatal(err)
		}
	}
}
