// Package outbox is a transactional outbox. It sends messages as part of your own database
// transaction, either now or at any later time, and it can make a handler idempotent. It works with
// SQLite and PostgreSQL through database/sql, and with queues in memory, in a file and on Amazon
// SQS.
//
//	box, err := outbox.New(ctx, db, outbox.Options{
//		Queues:      map[string]pubsub.Sender{"jobs": jobs},
//		CompactOnce: true, // Saves space. Set it in every new program.
//	})
//	ctx, stop := context.WithCancel(ctx)
//	var running sync.WaitGroup
//	running.Go(func() { box.Run(ctx) })
//	defer running.Wait() // Otherwise the next start may wait ten seconds for a lease.
//	defer stop()
//
//	err = welcome.Send(ctx, box.Sender(tx, "jobs"), user) // Sent if tx commits, and only then.
//
// A send stores the message in a table. [Box.Run] moves it to its queue, and deletes the row as
// soon as the queue has the message. A queue in memory then loses the message when the process
// exits, even after a graceful shutdown, so use package durable or Amazon SQS for messages that
// must survive. Replicas need a queue that they share, because any of them can move a row.
//
//   - [Box.Sender] sends a typed job, [Box.Send] any message, and [Box.SendAll] many messages.
//   - [Box.SenderAt] and [Box.SendAt] schedule a message for later, and [Box.Cancel] cancels it.
//   - [Box.Repeat] sends a message on a cron schedule.
//   - [RouteOnce] and [Box.Once] skip a message that arrives a second time, as it can after a crash
//     or a lost response.
//
// The guide [The outbox] and the examples show each task. The sections below have the rules for
// rarer cases.
//
// # SQLite
//
// If your program has no driver yet, install a current one. Name the version, or go get may pick an
// old driver. SQLite before 3.51.3 has a rare bug that corrupts a database in WAL mode.
//
//	go get modernc.org/sqlite@v1.64.0
//
// Run writes to the database concurrently with your program. So connections must wait for each
// other, and transactions must lock the database when they begin. With modernc.org/sqlite, open:
//
//	app.db?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_txlock=immediate
//
// If many goroutines write, also call SetMaxOpenConns(1), because SQLite's own way of waiting is
// slow and unfair. A ":memory:" database needs that call too. Do not use the file of package
// durable.
//
// Keep the synchronous pragma at FULL. Otherwise a power cut can undo the changes of [Box.Once]
// handlers, or a transaction whose messages have already been sent. On macOS, also add
// _pragma=fullfsync(1), because without it a commit may reach only the drive's cache.
//
// # PostgreSQL
//
// After a failover, Run sends every job that the new primary has. However, an asynchronous standby
// can lack the last commits. The jobs of those commits may already have been sent, and any changes
// that Box.Once handlers made in those commits are lost. Only synchronous replication prevents
// that. The guide [The outbox] has the settings with which a pool finds the new primary.
//
// Logical replication does not copy the sequence of memsqs_outbox.id. So before the first send to
// such a copy, set the sequence to the highest id in that table. Otherwise sends can fail, and new
// messages can overtake the waiting messages of their FIFO group.
//
// After you restore a backup of the database, restart your program. Run does not send a series that
// the backup lacks until [Box.Repeat] has stored the series again.
//
// With synchronous_commit=off, Box.Once still waits for the disk. But a crash can undo your own
// transaction after its job has been sent, so [New] logs a warning.
//
// Allow at least three connections in the pool. If overlapping transactions keep the key of a
// scheduled message locked, Run needs one connection just to wait for that lock.
//
// # What is a duplicate
//
// You need these rules only if you receive without a Consumer, or if you forward messages, that is,
// send a new message with the attributes of a received one.
//
// Every send through a Box gets a unique [IDAttribute], but a forwarded message has a copy of that
// attribute. So [Box.Once] identifies a job by the IDAttribute together with the body, the group
// and the other attributes. A job takes effect once per queue name and handler name. The handler
// name is the name that you pass to Box.Once.
//
// These messages are duplicates, and are skipped:
//
//   - a job that is delivered again, or redriven to its queue;
//   - a job that Run has sent twice, or that was scheduled twice with the same key and time. The
//     two messages are duplicates even if attributes other than the kind differ. That holds only
//     in this case, because Box.Once can tell that both messages come from the Box itself;
//   - a job that differs only in the attributes of dead letters or traces, or in being wrapped in
//     an Amazon SNS envelope;
//   - a dead letter whose job has taken effect in its source queue, under the same handler name;
//   - the second of two equal messages that were forwarded to the same queue, because it looks like
//     a retry. To send two jobs, use [Box.Send].
//
// These messages are not duplicates, and take effect:
//
//   - a job that is copied or redriven to a queue with a different name;
//   - a forwarded message with a different body, group or attribute;
//   - a message that a Box.Once handler has forwarded unchanged. It counts as a follow-up job, and
//     not as a copy of the job that was being handled;
//   - a redriven message without an IDAttribute. Box.Once knows such a message only by the id that
//     the queue gave it, and a redrive changes that id.
//
// Take care in these cases:
//
//   - Remove attributes that change, such as a timestamp added by a tool that copies messages,
//     before Box.Once gets the message. Otherwise each copy is a new job.
//   - Remove the attribute dead-letter-source when you forward a dead letter with a queue's Send or
//     a Publisher. Otherwise Box.Once treats the message as the original job in the source queue.
//     It skips the message if that job has taken effect, and any effect of the message counts for
//     the source queue too. You can keep the attribute if you forward from a Box.Once handler, with
//     [Box.Send] or through a [pubsub.Topic], because all three change its DataType to
//     "String.parent". A Consumer does the same for a redriven job.
//   - Suppose that a job is sent twice, and that its handler does not use Box.Once. If that handler
//     forwards several follow-up jobs that differ only in their attributes, Box.Once accepts the
//     follow-up jobs from only one of the two copies of the job. You cannot know which copy that
//     is, so the handler must not drop either copy as a duplicate.
//   - Give your queues names. A Box can tell unnamed queues in its process apart, but after a
//     restart it can confuse them and skip a job.
//   - Without a Consumer, or behind a wrapper that has no Unwrap, Box.Once cannot see which queue a
//     message came from. If several queues get the job, pass a different name for each of them.
//   - If Box.Once cannot see the queue, it identifies an SNS envelope only by the message's ID.
//     Every subscriber then handles the job, but a job that is sent twice or redriven can take
//     effect twice. With a Consumer on an unnamed queue, that can happen only across a restart.
//   - Box.Once forgets a job after the OnceRetention of [Options], even if its queue has the
//     Retention [memsqs.Forever].
//
// # Time and order
//
// The clock of the process that calls Run decides when a message is due. A scheduled message joins
// its FIFO group at that time. Run sends only one message of each group per call to the queue,
// which limits the speed of a single group. A busy group does not hold up the others.
//
// # Slow networks
//
// Run sends up to 8 MiB to each queue in concurrent calls, and gives them 26 seconds. So a backlog
// of large messages needs an uplink of about 3 Mbit/s for each remote queue. On a slower link, the
// calls can all time out together at every try, and the backlog then never drains. Run logs each
// failure, and the rows stay in the database.
//
// # Sharing a database
//
// A new Namespace starts empty. To move a running service into a Namespace, stop the service, and
// move its rows from memsqs_outbox to the table with the new prefix. Insert them in the order of
// their ids, but without the id column. Also copy the rows of memsqs_outbox_handled to their new
// table.
//
// On PostgreSQL, a schema for each service works like a Namespace, because New creates the tables
// in the first schema of the search_path. If New finds the tables only in a later schema, it cannot
// know which service they belong to, and fails. Then either set a Namespace to create new tables,
// or set ManualMigration to use the existing ones. New only warns, instead of failing, if the
// tables come from a migration tool or from a release without namespaces.
//
// # Identities
//
// This summary is for readers of the source.
//
//   - An outbox is identified by a database, a schema and a Namespace. Keys, series, and the names
//     of queues and handlers belong to one outbox.
//   - A row is identified by its id and the microsecond of its creation, because ids are reused
//     after a failover.
//   - A job is identified by its [IDAttribute] and its content. Handlers and topics copy the
//     attribute. If a Box sends a job twice with different attributes, only the first version that
//     reaches Box.Once takes effect.
//   - An effect is identified by a job, the queue that has delivered it, and the handler name
//     passed to [Box.Once]. For a dead letter, the source queue counts instead.
//
// [The outbox]: https://github.com/memsqs/memsqs/blob/main/docs/outbox.md
package outbox
