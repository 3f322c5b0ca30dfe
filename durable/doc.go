// Package durable keeps the queues of package memsqs in an SQLite file, so that their messages
// survive a restart, a crash and a power cut. At every start, open each queue under the same name:
//
//	store, err := durable.Open("queues.db", durable.Options{})
//	defer store.Close()
//	q, err := store.Queue(memsqs.Config{Name: "orders"}) // a *memsqs.Queue
//
// A call to a queue returns when its changes are on disk. Concurrent calls share one write, so a
// store gets faster as more goroutines use it. If you can accept that a crash undoes the latest
// changes, set SyncInterval in [Options], and calls do not wait for the disk. If you also set
// WriteThrough, only a power cut or a crash of the operating system can undo changes.
//
// The guide [Operations] covers deploys, backups and SQL queries on the file, and [Repairs] covers
// a full disk and damage. [Troubleshooting] has the cure for "panic: sql: Register called twice for
// driver sqlite", which occurs if the program also imports GORM's pure-Go driver.
//
// # After a restart
//
// Messages keep their ids, their order, their receive counts and their receipt handles. A message
// that was waiting for a retry keeps its backoff. Messages that were in flight are visible at once,
// unless you set KeepInFlight in [Options]. After a crash, such messages are delivered one at a
// time, because one of them may have caused the crash. The log names such a message if it had
// been tried before, or if it becomes a dead letter.
//
// The file does not store configurations, so a queue always has the [memsqs.Config] that you open
// it with. In particular, pass the same Retention at every start. The totals in [memsqs.Stats]
// start at zero, and the queue has forgotten the attempt ids of its receives.
//
// The time between two runs counts towards delays, retention and the five minutes of deduplication.
// Messages that have expired in that time stay in the file until the queue has been open for 24
// hours, and the store logs an error. They return if you restart with a longer retention or a
// corrected clock.
//
// If the system clock is ahead when the program starts, delays, backoffs and deduplication can end
// early. If the clock has gone back, the time between the runs counts as zero, and messages can
// outlive their retention by as much as the clock went back. If it went back by more than an hour,
// older receipt handles can stop working, and their messages are delivered again.
//
// # Limits
//
//   - Messages stay in memory as well. For a backlog that is larger than memory, set BodyCache in
//     [Options].
//   - Only one process can have the file open. In another process, [Open] returns [ErrInUse].
//   - The file must be on a local disk, not on a network file system. Its folder must be writable.
//     The store needs no other writable place, except to rebuild a file restored from a plain dump.
//   - When the disk is nearly full, sends return [memsqs.ErrQueueFull], but the queues can still be
//     drained.
//   - A dead-letter queue must be in the same store as its source queue.
//   - Purge and Remove take some seconds for a million messages, and other calls wait for them.
//
// # If something else uses the files
//
// You can read the file with the sqlite3 command while the program runs, but do not change it. For
// a backup, call [Store.Backup]. A plain copy of the file lacks the latest changes, which are in
// its write-ahead log (WAL). A copy of both files can be damaged, because they change during the
// copy. Other uses of the files have these effects:
//
//   - A write by another program usually fails with "database is locked". If the write gets
//     through, the queues wait until it ends. ANALYZE and VACUUM do no harm.
//   - All calls fail with [ErrFailed] if another program alters the tables, or adds or removes
//     messages. An edited message counts as damaged when it is next read from the file.
//   - All calls also fail if one of the store's files is removed or replaced.
//   - Never open these files from your own process, not even to copy them, because closing one
//     releases SQLite's locks. On Linux, the store has additional locks that remain, so readers do
//     no harm. On macOS and BSD, the next sqlite3 command can delete the WAL, which stops the
//     store. On all these systems, the file can be damaged if another program writes at the moment
//     when yours reads the -shm file.
//
// # While the disk is nearly full
//
// The store refuses sends in order to keep a reserve of free space. Other calls continue, with
// these limits:
//
//   - A purge takes several steps, so a crash can leave some of the messages in the queue.
//   - Calls other than sends can use a quarter of the reserve for new data: the error texts of
//     failed attempts, the attributes that a Consumer adds to dead letters, and the deduplication
//     ids of FIFO messages that move to another queue.
//   - When that quarter is used up, moving a message with added attributes returns
//     [memsqs.ErrQueueFull], so a Consumer moves its dead letters without their reasons. The file
//     also omits new error texts, and the deduplication ids of moved messages.
//   - When less than half of the reserve is left, the file omits the deduplication ids of deleted
//     messages too. The running queue still knows every omitted id, but forgets it at a restart.
//   - A dead letter waits for room if a wrapper of the dead-letter queue makes the message larger.
//     It also waits if the Consumer's own DeadLetterQueue is in another file or of another kind,
//     because the message must then be copied instead of moved.
//   - Calls may wait until a backup or a query from sqlite3 has finished, because a reader makes
//     the WAL grow.
//
// [Operations]: https://github.com/memsqs/memsqs/blob/main/docs/operations.md
// [Repairs]: https://github.com/memsqs/memsqs/blob/main/docs/repairs.md
// [Troubleshooting]: https://github.com/memsqs/memsqs/blob/main/docs/troubleshooting.md
package durable
