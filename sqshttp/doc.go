// Package sqshttp serves the queues of package memsqs to Amazon SQS clients, over HTTP or inside
// the process.
//
// Use it to test a program that uses an AWS SDK; only the program's endpoint address changes. For
// programs in other languages, the memsqs command runs a [Server].
//
// A [Server] is an [http.Handler]. It can also be the HTTPClient of the AWS SDK for Go. Calls then
// need no network, so a test can run in a [testing/synctest] bubble:
//
//	server := sqshttp.NewServer(sqshttp.Options{})
//	client := sqs.New(sqs.Options{
//		Region:      "us-east-1",
//		Credentials: credentials.NewStaticCredentialsProvider("any", "any", ""),
//		HTTPClient:  server,
//	})
//	created, err := client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("orders")})
//	// Test your program with client and created.QueueUrl.
//	// server.Queue("orders").Stats().Messages is the number of messages that are left.
//
// NewClient of package awssqstest returns such a client.
//
// # Queues
//
// Clients create queues with CreateQueue, and Go code adds queues with [Server.Add]. Every queue is
// available both to clients and to Go code. All clients see the same queues, whatever their region
// and account, because the server reads only the name at the end of a queue URL or an ARN.
//
// # Protocols
//
// The server supports all SQS operations in both protocols: AWS JSON 1.0, which the SDKs have used
// since the end of 2023, and the older Query protocol. Errors have the same codes and HTTP status
// as on SQS, and the same text where we know it. A refused call changes nothing.
//
// Package snshttp adds Amazon SNS topics. The server also answers GetCallerIdentity of AWS STS.
// Requests for other AWS services get an error that lists the supported ones.
//
// When a client disconnects during a receive, the messages of that receive become visible again at
// once. If the receive has a ReceiveRequestAttemptId, they stay in flight instead, so that the
// client can repeat the receive.
//
// # Control endpoints
//
// If Control is set in [Options], a test in any language can control the server through these
// routes. The replies are JSON.
//
//	POST /_memsqs/advance?duration=1h30m  moves the clock forward; the Clock must be a *memsqs.ManualClock
//	POST /_memsqs/fail?operation=SendMessage&count=2&error=RequestThrottled
//	                                      makes the next two calls fail
//	POST /_memsqs/reset                   removes all queues and topics, and ends all failures
//	GET  /_memsqs/peek?queue=NAME&max=10  returns messages with their states, without receiving them
//	GET  /_memsqs/stats?queue=NAME        returns the statistics of a queue
//	GET  /metrics                         returns the metrics of all queues for Prometheus
//
// A failure applies to all queues, so the fail route ignores queue=NAME. It has these parameters:
//
//   - operation names the operation that fails. Without it, all operations fail.
//   - count is the number of calls that fail. Without it, calls fail until the next reset.
//   - pass is the number of calls that succeed before the failures start.
//   - share and seed make random calls fail. With share=0.1&seed=7, a tenth of the calls fail, and
//     the same seed picks the same calls if they arrive in the same order.
//   - error is an SQS error code, or one of the failures of package memsqstest, such as LostAnswer,
//     NoAnswer, AbandonedPoll or Any.
//   - delay can replace error. With delay=2s, calls take two seconds longer.
//
// # Running a server for a long time
//
// GET /_memsqs/health is a health check. It works even when Control is not set, and never needs a
// signature. It returns status 200, or 503 if a queue cannot write to its [Store]. GET /health and
// GET /_localstack/health return the same status, so health checks written for other emulators keep
// working. The server refuses LocalStack's other routes under /_localstack/ and /_aws/.
//
// Set MaxMemory in [Options], and timeouts in the [http.Server]. Web pages in a browser cannot use
// the server unless their origin is in AllowedOrigins.
//
// # Differences from Amazon SQS
//
// The differences that package memsqs lists apply here too, with one exception: as on SQS, clients
// can purge a queue only once a minute, unless you set Relaxed.
//
// The server stores policies and encryption settings, but it neither enforces permissions nor
// encrypts. It has no rate limits. A long poll ends when its client disconnects, whereas SQS
// continues the poll; to test that case, inject the failure AbandonedPoll. A request can have up to
// 8 MiB and 4,000 values, counting the elements of all lists and maps.
//
// Clients cannot set a retention of more than 14 days. If Go code has given a queue
// [memsqs.Forever], the server reports 14 days, and the queue keeps Forever until a client sets a
// shorter time.
package sqshttp
