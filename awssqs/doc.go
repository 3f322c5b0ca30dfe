// Package awssqs gives an Amazon SQS queue the methods of a [memsqs.Queue], so that the publishers
// and consumers of package pubsub, and the outbox, run on Amazon SQS unchanged.
//
//	cfg, err := config.LoadDefaultConfig(ctx) // from the AWS SDK v2
//	...
//	q := awssqs.NewQueue(sqs.NewFromConfig(cfg), "https://sqs.eu-north-1.amazonaws.com/123456789012/orders")
//
//	publisher := pubsub.Publisher{Queue: q}
//	_, err = publisher.Publish(ctx, memsqs.SendInput{Body: "order 17"})
//	...
//	consumer := pubsub.Consumer{Queue: q, Handler: ship, Backoff: pubsub.Exponential(time.Minute, time.Hour)}
//	return consumer.Run(ctx)
//
// The Backoff sets the time between attempts, because a Consumer ignores the queue's visibility
// timeout.
//
// Create the queue in AWS, and give it a redrive policy that names its dead-letter queue. A Consumer
// finds the dead-letter queue in that policy, and [Queue.Redrive] needs the policy to move messages
// back.
//
// To try a program without AWS, start the memsqs server (github.com/memsqs/memsqs/cmd/memsqs) and
// set the client's BaseEndpoint option to http://127.0.0.1:9324. In a test, get a client from
// package awssqstest. examples/service shows how one program can use either an in-process queue or
// a remote queue.
//
// # Differences from an in-process queue
//
// Send, Receive, Delete and ChangeVisibility have the same inputs, results and errors for both kinds
// of queue, and package pubsub works with both. Stats and Redrive have different signatures, because
// they call SQS. The behaviour differs as follows:
//
//	                     in process               on Amazon SQS
//	order                kept                     kept only in FIFO queues
//	duplicates           none                     possible in standard queues
//	short polls          find all messages        can miss messages
//	durations            exact                    rounded up to seconds
//	Number attributes    unchanged                lose leading and trailing zeros
//	TraceHeader          any text                 dropped if it is not a valid trace header
//	empty FIFO body      fails its batch entry    fails the whole batch
//	InvisibleUntil       always set               needs a VisibilityTimeout in the ReceiveInput
//	Purge                at any time              once a minute
//	Stats                exact                    approximate, and can fail
//	Redrive              from any queue           from dead-letter queues, up to 500 messages a second
//	deleted queue        ErrClosed                ErrQueueNotFound, which also matches ErrClosed
//	settings             Config, Configure        attributes that you set in AWS
//	StartRedrive, Peek,  available                not available
//	Explain, Close,
//	MoveToDeadLetterQueue
//
// # Permissions
//
// The methods need these IAM actions on their queue:
//
//	Send, SendBatch          sqs:SendMessage
//	Receive                  sqs:ReceiveMessage
//	Delete, DeleteBatch      sqs:DeleteMessage
//	ChangeVisibility,        sqs:ChangeMessageVisibility
//	ChangeVisibilityBatch
//	Purge                    sqs:PurgeQueue
//	Stats, Settings,         sqs:GetQueueAttributes
//	Retention
//	Redrive                  sqs:StartMessageMoveTask, sqs:ListMessageMoveTasks,
//	                         sqs:CancelMessageMoveTask, sqs:ReceiveMessage, sqs:DeleteMessage,
//	                         sqs:GetQueueAttributes;
//	                         on the target: sqs:SendMessage, sqs:GetQueueAttributes
//
// A pubsub.Consumer receives messages, deletes them and changes their visibility. It also sends to
// the dead-letter queue and reads the Settings of both queues, and its Drain method calls Stats. If
// the Consumer lacks permission to read the redrive policy or to send to the dead-letter queue, SQS
// moves a failed message after its last receive. The failure reason is then not attached to the
// dead letter.
//
// Many existing IAM policies lack sqs:ChangeMessageVisibility. Without it, a Consumer can neither
// extend a visibility timeout nor apply a backoff, and logs one error that says so. If you cannot
// change the policy, set the Consumer's VisibilityTimeout above three times the time of your
// slowest handler, because the first extension is due after a third of the timeout.
//
// In a FIFO queue with ContentBasedDeduplication, jobs of different kinds (pubsub.Kind) must not
// count as duplicates when their bodies are equal. So if a job has no DeduplicationID, Send and
// SendBatch ask SQS whether the queue has that setting. If so, they hash the job's body together
// with its kind, which is in the ContentPrefix of the SendInput. Without sqs:GetQueueAttributes,
// they cannot ask, and SQS compares only the bodies.
//
// If a queue is encrypted with a KMS key, receiving from it also needs kms:Decrypt, and sending to
// it needs kms:Decrypt and kms:GenerateDataKey.
//
// # Retries
//
// Calls are retried by your client's retryer, except for the receives of a pubsub.Consumer and of
// pubsub.Messages. Package pubsub retries those receives itself, because it must notice if an HTTP
// or proxy timeout cuts long polls short, and the SDK's retries would hide that. A Consumer does
// not call its QueueError hook for a brief failure that the client's retries would have hidden.
//
// The client still retries such a receive in two cases: to correct a wrong clock, and if your own
// retryer wants to retry an error that would otherwise end the Consumer's Run.
//
// # Unexpected replies
//
// A call succeeds only if the HTTP reply confirms it, and each entry of a batch needs its own
// confirmation. A plain-text reply, an incomplete result and an error without a code all count as a
// lost reply: the call may have taken effect, and package pubsub retries it. The one exception is
// status 413 for a send, which means that the message or batch is too large.
//
// These checks do not apply to a test stub, that is, middleware that answers a call without sending
// a request. A stub can return empty outputs, and an entry of a batch succeeds unless the stub lists
// it as failed.
//
// # Other servers
//
// We have run a Publisher and a Consumer against moto 5.1.22, GoAws v0.5.4, fauxqs 2.8.0 and kumo
// v0.33.1. We have not run ElasticMQ or Yandex Message Queue; our tests imitate the replies in
// their source code.
//
// A server must know the request parameter MessageSystemAttributeNames. Otherwise the ReceiveCount
// of every message is zero, so the Consumer's own MaxReceiveCount never ends the attempts.
// ElasticMQ has the parameter since 1.6.2 (its issue 1004), and LocalStack since June 2024 (its
// pull request 10955).
//
//   - moto cannot redrive.
//   - kumo cannot redrive, and returns messages without their GroupID.
//   - GoAws cannot redrive, and lacks ChangeMessageVisibilityBatch. A Consumer therefore cannot
//     extend a visibility timeout or apply a backoff: it logs warnings, and the message returns when
//     its visibility timeout ends. Set VisibilityTimeout above three times the time that your
//     handlers take. The kind of a job has no effect on deduplication.
//   - ElasticMQ reports neither a retention nor a maximum message size, so both are zero in Settings.
//   - On Yandex Message Queue, the URL of a dead-letter queue cannot be derived from the redrive
//     policy. The server moves a failed message after its last receive, without a reason. To get
//     reasons, set the Consumer's DeadLetterQueue and MaxReceiveCount.
package awssqs
