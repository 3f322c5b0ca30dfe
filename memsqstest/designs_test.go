package memsqstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

var runs = flag.Int("runs", 0, "how often TestDesigns checks each consumer, with all seeds")

// fullSize reports whether long trials run at their full size.
func fullSize() bool { return os.Getenv("MEMSQS_CI") != "" && !testing.Short() }

// Correct consumers get no false alarm. These are the designs that family_test.go does not generate.
func TestDesigns(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		opts options
		run  func(context.Context, *memsqstest.Env) error
	}{
		{"heartbeats for batches", options{Heartbeats: true}, mutant("").run},
		{"pool", poolPromises, mutant("").runPool},
		{"pubsub", options{Once: true, Order: true, Heartbeats: true, Concurrent: true, GracefulStop: true, Recovers: true, Strict: true}, consumer()},
		{"pubsub, FIFO", options{QueueName: "a.fifo", Order: true, Strict: true}, consumer()},
		{"buffer", options{}, buffered(100)},
		{"buffer, FIFO", options{QueueName: "a.fifo"}, buffered(100)},
		{"short polls, ends when idle", options{}, shortPolls},
		{"drops what has waited too long", options{Heartbeats: true}, loop{batch: whileFresh}.run},
		{"bulk", options{Bulk: true}, loop{batch: bulk}.run},
		{"parks failures", options{}, loop{message: parking}.run},
		{"parks failures, FIFO", options{QueueName: "a.fifo"}, loop{message: parking}.run},
		{"pipeline", options{}, loop{message: forwarding}.run},
		{"Lambda for FIFO", options{Order: true}, orderedLambda},
	} {
		if tt.opts.RequireHandle = true; *runs == 0 && !fullSize() {
			tt.opts.Seeds = 2
		}
		for range max(1, *runs) {
			t.Run(tt.name, func(t *testing.T) { memsqstest.CheckConsumer(t, tt.opts, tt.run) })
		}
	}
}

// withHeartbeat handles and deletes a message, and extends only its timeout.
func withHeartbeat(ctx context.Context, env *memsqstest.Env, m memsqs.Message, interval time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for pause(ctx, interval) {
			env.Queue.ChangeVisibility(ctx, m.ReceiptHandle, 30*time.Second)
		}
	}()
	handle(ctx, env, m)
}

func buffered(size int) func(context.Context, *memsqstest.Env) error {
	return func(ctx context.Context, env *memsqstest.Env) error {
		buffer := make(chan memsqs.Message, size)
		go func() {
			defer close(buffer)
			loop{message: func(_ context.Context, _ *memsqstest.Env, m memsqs.Message) { buffer <- m }}.run(ctx, env)
		}()
		for m := range buffer {
			handle(ctx, env, m)
		}
		return nil
	}
}

func shortPolls(ctx context.Context, env *memsqstest.Env) error {
	for busy := time.Now(); time.Since(busy) < 15*time.Minute && pause(ctx, 5*time.Second); {
		if msgs, _ := env.Queue.Receive(ctx, memsqs.ReceiveInput{}); len(msgs) > 0 {
			handle(ctx, env, msgs[0])
			busy = time.Now()
		}
	}
	return nil
}

func whileFresh(ctx context.Context, env *memsqstest.Env, msgs []memsqs.Message) {
	for _, m := range msgs {
		if time.Until(m.InvisibleUntil) > 10*time.Second {
			withHeartbeat(ctx, env, m, 5*time.Second)
		}
	}
}

func bulk(ctx context.Context, env *memsqstest.Env, msgs []memsqs.Message) {
	var handles []string
	var err error
	for _, m := range msgs {
		handles, err = append(handles, m.ReceiptHandle), errors.Join(err, env.Handle(ctx, m.Body))
	}
	if err == nil {
		env.Queue.DeleteBatch(ctx, handles)
	}
}

func parking(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
	if env.Handle(ctx, m.Body) == nil || env.Park(ctx, m.Body) == nil {
		remove(env, m)
	}
}

func forwarding(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
	var order struct{ ID string }
	if json.Unmarshal([]byte(m.Body), &order) == nil && env.Handle(ctx, order.ID) == nil {
		if _, err := env.OutputQueue.Send(ctx, memsqs.SendInput{Body: "shipped " + order.ID}); err == nil {
			remove(env, m)
		}
	}
}

func orderedLambda(ctx context.Context, env *memsqstest.Env) error {
	type record struct {
		MessageID, Body string
		Attributes      struct{ MessageGroupID string }
	}
	type failures = []map[string]string
	return env.Queue.RunLambda(ctx, func(ctx context.Context, event struct{ Records []record }) (map[string]failures, error) {
		var failed failures
		blocked := make(map[string]bool)
		for _, r := range event.Records {
			if group := r.Attributes.MessageGroupID; blocked[group] || env.Handle(ctx, r.Body) != nil {
				blocked[group], failed = true, append(failed, map[string]string{"itemIdentifier": r.MessageID})
			}
		}
		return map[string]failures{"batchItemFailures": failed}, nil
	}, lambdaOptions{ReportBatchItemFailures: true})
}

func TestConsumerThatReliesOnTheWaitTimeOfItsQueue(t *testing.T) {
	run := func(ctx context.Context, env *memsqstest.Env) error {
		for ctx.Err() == nil {
			msgs, err := env.Queue.Receive(ctx, memsqs.ReceiveInput{})
			if err != nil {
				time.Sleep(time.Second)
			}
			for _, m := range msgs {
				handle(ctx, env, m)
			}
		}
		return nil
	}
	require.Regexp(t, `(?s)busy loop.*set WaitTime with env.Queue.Configure`, memsqstest.FirstFinding(t, options{}, run))
	require.Empty(t, memsqstest.FirstFinding(t, options{RequireHandle: true, Seeds: 2}, func(ctx context.Context, env *memsqstest.Env) error {
		env.Queue.Configure(func(c *memsqs.Config) { c.WaitTime = 20 * time.Second })
		return run(ctx, env)
	}))
}

func TestConsumerWithAnIdempotencyKeyInAnAttribute(t *testing.T) {
	withKey := func(value string) options {
		key := memsqs.Attribute{DataType: "String", StringValue: value}
		return options{RequireHandle: true, Once: true, Seeds: 2, Attributes: map[string]memsqs.Attribute{"key": key}}
	}
	idempotent := func() func(context.Context, *memsqstest.Env) error {
		var done sync.Map
		return loop{message: func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
			key := m.Attributes["key"].StringValue
			if _, ok := done.Load(key); ok || env.Handle(ctx, m.Body) == nil {
				done.Store(key, true)
				remove(env, m)
			}
		}}.run
	}
	const hint = "put <id> into its value"
	require.Empty(t, memsqstest.FirstFinding(t, withKey("order-<id>"), idempotent()), "Once needs the same key in a duplicate")
	require.Regexp(t, "(?s)lost message.*"+hint, memsqstest.FirstFinding(t, withKey("order-17"), idempotent()))

	deletesFirst := loop{message: func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
		remove(env, m)
		env.Handle(ctx, m.Body)
	}}
	for name, opts := range map[string]options{"with <id>": withKey("<id>"), "no attributes": {RequireHandle: true}} {
		opts.Once = false
		finding := memsqstest.FirstFinding(t, opts, deletesFirst.run)
		require.Contains(t, finding, "lost message", name)
		require.NotContains(t, finding, hint, name)
	}
}
