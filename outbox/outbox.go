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

// Options configure a [Box]. Pass them to [New].
type Options struct {
	// Queues are the queues to which the Box sends, under names of your choice. Each row stores the
	// name of its queue, so do not change or remove a name while messages are waiting for it.
	//
	// A queue in memory loses its messages when the process exits, even after a graceful shutdown.
	// If several processes call Run, any of them can send a row, so they need a shared queue.
	// Otherwise one process may get all the jobs.
	//
	// If you wrap a queue, follow the rules at [pubsub.Sender], so that the Box can wait until a
	// message is on disk before it deletes the row. That wait matters for a durable queue with a
	// SyncInterval.
	Queues map[string]pubsub.Sender

	// Namespace gives a service its own outbox in a shared database. With "mail", for example, the
	// table names start with "mail_memsqs_outbox". A Namespace must start with a letter, and can
	// have up to 32 characters of a-z, 0-9 and _. If it is empty, the table names have no prefix.
	Namespace string

	// PollInterval is how often Run checks for messages that other processes have stored. Each
	// check is one query. Run checks sooner after a send through the same Box, and when a scheduled
	// message is due. Zero means 50 milliseconds. Each check covers all Queues, so raise
	// PollInterval if you have hundreds of them. If only one process uses the outbox, you can raise
	// it to a minute.
	//
	// However long the interval is, Run also looks for old records of Once every ten minutes, which
	// can keep a serverless database awake.
	PollInterval time.Duration

	// Lease is how long a process's lock on a queue lasts unless the process renews it. Only the
	// process with the lock sends to that queue. If that process dies, the queue's messages wait
	// until the lease expires. If the process hangs in a call, another one takes over within three
	// times Lease. Zero means 10 seconds, and the minimum is 10 milliseconds.
	//
	// Keep Lease longer than a slow call to a queue, and more than twice the difference between the
	// clocks of your processes. Otherwise two processes may send the same message.
	Lease time.Duration

	// OnceRetention is how long [Box.Once] remembers a job. A duplicate that arrives later takes
	// effect again. The minimum is one hour. Zero means 45 days, which covers the longest retention
	// of SQS three times: in the queue, as a dead letter, and after a redrive. Run removes the old
	// records of all processes, so if their settings differ, the shortest one applies.
	//
	// If a queue or its dead-letter queue has the Retention [memsqs.Forever], a duplicate can
	// arrive at any time. In that case, set OnceRetention to the longest time that you let a job or
	// a dead letter wait. Or set it to memsqs.Forever to keep all records, which takes up to 1 KB
	// per job.
	OnceRetention time.Duration

	// CompactOnce makes [Box.Once] store two records per job instead of three. On PostgreSQL, it
	// also lets several queues handle their copies of a job concurrently. Always set it in a new
	// program.
	//
	// An existing program can set it too, because existing records stay valid. But wait until no
	// process of release v0.0.0-20261225035002-a900f03c87ac uses the tables. That release reads
	// only the record that CompactOnce omits, so it would let jobs take effect twice.
	CompactOnce bool

	// ManualMigration stops New from creating or changing tables. If you set it, apply the files of
	// [Schema] yourself.
	ManualMigration bool

	// Logger logs refused messages and the errors of Run. Nil means slog.Default().
	Logger *slog.Logger
}

// A Box is an outbox in a database. Use [New] to create one. All methods are safe for concurrent
// use, and many processes can each have a Box for the same database.
type Box struct {
	db      *sql.DB
	dialect *dialect
	opts    Options // with the defaults filled in
	queues  map[string]pubsub.Description
	table   string // the name of the main table, with its schema and namespace
	id      string // a random id that is unique to this Box

	defaultRetention bool // the caller has not set OnceRetention

	changed  signal       // wakes Run, because rows may be due soon
	repeated signal       // wakes runSeries, because Repeat has added a series
	locked   chan rowID   // tells takeLocked about due rows whose key is locked
	plans    atomic.Int64 // incremented to get new query plans; see the function query

	// These flags keep Box.Once from repeating its warnings.
	warnedOfUnnamed atomic.Bool // a duplicate came from a queue without a name
	warnedOfForever atomic.Bool // a queue keeps jobs for longer than Once remembers them

	mu      sync.Mutex                   // guards the maps below
	series  map[string]*series           // the series of Repeat, by key
	unnamed map[string][]memsqs.AnyQueue // queues without a name, by the name passed to Once
	listed  map[int64]rowID              // the rows that Refused has returned, by id
}

// New returns a Box for the outbox in db, which must be PostgreSQL, or SQLite 3.38 or later. It
// creates the tables of [Schema] if they are missing, and returns an error if their version is
// newer than this package supports.
//
// On PostgreSQL, New creates the tables in the first schema of the search_path. If it finds them
// only in a later schema, they may belong to another service. Then set Namespace to create separate
// tables, or ManualMigration to use the existing ones.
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
		queues[name] = pubsub.Describe(q)
		if errors.Is(queues[name].Err(), memsqs.ErrMissingParameter) {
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
		db:               db,
		opts:             opts,
		queues:           queues,
		id:               rand.Text(),
		defaultRetention: defaultRetention,
		changed:          make(signal, 1),
		repeated:         make(signal, 1),
		locked:           make(chan rowID),
		series:           make(map[string]*series),
		unnamed:          make(map[string][]memsqs.AnyQueue),
		listed:           make(map[int64]rowID),
	}
	if err := b.open(ctx); err != nil {
		return nil, fmt.Errorf("outbox: %w", err)
	}
	return b, nil
}

var validNamespace = regexp.MustCompile(`^([a-z][a-z0-9_]{0,31})?$`)

// checkName returns an error if s is empty, or if a database cannot store s in an index. The
// parameter what describes s in the error.
func checkName(what, s string) error {
	if s == "" || len(s) > 512 || !utf8.ValidString(s) || strings.Contains(s, "\x00") {
		return invalid("%s is %.64q (%d bytes); it must have 1 to 512 bytes of UTF-8, without U+0000", what, s, len(s))
	}
	return nil
}

// invalid returns the error for an invalid argument.
func invalid(format string, args ...any) error {
	return fmt.Errorf("outbox: %w", &memsqs.Error{Code: memsqs.ErrInvalidParameterValue, Detail: fmt.Sprintf(format, args...)})
}

// wrap adds the name of the failed operation to err. It returns nil if err is nil.
func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("outbox: %s: %w", what, err)
}
