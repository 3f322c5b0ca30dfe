// Package outbox sends messages as part of your own database transaction, now or at any later
// time, and lets each message take effect once. It works with SQLite and PostgreSQL through
// database/sql, and with queues in memory, in a file and on Amazon SQS.
//
//	box, err := outbox.New(ctx, db, outbox.Options{Queues: map[string]pubsub.Sender{"jobs": jobs}})
//	ctx, stop := context.WithCancel(ctx)
//	var running sync.WaitGroup
//	running.Go(func() { box.Run(ctx) })
//	defer running.Wait() // or the next start may wait ten seconds for a lease
//	defer stop()
//
//	err = welcome.Send(ctx, box.Sender(tx, "jobs"), user) // sent if tx commits, and only then
//
// A send stores the message in a table. [Box.Run] moves it to its queue, and deletes the row when
// the queue has the message. A queue in memory loses the message when the process exits, even after
// a graceful shutdown. So use package durable or Amazon SQS for messages that must survive. Replicas
// need a queue that they share, because any of them can move a row.
//
//   - [Box.Sender] sends a typed job, [Box.Send] any message, and [Box.SendAll] many.
//   - [Box.SenderAt] and [Box.SendAt] send later, and [Box.Cancel] takes such a message back.
//   - [Box.Repeat] sends on a schedule.
//   - After a crash or a lost answer, a queue can get a message twice. [RouteOnce] and [Box.Once]
//     ignore the second.
//
// The examples show each task. The sections below have the rules for rarer cases.
//
// # SQLite
//
// If your program has no driver yet, name a version. Otherwise Go can choose the old one of this
// module's tests, and SQLite before 3.51.3 has a rare bug that corrupts a database with a WAL.
//
//	go get modernc.org/sqlite@v1.64.0
//
// Run writes to the database while your program does. So connections must wait for each other,
// and transactions must lock the database when they begin. With modernc.org/sqlite, open
//
//	app.db?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_txlock=immediate
//
// If many goroutines write, also call SetMaxOpenConns(1), because SQLite's own waiting is slow and
// unfair. The database ":memory:" needs that call, too. Use another file than package durable.
//
// Keep synchronous at FULL. Otherwise a power cut can undo the effects of Once, and a transaction
// whose messages were sent.
//
// # PostgreSQL
//
// After a failover, each job that the new primary has is sent. An asynchronous standby can lack the
// last commits: their jobs may have been sent, and their effects of Once are lost. Only synchronous
// replication prevents that.
//
// With synchronous_commit=off, Once waits for the disk anyway. A crash can still undo your own
// transaction after its job was sent, so [New] warns.
//
// If transactions with one key always overlap, Run waits in line with one connection. The pool must
// then allow at least three.
//
// # What is a duplicate
//
// This is always safe: send each job through a Box, even a follow-up job, and give each queue its
// own name, the same in all processes. Each send then takes effect once in each queue that gets it.
//
// The exact rule matters if you copy the attributes of one message to another. A job is its
// [IDAttribute], body, group and other attributes. It takes effect once for each name of a queue
// and each name for Once. These messages are duplicates:
//
//   - a job that is delivered again, or redriven to its queue;
//   - a job that Run has sent twice, or that was scheduled twice with one key and time, even if
//     attributes other than its kind differ;
//   - a job that differs only in the attributes of dead letters or traces, or in an envelope of
//     Amazon SNS;
//   - a dead letter whose job has taken effect in its source queue, under the same name for Once;
//   - the second of two equal messages that were forwarded to one queue, because it looks like a
//     retry. Use [Box.Send] for two jobs.
//
// These messages take effect:
//
//   - a job that is copied or redriven to a queue with another name;
//   - a message with a forwarded IDAttribute, and another body, group or attribute;
//   - a message that a handler inside Once has forwarded unchanged;
//   - a redriven message without an IDAttribute. Once knows it only by the queue's id, which a
//     redrive changes.
//
// Take care in these cases:
//
//   - If a handler or tool copies a message and adds a changing attribute, such as a timestamp,
//     each copy is a new job. Remove that attribute before Once gets the message.
//   - If follow-up jobs are forwarded outside Once and differ only in attributes, Once takes them
//     all from one copy of their parent. So do not drop that copy.
//   - A message with the attribute dead-letter-source counts as a dead letter of that queue, unless
//     the DataType is "String.parent". Once, [Box.Send] and [pubsub.Topic] set that type, and so
//     does a Consumer for a job that was redriven to its queue. If you forward a dead letter in
//     another way, remove the attribute. Otherwise the job is skipped if it has taken effect in its
//     source, and an effect in another queue also counts for the source.
//   - A Box tells unnamed queues in its process apart. After a restart it can confuse them, and
//     skip a job.
//   - Without a Consumer, or behind a wrapper that has no Unwrap, the queue is unknown. Then call
//     Once with another name for each subscriber.
//   - Once knows an envelope from an unknown queue only by the message's ID. So each subscriber
//     takes the job, but a job that is sent twice or redriven can take effect twice. For a queue
//     without a name, that can happen after a restart.
//   - Once forgets a job after the OnceRetention of [Options], even if its queue has the Retention
//     [memsqs.Forever].
//
// # Time and order
//
// A message is due by the clock of the process that calls Run. A scheduled message joins its FIFO
// group when it is due. Each message of one group takes its own call to the queue, and busy groups
// take turns with the others.
//
// # Sharing a database
//
// A new Namespace starts empty. To move a running service into one, stop the service, move its rows
// of memsqs_outbox in order and without their id, and copy memsqs_outbox_handled.
//
// On PostgreSQL, a schema for each service works like a Namespace: New creates the tables in the
// first schema of the search_path. If it finds them only in a later schema, it cannot know whose
// they are. Then set a Namespace for new tables, or ManualMigration to use those. Without either,
// New fails. It only warns if the tables come from a migration tool, or from a release that had no
// Namespace.
//
// # Identities
//
//   - An outbox is a database, a schema and a Namespace. Keys, series and the names of queues and
//     handlers belong to one outbox.
//   - A row is its id and the microsecond of its creation. After a failover, ids are used again.
//   - A job is its [IDAttribute] and its content. Handlers and topics copy the attribute. If a Box
//     sends a job twice, only the attributes of one send count.
//   - An effect is a job, the queue that has delivered it, and the name for [Box.Once]. For a dead
//     letter, that queue is its source.
package outbox
