// Package memsqs provides in-process message queues that behave like Amazon SQS.
//
// A [Queue] is a standard queue, and a [FIFOQueue] is a FIFO queue. Both have the same methods:
//
//	q, err := memsqs.NewQueue(memsqs.Config{WaitTime: 20 * time.Second})
//	_, err = q.Send(ctx, memsqs.SendInput{Body: "hello"})
//	msgs, err := q.Receive(ctx, memsqs.ReceiveInput{})
//	// Handle the message.
//	err = q.Delete(ctx, msgs[0].ReceiptHandle)
//
// The guide [Queue and FIFOQueue] shows a receive loop, a heartbeat, groups and deduplication.
//
// # Where to start
//
// This package contains only the queues. Most programs use them through one of these packages:
//
//   - [github.com/memsqs/memsqs/pubsub] sends typed jobs, and runs their handlers in a worker pool
//     with retries.
//   - [github.com/memsqs/memsqs/durable] keeps queues in an SQLite file, so that they survive a
//     restart.
//   - [github.com/memsqs/memsqs/outbox] sends a job as part of your database transaction, either
//     now or at a later time.
//   - [github.com/memsqs/memsqs/awssqs] runs the same program on Amazon SQS. You need it for
//     several replicas, because they cannot share an in-process queue.
//   - [github.com/memsqs/memsqs/memsqstest] replaces a mock or a container in tests, including
//     tests of code that uses the AWS SDK.
//
// # Messages
//
// A new message is visible, which means that a receive can return it. After a receive, the message
// is in flight: it is hidden from other receives until its visibility timeout ends. Unless you
// delete it in that time, it becomes visible and is delivered again. This is at-least-once
// delivery, so your code must tolerate getting a message twice.
//
// A message leaves the queue when it is deleted, when it moves to a dead-letter queue after too
// many receives, or when it expires. Messages expire after four days by default. To keep them until
// they are deleted, set the Retention to [Forever].
//
// # FIFO queues
//
// Every message of a FIFOQueue belongs to a message group. The messages of a group are received in
// order: while one is in flight, the later ones wait. The queue also drops a message if it has seen
// the same deduplication id in the last five minutes.
//
// # Time in tests
//
// A queue uses package time, so it works in a [testing/synctest] bubble, where a 12-hour visibility
// timeout passes in an instant. Create the queue inside the bubble. If a test cannot run in a
// bubble, give the queue a [ManualClock].
//
// # Memory and speed
//
// A queue keeps its messages in B-trees that are ordered by time, so sending, receiving and
// deleting take O(log n) time for n messages. A queue has no goroutines of its own. It has timers
// only while a call waits, while a redrive runs, and while a Consumer or package durable watches
// for expired messages.
//
// Messages are lost when the process ends, unless package durable keeps them in a file. Package
// durable can also leave their bodies in the file until they are needed. A queue grows until memory
// is full, unless it has a [Limit].
//
// # Looking at a queue
//
// [Queue.Stats] counts the messages, [Queue.Peek] copies the first ones, and [Browse] iterates over
// all of them. [Queue.Explain] says why a receive would return nothing.
//
// # Errors
//
// If a queue refuses a call, it returns an [*Error], and nothing has changed. The error names the
// wrong value and the accepted range, and matches one of the Err values with [errors.Is]. If some
// entries of a batch fail, the error is a [*BatchError], which has an error for each of them.
//
// # Types for stores
//
// Most programs need only the two queues, [Config], [SendInput], [ReceiveInput] and [Message]. The
// following types are for authors of a store such as package durable: [Journal], [Syncer],
// [ContextSyncer], [LazyJournal], [ContentStore], [Change], [Event], [Mark], [Record], [Position],
// [Snapshot] and [StoredBody].
//
// # Differences from Amazon SQS
//
// These queues promise more than SQS does. If your program also runs on SQS, do not rely on the
// following:
//
//   - A message is never delivered again while it is in flight. SQS sometimes does that.
//   - A standard queue returns messages without a GroupID in the order in which they became
//     visible. SQS promises no order.
//   - The numbers in [Stats] are exact, and configuration changes apply immediately.
//   - Purge can be called at any time.
//   - The Retention can be Forever. SQS keeps a message for at most 14 days.
//
// [How Amazon SQS behaves] lists all rules of SQS, and the tests that check them.
//
// [Queue and FIFOQueue]: https://github.com/memsqs/memsqs/blob/main/docs/queues.md
// [How Amazon SQS behaves]: https://github.com/memsqs/memsqs/blob/main/docs/sqs-behaviour.md
package memsqs
