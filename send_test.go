package memsqs_test

import (
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// trySend sends a message. The queue must accept it if code is nil, and otherwise refuse it with
// code and an error that contains the given parts.
func trySend(t testing.TB, q queue, in memsqs.SendInput, code error, parts ...string) {
	t.Helper()
	before := q.Stats().Sent
	result, err := q.Send(t.Context(), in)
	if code == nil {
		require.NoError(t, err)
		require.Equal(t, before+1, q.Stats().Sent)
		return
	}
	requireRefused(t, err, code, parts...)
	require.Zero(t, result)
	require.Equal(t, before, q.Stats().Sent)
}

// Rules 1.2, 1.3, 1.5, 6.7, 3.10.
func TestMessageArrivesAsSent(t *testing.T) {
	full := memsqs.SendInput{
		Body: "\tfirst\r\nsecond \U0001F600\n",
		Attributes: map[string]memsqs.Attribute{
			"text":   {DataType: "String.json", StringValue: " {}\r\n"},
			"number": {DataType: "Number", StringValue: "+007.50"},
			"bytes":  {DataType: "Binary", BinaryValue: []byte{0, 0xff, '\n'}},
		},
		TraceHeader: "Root=1-5759e988-bd862e3fe1be46a994272793",
		GroupID:     "group",
	}
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		for _, in := range []memsqs.SendInput{
			full,
			{Body: "a", GroupID: "g"},
			{Body: "a", GroupID: "g", TraceHeader: "t"},
			{Body: "a", GroupID: "g", Attributes: full.Attributes},
		} {
			q := newQ(memsqs.Config{})
			if q.FIFO() {
				in.DeduplicationID = "id"
			}
			result := sendInput(t, q, in)
			require.Len(t, result.MessageID, 36)
			require.Equal(t, q.FIFO(), result.SequenceNumber != "")

			got := receiveOne(t, q)
			require.NotEmpty(t, got.ReceiptHandle)
			require.Equal(t, memsqs.Message{
				ID:              result.MessageID,
				ReceiptHandle:   got.ReceiptHandle,
				Body:            in.Body,
				Attributes:      in.Attributes,
				TraceHeader:     in.TraceHeader,
				GroupID:         in.GroupID,
				DeduplicationID: in.DeduplicationID,
				SequenceNumber:  result.SequenceNumber,
				SentAt:          time.Now(),
				FirstReceivedAt: time.Now(),
				InvisibleUntil:  time.Now().Add(30 * time.Second),
				ReceiveCount:    1,
			}, got)
		}
	})
}

func TestAttributesAreCopied(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		original := func() map[string]memsqs.Attribute {
			return map[string]memsqs.Attribute{
				"text":  {DataType: "String", StringValue: "a"},
				"bytes": {DataType: "Binary", BinaryValue: []byte{1, 2, 3}},
			}
		}
		spoil := func(attrs map[string]memsqs.Attribute) {
			require.Equal(t, original(), attrs)
			clear(attrs["bytes"].BinaryValue)
			delete(attrs, "text")
		}
		dead := newQ(memsqs.Config{VisibilityTimeout: seconds(0)})
		q := newQ(memsqs.Config{VisibilityTimeout: seconds(0), DeadLetterQueue: dead, MaxReceiveCount: 2})
		shared := original()
		_, err := q.SendBatch(t.Context(), []memsqs.SendInput{
			{Body: "a", GroupID: "a", Attributes: shared},
			{Body: "b", GroupID: "b", Attributes: shared},
		})
		require.NoError(t, err)
		spoil(shared)
		for range 2 {
			for i, m := range receiveAll(t, q, "a", "b") {
				spoil(m.Attributes)
				spoil(q.Peek(2)[i].Attributes)
			}
		}
		receiveNone(t, q)
		for _, m := range receiveAll(t, dead, "a", "b") {
			spoil(m.Attributes)
		}
		_, err = dead.Redrive(t.Context(), nil, 0)
		require.NoError(t, err)
		for _, m := range receiveAll(t, q, "a", "b") {
			spoil(m.Attributes)
		}
	})
}

// Rule 1.1.
func TestBodyIsRequired(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	trySend(t, q, memsqs.SendInput{TraceHeader: "a"}, memsqs.ErrMissingParameter, "Body is empty")
}

// Rules 2.5, 2.7. The package internal/text tests all characters.
func TestBodyCharacters(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	trySend(t, q, memsqs.SendInput{Body: "\t\r\n \U0010FFFF"}, nil)
	trySend(t, q, memsqs.SendInput{Body: "a\x1f"}, memsqs.ErrInvalidMessageContents, "Body", "U+001F at 1", "U+E000 to U+FFFD")
	trySend(t, q, memsqs.SendInput{Body: "é\uFFFE"}, memsqs.ErrInvalidMessageContents, "Body", "U+FFFE at 2")
	trySend(t, q, memsqs.SendInput{Body: "a\xff"}, memsqs.ErrInvalidMessageContents, "Body", "0xff at 1", "valid UTF-8")
}

