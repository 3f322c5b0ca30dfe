package memsqs_test

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/memsqs/memsqs"
)

// BenchmarkCycle sends, receives and deletes a message, in a queue that has n others.
func BenchmarkCycle(b *testing.B) {
	for _, n := range []int{0, 1_000, 1_000_000} {
		ids := make([]string, n)
		for i := range ids {
			ids[i] = strconv.Itoa(i)
		}
		b.Run(fmt.Sprintf("standard/waiting=%d", n), func(b *testing.B) {
			q := newQueue(b, memsqs.Config{})
			sendIDs(b, q, ids)
			benchmarkCycle(b, q, n, "")
		})
		b.Run(fmt.Sprintf("FIFO/groups=%d", n), func(b *testing.B) {
			q := newFIFOQueue(b, memsqs.Config{})
			sendIDs(b, q, ids)
			benchmarkCycle(b, q, n, "")
		})
		if n == 0 {
			continue
		}
		b.Run(fmt.Sprintf("standard/inflight=%d", n), func(b *testing.B) {
			q := newQueue(b, memsqs.Config{MaxInFlight: n + 1, VisibilityTimeout: new(12 * time.Hour)})
			sendIDs(b, q, ids)
			for q.Stats().Visible > 0 {
				receive(b, q, memsqs.ReceiveInput{MaxMessages: 10})
			}
			benchmarkCycle(b, q, n, "")
		})
		b.Run(fmt.Sprintf("FIFO/locked=%d", n), func(b *testing.B) { // in one group, whose first message is in flight
			q := newFIFOQueue(b, memsqs.Config{VisibilityTimeout: new(12 * time.Hour)})
			for _, id := range ids {
				if _, err := q.Send(b.Context(), memsqs.SendInput{Body: "a", GroupID: "locked", DeduplicationID: id}); err != nil {
					b.Fatal(err)
				}
			}
			receive(b, q, memsqs.ReceiveInput{})
			benchmarkCycle(b, q, n, "free")
		})
	}
}

// benchmarkCycle measures cycles. In a FIFO queue, the ids of the messages count up from id. If
// group is empty, each message has its own.
func benchmarkCycle(b *testing.B, q queue, id int, group string) {
	ctx := b.Context()
	runtime.GC()
	b.ReportAllocs()
	for b.Loop() {
		in := memsqs.SendInput{Body: "0123456789abcdef"}
		if q.FIFO() {
			in.DeduplicationID = strconv.Itoa(id)
			in.GroupID = cmp.Or(group, in.DeduplicationID)
			id++
		}
		if _, err := q.Send(ctx, in); err != nil {
			b.Fatal(err)
		}
		msgs, err := q.Receive(ctx, memsqs.ReceiveInput{})
		if err != nil || len(msgs) != 1 {
			b.Fatalf("Receive returned %d messages, %v; want one", len(msgs), err)
		}
		if err := q.Delete(ctx, msgs[0].ReceiptHandle); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkRealMessages compares a cycle of each message with a cycle of one byte. The two take
// turns, so that other work on the machine slows both. It reports the median of the turns.
func BenchmarkRealMessages(b *testing.B) {
	const (
		compact  = `{"id":17,"name":"a blue chair"},`
		indented = "{\n  \"id\": 17,\n  \"name\": \"ab\"\n},\n"
		russian  = `{"name":"синий стул 1"},`
	)
	body := func(unit string, size int) string { return strings.Repeat(unit, size/len(unit)) }
	kind := memsqs.Attribute{DataType: "String", StringValue: "order.created"}
	tenant := memsqs.Attribute{DataType: "String", StringValue: "acme"}
	version := memsqs.Attribute{DataType: "Number", StringValue: "3"}
	for _, test := range []struct {
		name, body string
		attributes map[string]memsqs.Attribute
	}{
		{"1KiB", body(compact, 1<<10), nil},
		{"1KiB,indented", body(indented, 1<<10), nil},
		{"1KiB,Russian", body(russian, 1<<10), nil},
		{"1KiB,2attributes", body(compact, 1<<10), map[string]memsqs.Attribute{"kind": kind, "tenant": tenant}},
		{"64KiB", body(compact, 64<<10), nil},
		{"64KiB,indented", body(indented, 64<<10), nil},
		{"3attributes", "a", map[string]memsqs.Attribute{"kind": kind, "tenant": tenant, "version": version}},
	} {
		b.Run(test.name, func(b *testing.B) {
			q := newQueue(b, memsqs.Config{})
			turn := func(in memsqs.SendInput) (nanoseconds float64) {
				const cycles = 20_000 // enough to pay for their own garbage
				start := time.Now()
				for range cycles {
					cycle(b, q, in)
				}
				return float64(time.Since(start)) / cycles
			}
			var times, ratios []float64
			for b.Loop() {
				took := turn(memsqs.SendInput{Body: test.body, Attributes: test.attributes})
				times, ratios = append(times, took), append(ratios, took/turn(memsqs.SendInput{Body: "a"}))
			}
			slices.Sort(times)
			slices.Sort(ratios)
			b.ReportMetric(times[b.N/2], "ns/op")
			b.ReportMetric(ratios[b.N/2], "x-one-byte")
		})
	}
}

// cycle sends, receives and deletes a message.
func cycle(t testing.TB, q queue, in memsqs.SendInput) {
	ctx := context.Background()
	if _, err := q.Send(ctx, in); err != nil {
		t.Fatal(err)
	}
	msgs, err := q.Receive(ctx, memsqs.ReceiveInput{})
	if err != nil || len(msgs) != 1 {
		t.Fatalf("Receive returned %d messages, %v; want one", len(msgs), err)
	}
	if err := q.Delete(ctx, msgs[0].ReceiptHandle); err != nil {
		t.Fatal(err)
	}
}

// BenchmarkBatchOfTen sends, receives and deletes ten messages with one call each.
func BenchmarkBatchOfTen(b *testing.B) {
	ctx := b.Context()
	q := newQueue(b, memsqs.Config{})
	in := make([]memsqs.SendInput, 10)
	for i := range in {
		in[i].Body = "0123456789abcdef"
	}
	handles := make([]string, 10)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := q.SendBatch(ctx, in); err != nil {
			b.Fatal(err)
		}
		msgs, err := q.Receive(ctx, memsqs.ReceiveInput{MaxMessages: 10})
		if err != nil || len(msgs) != 10 {
			b.Fatalf("Receive returned %d messages, %v; want ten", len(msgs), err)
		}
		for i := range msgs {
			handles[i] = msgs[i].ReceiptHandle
		}
		if err := q.DeleteBatch(ctx, handles); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(10*b.N), "ns/message")
}

// BenchmarkParkedReceives sends a message while n receives wait. One of them returns it, and its
// goroutine starts the next receive.
func BenchmarkParkedReceives(b *testing.B) {
	for _, n := range []int{10, 10_000} {
		b.Run(fmt.Sprintf("parked=%d", n), func(b *testing.B) {
			q := newQueue(b, memsqs.Config{WaitTime: 20 * time.Second})
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			handles := make(chan string)
			for range n {
				go func() {
					for ctx.Err() == nil {
						msgs, _ := q.Receive(ctx, memsqs.ReceiveInput{})
						for _, m := range msgs {
							handles <- m.ReceiptHandle
						}
					}
				}()
			}
			for q.Stats().Waiting < n {
				runtime.Gosched()
			}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := q.Send(ctx, memsqs.SendInput{Body: "0123456789abcdef"}); err != nil {
					b.Fatal(err)
				}
				if err := q.Delete(ctx, <-handles); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
