// Package simulation tests a whole service against the eight promises of package pubsub.
//
// Each seed draws a queue (in process, behind a wrapper, through the AWS SDK, or in a file), its
// settings, outages, a slow or failing disk, and several lives of a process. The Consumer can have
// a dead-letter queue, or pubsub.Discard. A queue that is not behind the SDK can have the retention
// memsqs.Forever, and the process can then be down for up to ten years.
//
// Through the SDK, a seed also draws permissions that are missing for a while, and replies that are
// empty, partial or in plain text. The SDK can retry by itself, and a timeout can cut long polls.
// Steady traffic can meet that timeout, or a single failed receive; see polls_test.go.
//
// Each life draws the settings of a Consumer, what its handlers do, pauses, changes of the redrive
// policy, a purge during a Drain, and a stop or a crash. Everything runs in a synctest bubble. The
// queue's journal, the handlers, the hooks and the log write a record. The checks of that record
// start in promises_test.go.
//
//	go test ./internal/simulation                           # 100 seeds; 500 with MEMSQS_CI
//	go test ./internal/simulation -seeds 50000 -timeout 0
//	go test ./internal/simulation -first 1234 -seeds 1 -count 20 -record
//
// A seed does not fix the order of goroutines or the jitter of retries, so a failure can need
// several runs. The flag -record prints the settings and events of a seed that fails. The flag
// -tally prints how many seeds have met each rare situation, which shows whether a check has had
// anything to check.
package simulation
