package outbox

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// IDAttribute is the attribute by which [Box.Once] recognises a message. A Box sets it in each
// message. Unlike the id from the queue, its value stays the same when the message is sent again or
// redriven. Its DataType is "String", with or without a label.
const IDAttribute = "outbox-id"

// A Tx is a transaction in the database of the Box, usually a [*sql.Tx]. Pass the [*sql.DB] for a
// call that commits by itself. With GORM, pass tx.Statement.ConnPool: tx.ConnPool and tx.DB() are
// outside of the transaction.
type Tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Send stores a message for the named queue. [Box.Run] sends it if tx commits, and only then.
//
// The message can have nine attributes, because Send adds [IDAttribute]. For a FIFO queue, it
// needs a GroupID. Without a DeduplicationID it gets a unique one, even if the queue has
// ContentBasedDeduplication. The messages of a group keep their order within a transaction, and
// if one transaction commits before another begins.
//
// A queue compares your DeduplicationIDs when the messages arrive. After an outage, that can be
// within five minutes for messages that you have stored hours apart.
//
// For an unknown queue or an invalid message, the error wraps a [*memsqs.Error], and tx is untouched.
func (b *Box) Send(ctx context.Context, tx Tx, queue string, in memsqs.SendInput) error {
	return b.SendAt(ctx, tx, queue, in, time.Time{}, "")
}

// SendAt is like [Box.Send], but the message waits in the database until the given time. It joins
// its FIFO group at that time. The zero time, or a time in the past, means now.
//
// A key, if it is not empty, names the message for [Box.Cancel] and makes it unique: while a
// message with that key waits, for any queue, SendAt does nothing and returns nil. To replace the
// message, call Cancel first. The key is free again as soon as Run begins to send the message.
//
// Calls with the same key, queue, body and non-zero time produce the same [IDAttribute]. So if a
// late process schedules a job that has just been sent, [Box.Once] ignores the second message.
func (b *Box) SendAt(ctx context.Context, tx Tx, queue string, in memsqs.SendInput, when time.Time, key string) error {
	if err := checkName("the key", key); key != "" && err != nil {
		return err
	}
	if when.Year() > 9999 {
		return invalid("the time is %v; it must be before the year 10000", when)
	}
	in, err := b.prepare(ctx, queue, in, when, key)
	if err != nil {
		return err
	}
	return b.store(ctx, tx, queue, in, when, key)
}

// prepare checks a message, and gives it its id and the trace of ctx.
func (b *Box) prepare(ctx context.Context, queue string, in memsqs.SendInput, when time.Time, key string) (memsqs.SendInput, error) {
	q, ok := b.queues[queue]
	if !ok {
		return in, invalid("unknown queue %q; Options.Queues has %q", queue, slices.Sorted(maps.Keys(b.queues)))
	}
	if key == "" || when.IsZero() {
		// The time comes first so that Once appends to its index.
		in = withAttribute(in, IDAttribute, fmt.Sprintf("%x-%s", time.Now().UnixMilli(), rand.Text()))
	} else {
		same := fmt.Appendf(nil, "%s\x00%s\x00%d\x00%s", key, queue, when.UnixMicro(), in.Body)
		if b.opts.Namespace != "" {
			same = append(same, "\x00"+b.opts.Namespace...)
		}
		in = withAttribute(in, IDAttribute, fmt.Sprintf("%.16x", sha256.Sum256(same)))
		markSend(q, in)
		if q.FIFO { // jobs of two kinds can share that id
			in.DeduplicationID = cmp.Or(in.DeduplicationID, jobDigest(in.GroupID, in.Body, in.Attributes))
		}
	}
	if len(in.Attributes) > 10 {
		return in, invalid("the message has %d attributes; it can have 9, because the outbox adds one", len(in.Attributes)-1)
	}
	in = q.Stamp(ctx, in)
	return in, wrap("send", check(ctx, queue, q, in))
}

const sendDigits = 5

