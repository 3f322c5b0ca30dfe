package durable

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// The test runs one workload again and again, while its nth write, sync or read fails, once or from
// then on. Afterwards the file has each acknowledged change, and no message is set aside.
//
// It tries a sample. With MEMSQS_CI and DURABLE_FAULTS=all, it tries every n.
func TestFaults(t *testing.T) {
	if path := childPath(); path != "" {
		runtime.LockOSThread() // strace counts the calls of each thread
		(&workload{path: path}).run()
		return
	}
	need(t, "strace")
	start := newPath(t)
	s, q := openOrders(t, start, Options{})
	send(t, q, faultBody('A'), faultBody('b'))
	require.NoError(t, s.Close())
	_, q = openOrders(t, start, Options{})
	send(t, q, faultBody('C')) // stays in the WAL

	random := rand.New(rand.NewPCG(1, 2))
	for _, fault := range []string{"pwrite64:error=ENOSPC", "pread64:error=EIO", "fdatasync:error=EIO", "fsync:error=EIO", "pwrite64:error=EIO", "ftruncate:error=EIO"}[:trials(3, 6)] {
		call, _, _ := strings.Cut(fault, ":")
		run := func(sub *testing.T, args ...string) string {
			path := crash(sub, start)
			if call == "pread64" { // the runtime reads other files
				args = append(args, "-P", path, "-P", path+"-wal")
			}
			out := runChild(t, path, append([]string{"strace", "-f", "--seccomp-bpf", "-qqy", "-s0", "-e", "signal=none", "-e", "trace=" + call}, args...)...)
			checkWorkload(sub, path, out)
			return out
		}
		out := run(t)
		require.NotContains(t, out, "failed:")
		calls := strings.Count(out, call+"(")
		cases := random.Perm(2 * calls)
		if os.Getenv("DURABLE_FAULTS") != "all" {
			cases = cases[:min(len(cases), trials(1, 20))]
		}
		injected := 0
		for _, n := range cases {
			inject := fmt.Sprint(fault, ":when=", 1+n/2, "+"[:n%2])
			t.Run(inject, func(t *testing.T) {
				injected += min(1, strings.Count(run(t, "-Z", "-e", "inject="+inject), "INJECTED"))
			})
		}
		t.Logf("%s: %d calls, %d runs, %d with a fault", fault, calls, len(cases), injected)
		require.GreaterOrEqual(t, injected, len(cases)/2) // the number of calls varies a little
	}
}

// faultBody returns a body, which has several pages if its letter is a capital.
func faultBody(letter byte) string {
	return strings.Repeat(string(letter), 20+int(bit(letter < 'a'))*10_000)
}

// A workload is the process of TestFaults.
type workload struct {
	path               string
	store              *Store
	orders, dead, jobs memsqs.AnyQueue
	handles            map[byte]string
	closeInSync        memsqs.AnyQueue
}

// A workload is a journal before the store, so that it can close a queue in the middle of a call.
func (w *workload) Write(*memsqs.Change) error { return nil }
func (w *workload) LoadsBodies()               {}
func (w *workload) Sync() error {
	if w.closeInSync != nil {
		w.closeInSync.Close()
	}
	return nil
}

func (w *workload) openQueues() error {
	var errs [3]error
	cfg := memsqs.Config{Name: "dead", VisibilityTimeout: new(time.Hour), Journals: []memsqs.Journal{w}}
	if w.dead, errs[0] = w.store.Queue(cfg); errs[0] != nil {
		return errs[0]
	}
	cfg.Name = "jobs.fifo"
	w.jobs, errs[1] = w.store.FIFOQueue(cfg)
	cfg.Name, cfg.DeadLetterQueue, cfg.MaxReceiveCount = "orders", w.dead, 1
	w.orders, errs[2] = w.store.Queue(cfg)
	return cmp.Or(errs[:]...)
}

// A step is a call, and the state after it: see stateOf.
type step struct {
	state string
	call  func() error
}

const stateOfBackup = "b1* C1* D1* | e1 | g1* H1* | text"

