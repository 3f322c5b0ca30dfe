// Package memsqstest helps you to test code that receives messages from Amazon SQS, or from a [memsqs.Queue].
//
// [CheckConsumer] finds the usual bugs of a consumer in one call.
//
// You can also write your own tests. This one checks that a worker deletes its message in the end, although the first delete fails:
//
//	func TestFailedDelete(t *testing.T) {
//		memsqstest.Test(t, func(t *testing.T) {
//			q := memsqstest.NewQueue(t, memsqs.Config{})
//			q.Put("order 1")
//			q.Fail(1, "DeleteMessage", memsqstest.Code("InternalError"))
//			go work(t.Context(), q)
//			q.WaitEmpty(time.Hour) // takes no time
//		})
//	}
//
// If a test fails, its log shows what has happened to each message.
//
// The worker needs no change:
//
//   - For the AWS SDK v2, awssqstest.ClientOf and awssqstest.Config lead to q.
//   - For the SDK v1, use [HTTPClient].
//   - For a program that builds its client inside or cannot run in a bubble, use [Serve].
//   - For a Lambda handler, use [Queue.RunLambda].
//
// docs/testing.md is a guide with tests to copy.
//
// If you have written a queue of your own, [Check] finds out whether it behaves like Amazon SQS.
package memsqstest