// Rule 4.6.
func TestTraceHeaderCharacters(t *testing.T) {
	q := newQueue(t, memsqs.Config{MaxMessageSize: 1024})
	trySend(t, q, memsqs.SendInput{Body: "a", TraceHeader: strings.Repeat("é", 10_000)}, nil)
	trySend(t, q, memsqs.SendInput{Body: "a", TraceHeader: "\x01"}, memsqs.ErrInvalidParameterValue, "TraceHeader", "U+0001 at 0")
}

// Rules 2.1, 2.2, rule 2.4.
func TestMessageSize(t *testing.T) {
	text := func(dataType, value string) memsqs.Attribute {
		return memsqs.Attribute{DataType: dataType, StringValue: value}
	}
	for _, tt := range []struct {
		body       string // the beginning of it
		attributes map[string]memsqs.Attribute
		size       int // of both
	}{
		{"", nil, 0},
		{"é€\U0001f600", nil, 2 + 3 + 4},
		{"", map[string]memsqs.Attribute{"naïve": text("String", "€")}, 6 + 6 + 3},
		{"", map[string]memsqs.Attribute{"n": text("Number.int", "0001")}, 1 + 10 + 4},
		{"x", map[string]memsqs.Attribute{"a": text("String", "1"), "b": {DataType: "Binary", BinaryValue: make([]byte, 7)}}, 1 + 8 + 14},
	} {
		for limit, cfg := range map[int]memsqs.Config{1 << 20: {}, 1024: {MaxMessageSize: 1024}} {
			q := newQueue(t, cfg)
			in := memsqs.SendInput{Body: tt.body + strings.Repeat("x", limit-tt.size), Attributes: tt.attributes, TraceHeader: "does not count"}
			require.Equal(t, limit, in.Size())
			trySend(t, q, in, nil)
			in.Body += "x"
			trySend(t, q, in, memsqs.ErrInvalidParameterValue, "bytes", "at most")
		}
	}
}

// Rule 1.4.
func TestStandardQueueRefusesDeduplicationID(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	trySend(t, q, memsqs.SendInput{Body: "a", DeduplicationID: "d"}, memsqs.ErrNotFIFO, `DeduplicationID is "d"`)
}

// Rule 12.1.
func TestFIFOMessageNeedsGroupID(t *testing.T) {
	for _, content := range []bool{false, true} {
		q := newFIFOQueue(t, memsqs.Config{ContentBasedDeduplication: content})
		trySend(t, q, memsqs.SendInput{Body: "a", DeduplicationID: "d"}, memsqs.ErrMissingParameter, "GroupID")
	}
}

// Rule 13.1.
func TestFIFOMessageNeedsDeduplicationID(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{})
	trySend(t, q, memsqs.SendInput{Body: "a", GroupID: "g"}, memsqs.ErrInvalidParameterValue, "DeduplicationID")
	configure(t, q, func(cfg *memsqs.Config) { cfg.ContentBasedDeduplication = true })
	trySend(t, q, memsqs.SendInput{Body: "a", GroupID: "g"}, nil)
}

// Rules 12.2, 14.8. The package internal/text tests all characters.
func TestIDCharacters(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	fifo := newFIFOQueue(t, memsqs.Config{})
	for _, tt := range []struct {
		field string
		use   func(id string) error
	}{
		{"GroupID", func(id string) error {
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: "a", GroupID: id})
			return err
		}},
		{"GroupID", func(id string) error {
			_, err := fifo.Send(t.Context(), memsqs.SendInput{Body: "a", GroupID: id, DeduplicationID: "d"})
			return err
		}},
		{"DeduplicationID", func(id string) error {
			_, err := fifo.Send(t.Context(), memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: id})
			return err
		}},
		{"AttemptID", func(id string) error {
			_, err := fifo.Receive(t.Context(), memsqs.ReceiveInput{AttemptID: id})
			return err
		}},
	} {
		require.NoError(t, tt.use("a!~"))
		require.NoError(t, tt.use(strings.Repeat("x", 128)))
		requireRefused(t, tt.use("a b"), memsqs.ErrInvalidParameterValue, tt.field+` is "a b"`, "1 to 128")
		requireRefused(t, tt.use(strings.Repeat("x", 129)), memsqs.ErrInvalidParameterValue, tt.field, "129 bytes")
	}
}

