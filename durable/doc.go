// Package durable keeps the queues of package memsqs in a file. Their messages survive a restart, a crash and a power cut.
// Open each queue again with the same name:
//
//	store, err := durable.Open("queues.db", durable.Options{})
//	defer store.Close()
//	q, err := store.Queue(memsqs.Config{Name: "orders"}) // a *memsqs.Queue
//
// A call to a queue returns when its changes are on disk. Calls that wait at the same time share one write, so a store is
// fast if many goroutines use it. If you can accept that a crash undoes the latest changes, set [Options].SyncInterval.
// Then calls do not wait. With WriteThrough as well, only a power cut or a crash of the system can undo changes.
//
// When the disk is nearly full, sends return [memsqs.ErrQueueFull], and the queues can still be drained.
//
// # After a restart
//
// Messages keep their ids, their order, their receive counts and their receipt handles. Messages that were in flight are
// visible at once, unless you set KeepInFlight in [Options]. After a crash, they are delivered one at a time,
// because one of them may have caused it. A message that waits for its next attempt keeps its backoff.
//
// The time between the two runs counts for delays, retention and the five minutes of deduplication. If the system's clock has
// gone back, this time counts as zero. Messages that are found expired stay in the file until the queue has been open for
// a day. They return if a later start, with the right retention and clock, finds them alive.
//
// A queue always has the [memsqs.Config] that you open it with, because the file has no configurations. The totals in
// [memsqs.Stats] start at zero. The queue has forgotten the receive request attempt ids.
//
// # Limits
//
//   - Messages stay in memory too. For a backlog that is larger than memory, set [Options].BodyCache.
//   - A file belongs to one process. In another process, [Open] returns [ErrInUse].
//   - The file must be on a local disk, not on a network file system.
//   - A dead-letter queue must be in the same store as its source queue.
//   - Purge and Remove take some seconds for a million messages, and other calls wait for them.
//
// # Look inside
//
// The file is an SQLite database. You can read it with the command sqlite3 while the program runs, but do not change
// it. The view backlog has a row for each message. This shows how many messages each queue has:
//
//	SELECT queue, state, count(*), min(sent_at) FROM backlog GROUP BY queue, state;
//
// This shows the dead letters of a queue:
//
//	SELECT sent_at, receives, body FROM backlog WHERE dead_letter_source = 'orders';
//
// And this shows which messages are in flight, and when they become visible again:
//
//	SELECT visible_at, id, body FROM backlog WHERE state = 'in flight' ORDER BY visible_at;
//
// To make a backup while the program runs, call [Store.Backup]. A plain copy of queues.db lacks the latest changes,
// which are in queues.db-wal. docs/operations.md in the repository has recipes for deploys, backups, a full disk,
// damage and upgrades.
package durable
