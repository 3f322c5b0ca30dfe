// Package simulation tests a whole service against the eight promises of package pubsub.
//
// Each seed chooses a random setup:
//
//   - The queue is in process, behind a wrapper, behind the AWS SDK, or in a file. It has random
//     settings and outages, and a file can be on a slow or failing disk.
//   - The Consumer can have a dead-letter queue, or pubsub.Discard.
//   - A queue that is not behind the SDK can have the retention memsqs.Forever. The process can then
//     be down for up to ten years.
//   - Behind the SDK, permissions can be missing for a while, and responses can be empty, partial or
//     in plain text. The SDK can retry on its own, and a timeout can cut long polls short. That
//     timeout, or a single failed receive, can also occur during steady traffic; see polls_test.go.
//
// The simulated process then runs several times. Each run, called a life, has its own Consumer
// settings and handler behaviour. It can include pauses, changes of the redrive policy and a purge
// during a Drain. It ends with a crash, or with a shutdown that a handler may begin; see stop_test.go.
//
// Everything runs in a synctest bubble. The queue's journal, the handlers, the hooks and the log all
// add their events to one record. The checks of that record start in promises_test.go.
//
//	go test ./internal/simulation                           # 100 seeds; 500 with MEMSQS_CI
//	go test ./internal/simulation -seeds 50000 -timeout 0
//	go test ./internal/simulation -first 1234 -seeds 1 -count 20 -record
//
// A seed does not determine the order of goroutines or the jitter of retries, so you may need
// several runs to reproduce a failure. The flag -record prints the settings and events of a seed
// that fails. The flag -tally prints how many seeds have met each rare situation, so you can see
// whether the check for that situation was exercised at all.
package simulation
