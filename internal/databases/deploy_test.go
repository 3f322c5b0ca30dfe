package databases

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/snsenvelope"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

// buildRelease returns a directory with the tests of a release, and with programs from testdata
// that are built against it.
func buildRelease(t *testing.T, commit, workspace string, programs ...string) string {
	needsCI(t)
	dir := t.TempDir()
	output(t, exec.Command("sh", append([]string{"-ec", `git -C ../.. archive "$1" | tar -x -C "$0"
		cp -R testdata "$0/internal/databases/programs"
		cd "$0"
		export GOWORK="$0/$2"
		shift 2
		for program; do go build "./internal/databases/programs/$program"; done
		go test -c -vet=off ./internal/databases`, dir, commit, workspace}, programs...)...))
	return dir
}

func TestBesideReleaseA900f03(t *testing.T) {
	dir := buildRelease(t, "a900f03", "go.work", "release")
	t.Run("kills", func(t *testing.T) {
		killOnBoth(t, 12, false, filepath.Join(dir, "databases.test"), must(os.Executable()))
	})
	onBoth(t, func(e env) {
		old := func(command string, messages ...memsqs.Message) []byte { // each call is a restart
			cmd := exec.Command(filepath.Join(dir, "release"), e.driver, e.source, command)
			cmd.Stdin = bytes.NewReader(must(json.Marshal(messages)))
			return output(e.T, cmd)
		}
		old("relay") // creates the tables
		opts := outbox.Options{Queues: queues{"q": newQueue()}, ManualMigration: true}
		box := e.boxWith(opts)
		e.send(box, e.db, "for old", "for new")
		require.NoError(e, box.Repeat(ctx, "s", "q", message("series"), func(t time.Time) time.Time { return t.Add(time.Millisecond) }))
		e.send(e.boxWith(outbox.Options{Queues: opts.Queues, Namespace: "other"}), e.db, "of another service")
		var messages []memsqs.Message
		require.NoError(e, json.Unmarshal(old("relay"), &messages))
		require.Len(e, messages, 2)
		require.Equal(e, 1, must(box.Stats(ctx))["series:s"].Waiting)

		require.Equal(e, "for old\n", string(old("once", messages[0])))
		q := must(memsqs.NewQueue(memsqs.Config{Name: "q"}))
		for _, m := range messages {
			must(q.Send(ctx, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes}))
		}
		var effects []string
		consumer := pubsub.Consumer{Queue: q, Concurrency: 1, Handler: box.Once("once", func(_ context.Context, _ *sql.Tx, m memsqs.Message) error {
			effects = append(effects, m.Body)
			return nil
		})}
		require.NoError(e, consumer.Drain(ctx))
		require.Equal(e, []string{"for new"}, effects)
		require.Empty(e, old("once", messages...))

		for _, queue := range []string{"q", ""} {
			first, _ := paidJobs(queue + "1-")
			second, secondIDs := paidJobs(queue + "2-")
			require.Equal(e, len(first), bytes.Count(old("once", first...), []byte("order 17")))
			var ids []string
			e.deliver(queue, append(first, second...), box.Once("once", func(_ context.Context, _ *sql.Tx, m memsqs.Message) error {
				ids = append(ids, m.ID)
				return nil
			}))
			require.Equal(e, secondIDs, ids)
			require.Empty(e, old("once", second...))
		}
	})
}

func TestBesideRelease0e868fe(t *testing.T) { testBesideRelease(t, "0e868fe") }

func TestBesideReleaseF8f0ae7(t *testing.T) { testBesideRelease(t, "f8f0ae7") }

func testBesideRelease(t *testing.T, commit string) {
	dir := buildRelease(t, commit, "all.work", "release", "beside")
	run := func(name string, test func(e env, old func(program string, args ...string) *exec.Cmd)) {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(e env) {
				test(e, func(program string, args ...string) *exec.Cmd {
					return exec.CommandContext(e.Context(), filepath.Join(dir, program), append([]string{e.driver, e.source}, args...)...)
				})
			})
		})
	}
	t.Run("kills", func(t *testing.T) {
		killOnBoth(t, 12, true, filepath.Join(dir, "databases.test"), must(os.Executable()))
	})
	run("data", testOldData)
	run("once", testOnceBeside)
	run("series", testSeriesBeside)
}

func testOldData(e env, old func(string, ...string) *exec.Cmd) {
	output(e.T, old("release", "fill"))
	output(e.T, old("beside", "plan", "100000h"))
	q, fifo := newQueue(), must(memsqs.NewFIFOQueue(memsqs.Config{}))
	box := e.boxWith(outbox.Options{Queues: queues{"q": q, "fifo": fifo}, ManualMigration: true})
	series := make(map[string]int64)
	require.NoError(e, box.ReportSeries(ctx, func(name string, next time.Time) { series[name] = next.Unix() }))
	require.Equal(e, map[string]int64{"s": onTheClock(100000 * time.Hour)(time.Now()).Unix()}, series)
	require.True(e, must(box.Retry(ctx, must(box.Refused(ctx, 1))[0].ID)))
	e.run(box)
	e.awaitRows(2)
	require.True(e, must(box.Cancel(ctx, e.db, "reminder")))
	require.Equal(e, []string{strings.Repeat("a", 1100), "blocked"}, bodies(fifo, ""))
	require.Equal(e, []string{"handled", "waiting 😀"}, bodies(q, ""))

	var effects []string
	once := box.Once("once", func(_ context.Context, _ *sql.Tx, m memsqs.Message) error {
		effects = append(effects, m.Body)
		return nil
	})
	for _, m := range q.Peek(2) {
		require.NoError(e, once(ctx, m.Message))
	}
	require.Equal(e, []string{"waiting 😀"}, effects)
}