func (w *workload) steps() []step {
	ctx := context.Background()
	open := func(cache int64) (err error) {
		opts := Options{KeepInFlight: true, SetAsideDamaged: true, BodyCache: cache, walSize: 100_000, Logger: slog.New(slog.DiscardHandler)}
		if w.store, err = Open(w.path, opts); err != nil {
			return err
		}
		return w.openQueues()
	}
	input := func(letter byte) memsqs.SendInput { return memsqs.SendInput{Body: faultBody(letter)} }
	job := func(letter byte) memsqs.SendInput {
		return memsqs.SendInput{Body: faultBody(letter), GroupID: "g", DeduplicationID: string(letter)}
	}
	receive := func(q memsqs.AnyQueue) error {
		msgs, err := q.Receive(ctx, memsqs.ReceiveInput{MaxMessages: 10})
		for _, m := range msgs {
			w.handles[m.Body[0]] = m.ReceiptHandle
		}
		return err
	}
	return []step{
		{"A b C | | |", func() error { return open(1) }},
		{"A b C D e | | |", func() error { return errorOf(w.orders.SendBatch(ctx, []memsqs.SendInput{input('D'), input('e')})) }},
		{"A b C D e | | g |", func() error { return errorOf(w.jobs.Send(ctx, job('g'))) }},
		{"A b C D e | | g H |", func() error { return errorOf(w.jobs.SendBatch(ctx, []memsqs.SendInput{job('g'), job('H')})) }},
		{"A b C D e | | g1* H1* |", func() error { return receive(w.jobs) }},
		{"A1* b1* C1* D1* e1* | | g1* H1* |", func() error { return receive(w.orders) }},
		{"b1* C1* D1* e1* | | g1* H1* |", func() error { return w.orders.Delete(ctx, w.handles['A']) }},
		{"b1* C1* D1* | e1 | g1* H1* |", func() error { return w.orders.MoveToDeadLetterQueue(ctx, w.handles['e'], nil, nil) }},
		{stateOfBackup, func() error { return w.store.SetMetadata("orders", "text") }},
		{stateOfBackup, func() error { fmt.Println("backup:", w.store.Backup(ctx, w.path+".backup")); return nil }},
		{"b1* C1 D1* | e1 | g1* H1* | text", func() error { return w.orders.ChangeVisibility(ctx, w.handles['C'], 0) }},
		{"b1*! C1 D1* | e1 | g1* H1* | text", func() error { return giveBack(w.orders, w.handles['b'], time.Hour, "!") }},
		{"b1*! D1* | C1 e1 | g1* H1* | text", func() error { return receive(w.orders) }},
		{"b1*! D1* | C1 e1 | | text", func() error { return w.jobs.DeleteBatch(ctx, []string{w.handles['g'], w.handles['H']}) }},
		{"b1*! D1* | C1 e1 | | text", func() error { return w.store.Close() }},
		{"b1*! D1* | C1 e1 | | text", func() error { return open(0) }},
		{"b1*! D1* | C1 e1 | i | text", func() error { return errorOf(w.jobs.SendBatch(ctx, []memsqs.SendInput{job('g'), job('i')})) }},
		{"b1*! D1* | C1 e1 | | text", func() error { return w.store.Remove("jobs.fifo") }},
		{"| C1 e1 | | text", func() error { return w.orders.Purge(ctx) }},
		{"C e | | | text", func() error { w.closeInSync = w.dead; return errorOf(w.dead.Redrive(ctx, nil, 0)) }},
		{"C e F | | | text", func() error { w.closeInSync = w.orders; return errorOf(w.orders.Send(ctx, input('F'))) }},
		{"C e F | | | text", func() error { return w.store.Close() }},
	}
}

func errorOf[T any](_ T, err error) error { return err }

func (w *workload) run() {
	w.handles = make(map[byte]string)
	for _, step := range w.steps() {
		if err := step.call(); err != nil {
			fmt.Println("failed:", err)
			break
		}
		fmt.Println("acknowledged")
	}
	if w.store != nil {
		w.store.Close()
	}
}

// stateOf describes the three queues and the metadata in a file. A message has its letter, its
// receive count, a star if it is hidden, and its failure.
func stateOf(t *testing.T, path string) string {
	w := workload{store: openStore(t, path, Options{KeepInFlight: true, noSync: true})}
	defer w.store.Close()
	require.NoError(t, w.openQueues())
	for _, info := range w.store.Queues() {
		require.Zero(t, info.Damaged, "healthy messages are set aside")
	}
	requireNoOrphans(t, w.store)
	state := ""
	for _, q := range []memsqs.AnyQueue{w.orders, w.dead, w.jobs} {
		for _, m := range q.Peek(10) {
			require.Equal(t, faultBody(m.Body[0]), m.Body)
			state += fmt.Sprintf("%.1s%.0d%s%s ", m.Body, m.ReceiveCount, "*"[:bit(m.State != memsqs.Visible)], m.Failure.Error)
		}
		state += "| "
	}
	return strings.TrimSpace(state + w.store.Metadata()["orders"])
}

// checkWorkload checks the files against the output of the workload and of strace.
func checkWorkload(t *testing.T, path, out string) {
	require.Contains(t, out, "PASS")
	steps, done := new(workload).steps(), strings.Count(out, "acknowledged")
	allowed := []string{steps[max(0, done-1)].state, steps[min(done, len(steps)-1)].state}
	require.Contains(t, allowed, stateOf(t, path), "an acknowledged change is lost:\n%s", out)

	// The operating system still has a write whose sync has failed, so the file cannot show its loss.
	for i, during := range strings.Split(out, "acknowledged")[:done] {
		if i > 0 && steps[i].state != steps[i-1].state {
			require.NotRegexp(t, `sync\(.*queues.db.*INJECTED`, during, "step %d is acknowledged without its sync", i)
		}
	}
	backups, _ := filepath.Glob(path + ".backup*")
	if strings.Contains(out, "backup: <nil>") {
		require.Len(t, backups, 1)
		require.Equal(t, stateOfBackup, stateOf(t, backups[0]))
	} else {
		require.Empty(t, backups, out)
	}
}