// Rule 5.2.
func TestDelayRange(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	for delay, code := range map[time.Duration]error{
		-1:                 memsqs.ErrInvalidParameterValue,
		0:                  nil,
		15 * time.Minute:   nil,
		15*time.Minute + 1: memsqs.ErrInvalidParameterValue,
	} {
		trySend(t, q, memsqs.SendInput{Body: "a", Delay: &delay}, code, "Delay is "+delay.String(), "0 to 15m0s")
	}
}

// Rules 5.1, 5.8, 28.1.
func TestDelayOfMessageOrQueue(t *testing.T) {
	for _, tt := range []struct {
		ofQueue   time.Duration
		ofMessage *time.Duration
		want      time.Duration
	}{
		{0, nil, 0},
		{10 * time.Second, nil, 10 * time.Second},
		{10 * time.Second, seconds(0), 0},
		{10 * time.Second, seconds(3), 3 * time.Second},
		{0, new(time.Nanosecond), 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{Delay: tt.ofQueue})
			sendInput(t, q, memsqs.SendInput{Body: "a", Delay: tt.ofMessage})
			if tt.want > 0 {
				requireCounts(t, q, 0, 0, 1)
			}
			requireVisibleAfter(t, q, tt.want)
		})
	}
}

// Rule 5.3.
func TestFIFOMessageHasNoOwnDelay(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Minute} {
		q := newFIFOQueue(t, memsqs.Config{Delay: delay})
		in := memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "d", Delay: seconds(5)}
		trySend(t, q, in, memsqs.ErrInvalidParameterValue, "Delay is 5s", "FIFO")
	}
}

// Rules 5.4, 5.5.
func TestFIFOIgnoresDelayOfZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFIFOQueue(t, memsqs.Config{Delay: time.Minute})
		send(t, q, "g-1")
		sendInput(t, q, memsqs.SendInput{Body: "g-2", GroupID: "g", DeduplicationID: "d", Delay: seconds(0)})
		send(t, q, "g-3")
		requireVisibleAfter(t, q, time.Minute)
		receiveAll(t, q, "g-1", "g-2", "g-3")
	})
}

// Rule 5.6.
func TestNewDelayOfStandardQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Delay: 10 * time.Second})
		send(t, q, "before")
		configure(t, q, func(cfg *memsqs.Config) { cfg.Delay = 3 * time.Second })
		send(t, q, "after")
		requireVisibleAfter(t, q, 3*time.Second)
		receiveAll(t, q, "after")
		requireVisibleAfter(t, q, 7*time.Second)
		receiveAll(t, q, "before")
	})
}

// Rules 5.6, 5.7.
func TestNewDelayOfFIFOQueue(t *testing.T) {
	for _, tt := range []struct {
		before, after time.Duration
		want          time.Duration // after the change, which is 10 seconds after the send
	}{
		{15 * time.Second, 20 * time.Second, 10 * time.Second},
		{15 * time.Second, 12 * time.Second, 2 * time.Second},
		{15 * time.Second, 10 * time.Second, 0},
		{15 * time.Second, 0, 0},
		{0, 15 * time.Second, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newFIFOQueue(t, memsqs.Config{Delay: tt.before})
			send(t, q, "g-1", "g-2")
			time.Sleep(10 * time.Second)
			configure(t, q, func(cfg *memsqs.Config) { cfg.Delay = tt.after })
			requireVisibleAfter(t, q, tt.want)
			m := receiveAll(t, q, "g-1", "g-2")[0]

			configure(t, q, func(cfg *memsqs.Config) { cfg.Delay = 15 * time.Minute })
			changeVisibility(t, q, m, 0)
			receiveAll(t, q, "g-1") // a new delay does not hide a message that has been received
		})
	}
}

// A queue keeps ids for longer than messages. An id that is a part of a larger string must not keep
// the whole string in memory.
func TestIDsDoNotKeepBodies(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{Clock: new(memsqs.ManualClock)})
	before := heapInUse()
	for i := range 100 {
		body := strings.Repeat("x", 1<<17) + strconv.Itoa(100+i)
		id := body[1<<17:]
		sendInput(t, q, memsqs.SendInput{Body: body, GroupID: id, DeduplicationID: id})
		deleteAll(t, q, receive(t, q, memsqs.ReceiveInput{AttemptID: id})...)
		sendInput(t, q, memsqs.SendInput{Body: "later", GroupID: id, DeduplicationID: id + "-later"})
		receiveOne(t, q)
	}
	require.Less(t, heapInUse()-before, int64(1<<20))
}