const paid pubsub.Kind[string] = "paid"

// paidJobs returns one job in each form in which the queue "q" can deliver it, and their IDs.
func paidJobs(prefix string) (all []memsqs.Message, ids []string) {
	for _, form := range []struct {
		name, source string
		envelope     bool
	}{
		{name: "plain"},
		{name: "copy", source: "billing"},
		{name: "redriven", source: "q"},
		{name: "envelope", envelope: true},
		{name: "published-copy", source: "billing", envelope: true},
	} {
		id := prefix + form.name
		in := must(paid.Message("order 17"))
		in.Attributes[outbox.IDAttribute] = text(id)
		if form.source != "" {
			in.Attributes[pubsub.DeadLetterSource] = text(form.source)
		}
		if form.envelope {
			n := snsenvelope.Notification{TopicARN: "arn:aws:sns:us-east-1:000000000000:orders", Message: in.Body, Attributes: in.Attributes}
			in = memsqs.SendInput{Body: n.Body()}
		}
		all = append(all, memsqs.Message{ID: "message-" + id, Body: in.Body, Attributes: in.Attributes})
		ids = append(ids, "message-"+id)
	}
	return all, ids
}

// A replay delivers given messages, so that they keep their IDs.
type replay struct {
	*memsqs.Queue
	messages []memsqs.Message
}

func (r replay) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	msgs, err := r.Queue.Receive(ctx, in)
	for i, m := range msgs {
		given := r.messages[must(strconv.Atoi(m.Body))]
		msgs[i].ID, msgs[i].Body, msgs[i].Attributes = given.ID, given.Body, given.Attributes
	}
	return msgs, err
}

// deliver passes messages to a handler through a Consumer of the named queue. If the name is empty,
// it calls the handler itself.
func (e env) deliver(queue string, messages []memsqs.Message, handler func(context.Context, memsqs.Message) error) {
	if queue == "" {
		for _, m := range messages {
			require.NoError(e, handler(ctx, m))
		}
		return
	}
	q := must(memsqs.NewQueue(memsqs.Config{Name: queue}))
	for i := range messages {
		must(q.Send(ctx, memsqs.SendInput{Body: strconv.Itoa(i)}))
	}
	c := pubsub.Consumer{Queue: replay{q, messages}, Concurrency: 1, Handler: func(ctx context.Context, m memsqs.Message) error {
		assert.NoError(e, handler(ctx, m))
		return nil
	}}
	require.NoError(e, c.Drain(ctx))
}

func testOnceBeside(e env, old func(string, ...string) *exec.Cmd) {
	for _, queue := range []string{"q", ""} {
		inOld := func(messages []memsqs.Message) []string {
			cmd := old("beside", "once", queue)
			cmd.Stdin = bytes.NewReader(must(json.Marshal(messages)))
			return strings.Fields(string(output(e.T, cmd)))
		}
		for prefix, compact := range map[string]bool{"full-": false, "compact-": true} {
			box := e.boxWith(outbox.Options{CompactOnce: compact})
			inNew := func(messages []memsqs.Message) (effects []string) {
				e.deliver(queue, messages, pubsub.ByKind(outbox.RouteOnce(box, paid, func(_ context.Context, _ *sql.Tx, m memsqs.Message, _ string) error {
					effects = append(effects, m.ID)
					return nil
				})))
				return effects
			}
			first, firstIDs := paidJobs(queue + prefix + "1-")
			second, secondIDs := paidJobs(queue + prefix + "2-")
			require.Equal(e, firstIDs, inOld(first))
			require.Equal(e, secondIDs, inNew(append(first, second...)))
			require.Empty(e, inOld(append(first, second...)))
		}
	}
}

func onTheClock(d time.Duration) func(time.Time) time.Time {
	return func(t time.Time) time.Time { return t.Truncate(d).Add(d) }
}

func testSeriesBeside(e env, old func(string, ...string) *exec.Cmd) {
	q := newQueue()
	box := e.box(q)
	cmd := old("beside", "repeat", "10ms")
	stdin := must(cmd.StdinPipe())
	require.NoError(e, cmd.Start())
	e.await("the old process", func() bool { return e.count(`memsqs_outbox WHERE body = 'old'`) > 0 })
	require.NoError(e, box.Repeat(ctx, "s", "q", message("new"), onTheClock(10*time.Millisecond)))
	stop := e.run(box)
	e.await("times of the new process", func() bool { return len(bodies(q, "new")) > 10 })
	stdin.Close()
	require.NoError(e, cmd.Wait())
	require.True(e, must(box.Cancel(ctx, e.db, "series:s")))
	e.awaitRows(0)
	stop()
	times := make(map[string]bool)
	for _, m := range q.Peek(1 << 20) {
		times[m.Attributes[outbox.DueAttribute].StringValue] = true
	}
	require.Len(e, times, q.Stats().Messages, "each time has one message")
}
