// Package awssqs gives a queue of Amazon SQS the methods of a [memsqs.Queue]. Use it to move a program from memsqs to Amazon SQS.
//
// To test a program that uses the AWS SDK, use package awssqstest instead.
//
// # Moving a program to Amazon SQS
//
// Replace
//
//	q, err := memsqs.NewQueue(memsqs.Config{Name: "orders"})
//
// with
//
//	q := awssqs.NewQueue(sqs.NewFromConfig(cfg), "https://sqs.eu-north-1.amazonaws.com/123456789012/orders")
//
// A pubsub.Consumer finds the dead-letter queue in the queue's redrive policy.
//
// Sending, receiving and deleting stay the same. Stats and Redrive have other signatures, because they call SQS.
// examples/service shows how one program can use both kinds of queue.
//
// To try the program without AWS, start the command
// github.com/memsqs/memsqs/cmd/memsqs and set BaseEndpoint in the options of the
// client to http://127.0.0.1:9324.
//
// Send, Receive, Delete and ChangeVisibility have the same inputs, results and errors, and
// package pubsub works with both queues. These are the differences:
//
//	                     in the process           on Amazon SQS
//	order                kept                     kept only in FIFO queues
//	duplicates           none                     possible in standard queues
//	short polls          find all messages        can miss messages
//	durations            exact                    rounded up to seconds
//	Number attributes    unchanged                lose leading and trailing zeros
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
// A pubsub.Consumer receives, deletes and changes visibility, and sends to the dead-letter queue.
// It asks both queues for their Settings. If it may not read the redrive policy, or not send to the
// queue in it, SQS moves a message after its last receive, without a reason. Drain calls Stats.
//
// To keep equal bodies of two kinds apart, a send without a DeduplicationID asks whether the queue
// has ContentBasedDeduplication. Without sqs:GetQueueAttributes, a ContentPrefix has no effect.
//
// If a queue is encrypted with a KMS key, receiving from it also needs kms:Decrypt. Sending to it
// needs kms:Decrypt and kms:GenerateDataKey.
package awssqs