// FuzzSend sends any message. isAcceptable tells the rules in another way than the queue does.
func FuzzSend(f *testing.F) {
	for _, seed := range [][5]string{
		{"hello", "", "", "", ""},
		{"", "n", "String", "v", "tenant"},
		{"\ufffd\ufffe", "n", "String.json", "{}", "a b"},
		{"b", "attr.1øßä", "Number", "-1.50e+3", "g"},
		{"b", "aWs.x", "Number.int", "0x10", ""},
		{"b", "a..b", "Binary.png", "\x89PNG\r\n", ""},
		{"b", "n", "Number", "1e-128", ""},
		{"b", "n", "Number", "1e126", ""},
		{"b", "n", "Number", "0.0e126", ""},
		{"b", "n", "Number", "0e-129", ""},
		{"b", "n", "Number", "1." + strings.Repeat("0", 38), ""},
		{"b", "n", "Number", "123e99999999999999999999", ""},
		{"\xed\xa0\x80", "n", "Text", "v", "\x7f"},
		{"\r\n\t", "n.", "Number", "9.99e125", strings.Repeat("g", 129)},
	} {
		f.Add(seed[0], seed[1], seed[2], seed[3], seed[4])
	}
	f.Fuzz(func(t *testing.T, body, name, dataType, value, group string) {
		if len(value) > 10_000 {
			t.Skip("isNumber would take too long")
		}
		in := memsqs.SendInput{Body: body, GroupID: group}
		if name+dataType+value != "" {
			a := memsqs.Attribute{DataType: dataType, StringValue: value}
			if strings.HasPrefix(dataType, "Binary") {
				a = memsqs.Attribute{DataType: dataType, BinaryValue: []byte(value)}
			}
			in.Attributes = map[string]memsqs.Attribute{name: a}
		}
		q := newQueue(t, memsqs.Config{})
		result, err := q.Send(t.Context(), in)
		if !isAcceptable(in) {
			require.Error(t, err, "%+q", in)
			requireCounts(t, q, 0, 0, 0)
			return
		}
		require.NoError(t, err, "%+q", in)
		m := receiveOne(t, q)
		require.Equal(t, result.MessageID, m.ID)
		require.Equal(t, in, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes, GroupID: m.GroupID})
	})
}

var (
	groupForm    = regexp.MustCompile(`^[!-~]{0,128}$`)
	nameForm     = regexp.MustCompile(`^[\p{L}\p{Nd}_-]+(\.[\p{L}\p{Nd}_-]+)*$`)
	reservedForm = regexp.MustCompile(`^([Aa][Ww][Ss]|[Aa][Mm][Aa][Zz][Oo][Nn])\.`)
	typeForm     = regexp.MustCompile(`(?s)^(String|Number|Binary)(\..+)?$`)
	numberForm   = regexp.MustCompile(`^[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?$`)
)

func isAcceptable(in memsqs.SendInput) bool {
	for name, a := range in.Attributes {
		if !nameForm.MatchString(name) || reservedForm.MatchString(name) || utf8.RuneCountInString(name) > 256 ||
			!typeForm.MatchString(a.DataType) || !isText(a.DataType) || utf8.RuneCountInString(a.DataType) > 256 ||
			a.StringValue+string(a.BinaryValue) == "" || !isText(a.StringValue) ||
			strings.HasPrefix(a.DataType, "Number") && !isNumber(a.StringValue) {
			return false
		}
	}
	return in.Body != "" && isText(in.Body) && in.Size() <= 1<<20 && groupForm.MatchString(in.GroupID)
}

func isText(s string) bool {
	for _, r := range s {
		if r < ' ' && !strings.ContainsRune("\t\n\r", r) || r == 0xFFFE || r == 0xFFFF {
			return false
		}
	}
	return utf8.ValidString(s)
}

func isNumber(s string) bool {
	if !numberForm.MatchString(s) {
		return false
	}
	mantissa, exponent, _ := strings.Cut(strings.ToLower(s), "e")
	digits := strings.TrimLeft(strings.NewReplacer("+", "", "-", "", ".", "").Replace(mantissa), "0")
	if digits == "" { // a zero has the range of its last digit
		i := strings.LastIndex(mantissa, "0")
		s = s[:i] + "1" + s[i+1:]
	}
	if len(digits) > 38 || len(strings.TrimLeft(exponent, "+-0")) > 5 {
		return false
	}
	number, _ := new(big.Rat).SetString(s)
	largest, _ := new(big.Rat).SetString("1e126")
	smallest, _ := new(big.Rat).SetString("1e-128")
	number.Abs(number)
	return number.Cmp(smallest) >= 0 && number.Cmp(largest) < 0
}

func TestSendErrorsSayWhatToDo(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "\x1f\x8b", GroupID: "g"})
		requireRefused(t, err, memsqs.ErrInvalidMessageContents, "base64", "Binary attribute")
		_, err = q.Send(t.Context(), memsqs.SendInput{Body: "a", GroupID: "g", Delay: new(72 * time.Hour)})
		requireRefused(t, err, memsqs.ErrInvalidParameterValue, "72h", "outbox")
	})
}