// markSend gives the IDAttribute a random label, if q has room for it. Handlers forward the label.
// So Once can tell a second send with other attributes from a follow-up job with other attributes.
func markSend(q pubsub.Description, in memsqs.SendInput) {
	if old, ok := in.Attributes[IDAttribute]; ok {
		in.Attributes[IDAttribute] = memsqs.Attribute{DataType: "String." + rand.Text()[:sendDigits], StringValue: old.StringValue}
		if in.Size() > cmp.Or(q.Config().MaxMessageSize, 1<<20) || exceedsLimit(q, in) {
			in.Attributes[IDAttribute] = old
		}
	}
}

// withAttribute sets an attribute, and leaves the caller's map alone.
func withAttribute(in memsqs.SendInput, name, value string) memsqs.SendInput {
	attributes := make(map[string]memsqs.Attribute, len(in.Attributes)+1)
	maps.Copy(attributes, in.Attributes)
	attributes[name] = memsqs.Attribute{DataType: "String", StringValue: value}
	in.Attributes = attributes
	return in
}

// roundUp returns t in microseconds, so that a message is never early.
func roundUp(t time.Time) int64 { return t.Add(time.Microsecond - 1).UnixMicro() }

// store inserts the row of a prepared message.
func (b *Box) store(ctx context.Context, tx Tx, queue string, in memsqs.SendInput, when time.Time, key string) error {
	now, sendAt := time.Now(), int64(0)
	if when.After(now) {
		sendAt = roundUp(when)
	}
	stored := make(map[string]storedAttribute, len(in.Attributes))
	for name, a := range in.Attributes {
		stored[name] = storedAttribute(a)
	}
	encoded, _ := json.Marshal(stored)
	statement := insertRow + ` VALUES ($1, $2, $3, nullif($4, ''), $5, $6, $7, $8, $9, $10, $11)`
	if key != "" {
		// Unlike DO NOTHING, this locks the waiting row. That message now stands for ours, so it
		// must not leave before tx ends.
		statement += onKeyConflict + ` WHERE FALSE`
	}
	_, err := b.exec(ctx, tx, statement, queue, now.UnixMicro(), sendAt, key, in.Size(),
		in.GroupID, in.DeduplicationID, (*int64)(in.Delay), in.TraceHeader, string(encoded), in.Body)
	b.changed.notify()
	return wrap("send", err)
}

// Parts of statements.
const (
	messageColumns = `group_id, deduplication_id, delay, trace_header, attributes, body`
	insertRow      = `INSERT INTO memsqs_outbox AS m (queue, created_at, send_at, unique_key, size, ` + messageColumns + `)`
	noMessage      = `0, '', '', NULL, '', '{}', ''` // for size and the messageColumns
	onKeyConflict  = ` ON CONFLICT (unique_key) WHERE unique_key IS NOT NULL AND NOT taken DO UPDATE SET taken = FALSE`
	withKey        = ` WHERE unique_key = $1 AND NOT taken`
)

// A storedAttribute is an attribute in the column attributes. Its tags are part of the schema.
type storedAttribute struct {
	DataType    string `json:"type"`
	StringValue string `json:"string,omitempty"`
	BinaryValue []byte `json:"binary,omitempty"`
}

// A row is a stored message.
type row struct {
	rowID
	in         memsqs.SendInput // has no attributes before decode
	attributes []byte
}

// fields returns the places for id, created_at and the messageColumns.
func (r *row) fields() []any {
	return []any{&r.id, &r.createdAt, &r.in.GroupID, &r.in.DeduplicationID, &r.in.Delay, &r.in.TraceHeader, &r.attributes, &r.in.Body}
}

func (r *row) decode() error {
	var stored map[string]storedAttribute
	if err := json.Unmarshal(r.attributes, &stored); err != nil {
		return fmt.Errorf("the column attributes is damaged: %w", err)
	}
	r.in.Attributes = make(map[string]memsqs.Attribute, len(stored))
	for name, a := range stored {
		r.in.Attributes[name] = memsqs.Attribute(a)
	}
	return nil
}
