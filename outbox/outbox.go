package outbox

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// Options are the options of [New].
type Options struct {
	// Queues are the queues to which the Box sends, by names of your choice. Each row has such a
	// name, so keep a name as long as messages wait for it.
	//
	// A queue in memory loses its messages when the process exits, even after a graceful shutdown.
	// If several processes call Run, any of them can send a row. So they need a queue that they
	// share, or one process may get all jobs.
	//
	// If you wrap a queue, follow the rules at [pubsub.Sender]. Otherwise the Box cannot wait for
	// the disk of a durable queue that has a SyncInterval.
	Queues map[string]pubsub.Sender

	// Namespace gives a service its own outbox in a shared database: with "mail", the names of the
	// tables start with "mail_memsqs_outbox". It has up to 32 characters of a-z, 0-9 and _, and
	// starts with a letter. Empty means the tables without a prefix.
	Namespace string

	// PollInterval is how often Run looks for messages of other processes, with one query. Run
	// looks sooner after a send through the same Box, and when a scheduled message is due. Zero
	// means 50 milliseconds.
	PollInterval time.Duration

	// Lease is how long the messages for a queue wait if a process dies while it sends to that
	// queue, at least 10 milliseconds. Zero means 10 seconds. If the clocks of two processes differ
	// by more than half of it, both may send the same message. If the calls of a process hang,
	// another one takes over within three leases. Keep Lease longer than a slow call to a queue, or
	// both may send.
	Lease time.Duration

	// OnceRetention is how long [Box.Once] remembers a job, at least an hour. A copy that comes later
	// takes effect again. Zero means 45 days. They cover the longest retention of SQS three times:
	// in the queue, as a dead letter, and after a redrive. Run removes the records of all processes,
	// so the shortest time counts.
	//
	// If a queue or its dead-letter queue has the Retention [memsqs.Forever], a copy can come at any
	// time. Set OnceRetention to memsqs.Forever to keep all records, at up to 1 KB for each job. Or
	// set it to the longest time that you let a job or a dead letter wait.
	OnceRetention time.Duration

	// CompactOnce makes Once store two records for a job instead of three. On PostgreSQL, the
	// subscribers of a job then do not wait for each other. Set it unless a process of release
	// a900f03 (v0.0.0-20261225035002-a900f03c87ac) uses the tables: it knows only the omitted record,
	// and would repeat effects. Records that exist still count.
	CompactOnce bool

	// ManualMigration keeps New from creating or changing tables. Apply [Schema] yourself.
	ManualMigration bool

	// Logger logs refused messages and the errors of Run. Nil means slog.Default().
	Logger *slog.Logger
}

// A Box is an outbox in a database. Use [New] to create one. All methods are safe for concurrent
// use, and many processes can have a Box for the same database.
type Box struct {
	db      *sql.DB
	dialect *dialect
	opts    Options // with defaults
	queues  map[string]pubsub.Description
	table   string // the name of memsqs_outbox with schema and namespace
	id      string // a random text that tells this Box from others

	defaultRetention bool // the caller has not set OnceRetention

	changed  signal       // there may be due rows soon
	repeated signal       // there is a new series
	locked   chan rowID   // due rows whose key a transaction has locked
	plans    atomic.Int64 // see query

	warnedOfUnnamed atomic.Bool // Once has logged a duplicate from a queue without a name
	warnedOfForever atomic.Bool // Once has logged that a queue keeps jobs longer than their records

	mu      sync.Mutex                   // guards the maps
	series  map[string]*series           // by key
	unnamed map[string][]memsqs.AnyQueue // by the name for Once
	listed  map[int64]rowID              // by Refused
}

// New returns the outbox in db, which is SQLite 3.38 or later, or PostgreSQL. It creates the
// tables of [Schema] if they are missing, and refuses tables of a newer version.
//
// On PostgreSQL, New creates the tables in the first schema of the search_path. A program that has
// that schema further back may be another service, so it needs a Namespace or ManualMigration.
func New(ctx context.Context, db *sql.DB, opts Options) (*Box, error) {
	switch {
	case db == nil:
		return nil, invalid("the database is nil")
	case opts.PollInterval < 0:
		return nil, invalid("PollInterval is %v; it must be positive, or 0 for 50ms", opts.PollInterval)
	case opts.Lease != 0 && opts.Lease < 10*time.Millisecond:
		return nil, invalid("Lease is %v; it must be at least 10ms, or 0 for 10s", opts.Lease)
	case opts.OnceRetention != 0 && opts.OnceRetention < time.Hour:
		return nil, invalid("OnceRetention is %v; it must be at least 1h, or 0 for 45 days", opts.OnceRetention)
	case !validNamespace.MatchString(opts.Namespace):
		return nil, invalid("Namespace is %.64q; it must start with a letter, and have up to 32 characters of a-z, 0-9 and _", opts.Namespace)
	}
	queues := make(map[string]pubsub.Description)
	for name, q := range opts.Queues {
		if queues[name] = pubsub.Describe(q); errors.Is(queues[name].Err(), memsqs.ErrMissingParameter) {
			return nil, invalid("queue %q is nil", name)
		}
		if err := checkName("the name of a queue", name); err != nil {
			return nil, err
		}
	}
	opts.Queues = maps.Clone(opts.Queues)
	opts.PollInterval = cmp.Or(opts.PollInterval, 50*time.Millisecond)
	opts.Lease = cmp.Or(opts.Lease, 10*time.Second)
	defaultRetention := opts.OnceRetention == 0
	opts.OnceRetention = cmp.Or(opts.OnceRetention, 45*24*time.Hour)
	opts.Logger = cmp.Or(opts.Logger, slog.Default())

	b := &Box{
		db: db, opts: opts, queues: queues, id: rand.Text(), defaultRetention: defaultRetention,
		changed: make(signal, 1), repeated: make(signal, 1), locked: make(chan rowID),
		series: make(map[string]*series), unnamed: make(map[string][]memsqs.AnyQueue), listed: make(map[int64]rowID),
	}
	if err := b.open(ctx); err != nil {
		return nil, fmt.Errorf("outbox: %w", err)
	}
	return b, nil
}

var validNamespace = regexp.MustCompile(`^([a-z][a-z0-9_]{0,31})?$`)

// checkName refuses a text that a database cannot store in an index.
func checkName(what, s string) error {
	if s == "" || len(s) > 512 || !utf8.ValidString(s) || strings.Contains(s, "\x00") {
		return invalid("%s is %.64q (%d bytes); it must have 1 to 512 bytes of UTF-8, without U+0000", what, s, len(s))
	}
	return nil
}

// invalid returns the error for a wrong argument.
func invalid(format string, args ...any) error {
	return fmt.Errorf("outbox: %w", &memsqs.Error{Code: memsqs.ErrInvalidParameterValue, Detail: fmt.Sprintf(format, args...)})
}

// wrap says what has failed. It returns nil if err is nil.
func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("outbox: %s: %w", what, err)
}
