// Package pubsub sends messages to queues and handles them. It works with the queues of package
// memsqs and, through package awssqs, with those of Amazon SQS.
//
//	publisher := pubsub.Publisher{Queue: queue}
//	_, err := publisher.Publish(ctx, memsqs.SendInput{Body: "hello"})
//
//	consumer := pubsub.Consumer{Queue: queue, Handler: handle}
//	err = consumer.Run(ctx)
//
// These are the parts:
//
//   - A [Consumer] calls a handler for each message, and deletes the message when the handler has
//     succeeded. It runs handlers concurrently, and tries again when one fails.
//   - [Batch] makes a handler that gets many messages at once.
//   - A [Kind] makes messages of Go values, and [ByKind] passes them to typed handlers.
//   - [Messages] is a loop over messages, for tools and tests.
//   - A [Publisher] sends messages. It tries again when a call fails, and chooses the ids that a
//     FIFO queue needs.
//   - A [Topic] sends each message to several queues, which can have filters. A [FIFOTopic] accepts
//     only FIFO queues.
//
// # Promises
//
// These promises hold with any combination of settings, and with [Batch].
//
//  1. A message is deleted only if its handler has succeeded for that very message, or if it is
//     safe in a dead-letter queue. One message's error never decides about another.
//  2. Collecting, a pause, the Rate, Prefetch and a stop never make a dead letter of a message
//     that no handler has tried. The Consumer passes each message that it receives to a handler.
//  3. No message leaves silently. When its last attempt fails or is interrupted, the dead letter
//     has a reason, and the hook DeadLettered is called. An attempt is also the last one if the
//     message would expire before the next. Without a dead-letter queue, the Consumer then logs an
//     error. It warns once if the dead-letter queue would not keep a message any longer.
//  4. Every configured time is exact in a [testing/synctest] bubble, from a millisecond to hours.
//     A backoff is at most 12 hours.
//  5. Run returns within Grace plus 6 seconds if its handlers obey their contexts, whatever the
//     queue and the dead-letter queue do. A stop hands an unfinished batch to its handler at once.
//     Drain returns as soon as nothing is left, and not before.
//  6. A Consumer never runs two handlers for one message or one FIFO group, even if a handler
//     ignores its timeout. So one message can block at most one handler.
//  7. The Consumer keeps a message through an outage that ends 3 seconds before its visibility
//     timeout does. If the answer to a FIFO receive is lost, it repeats the receive with its
//     attempt id.
//  8. A Publisher gets every valid message into a queue that has room for it, and tries again after
//     every error that the AWS SDK calls retryable. All FIFO queues of a Topic see a group in the
//     same order. A send to a [memsqs.Limit] with Wait waits as long as its context allows.
//
// Some things are beyond the Consumer's control:
//
//   - Amazon SQS goes on with a long poll after its client has left. For up to 20 seconds after a
//     stop, that poll can take messages, which come back after the VisibilityTimeout. They have
//     used up a receive, as after a lost answer from a standard queue. So allow at least two.
//   - If the process dies or the visibility timeout ends during a last attempt, the queue makes the
//     dead letter itself, without [DeadLetterReason]. The Consumer reports a lost lease if it still runs.
//   - The reason is missing, too, if an outage has kept the Consumer from reading the redrive policy.
//   - A stop waits for a receive on a slow disk until a second after the Grace. After that, the
//     messages have used up a receive.
//   - A message with ten attributes, or of the largest size, has no room for a reason. The hook and
//     the log still have the error.
//   - A handler that never returns blocks its message and its FIFO group. The blocked message then
//     uses up a receive every 12 hours. So do prefetched messages if no handler returns.
//   - A message can expire while it waits in the queue, for example behind its FIFO group or during
//     a pause. Watch the age of the oldest message.
//
// # Dead letters
//
// Some messages can never be handled. Let them go to a dead-letter queue, where you can look at them. For a queue in
// process, set DeadLetterQueue and MaxReceiveCount in its [memsqs.Config]. A Consumer reads these settings from the queue.
//
// On Amazon SQS, a Consumer follows the redrive policy. It needs sqs:GetQueueAttributes for its
// queue, and sqs:SendMessage for the dead-letter queue. Without them, SQS makes the dead letters,
// which have no reason and call no hook. SQS also does so if a wrapper has changed the message, or if
// it has no room for [DeadLetterSource]. To always send a copy of the message as the handler got it,
// set the Consumer's DeadLetterQueue and MaxReceiveCount.
//
// The Consumer puts a message into the dead-letter queue when its handler returns a [Permanent] error, or when the last of
// MaxReceiveCount attempts has failed. The dead letter says what went wrong: it has the attributes
// [DeadLetterReason] and [DeadLetterReceiveCount]. On Amazon SQS, the Consumer sends a copy and deletes the message. If it
// cannot delete the message, the message is in both queues. If the dead-letter queue is down after a last attempt, the Consumer
// keeps the message and tries for an hour. Then it logs an error and gives the message back.
//
// When the cause is repaired, move the messages back with Redrive. SQS does not know where a copy
// came from, so name the queue to which it should go. Only the Redrive of package awssqs reads
// [DeadLetterSource].
//
// # Priorities
//
// For messages with priorities, use a queue for each priority, and a Consumer with its own number
// of handlers for each queue. Then urgent messages never wait for others.
//
// # Amazon SQS
//
// A program works the same with a queue in process and with one of Amazon SQS, with these
// differences:
//
//   - A standard queue can deliver a message twice, even when everything works.
//   - SQS counts in whole seconds. Shorter times are rounded up, for example those of a [Backoff].
//   - Calls cost money. A Consumer uses few: when it is busy, a call to a standard queue has up to
//     ten messages, and a delete waits up to a second for others. Prefetch fills the receives, too.
//   - From a FIFO queue, a Consumer receives one message per call. A larger call would take the
//     messages behind a failing one, and use up their attempts.
//   - The HTTP client of the AWS SDK keeps only 10 connections. If a Consumer needs more calls at the
//     same time, it opens new connections all the time. For 50 handlers or more, increase
//     MaxIdleConnsPerHost of the HTTP client, or reduce MaxCalls.
//   - A Consumer asks for the settings of its queues when a message fails or waits. Without the
//     permission sqs:GetQueueAttributes, it cannot tell that a message would expire.
package pubsub
