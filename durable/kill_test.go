package durable

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// The test kills a process that uses four queues, again and again, and checks the file after each kill:
//   - A message whose send was acknowledged is there once, unless its delete has started.
//   - A message whose delete was acknowledged is gone.
//   - Ids, receive counts, receipt handles and the order of message groups are as before.
//
// Every second process has a tiny BodyCache, and half of them never wait for a sync. DURABLE_KILLS is the number of kills.
func TestKill(t *testing.T) {
	kills, _ := strconv.Atoi(cmp.Or(os.Getenv("DURABLE_KILLS"), fmt.Sprint(trials(4, 100))))
	path := filepath.Join(t.TempDir(), "queues.db")
	l := ledger{messages: make(map[string]*entry)}
	for i := 0; i < kills || min(l.sends, l.receives, l.deletes, l.deadLetters) <= kills; i++ {
		require.Less(t, i, kills+100, "the processes do too little")
		l.cache = int64(i % 2 * tinyCache)
		t.Setenv("KILL_ME_INTERVAL", []string{"0", "1h"}[i/2%2])
		leastLines := 0
		if i >= kills { // a slow machine has done too little before the kills so far
			leastLines = 500
		}
		l.run(t, path, leastLines)
		l.check(t, path)
	}
	t.Logf("%d sends, %d receives, %d deletes, %d dead letters, %d messages left", l.sends, l.receives, l.deletes, l.deadLetters, l.left)
}

// TestMain is the process that is killed, if KILL_ME is the path of a file.
func TestMain(m *testing.M) {
	if path := os.Getenv("KILL_ME"); path != "" {
		useQueues(path)
	}
	os.Exit(m.Run())
}

const visibilityTimeout = 300 * time.Millisecond

// openAll opens two queues, each with a dead-letter queue.
func openAll(s *Store) (queues [4]memsqs.AnyQueue, err error) {
	cfg := memsqs.Config{VisibilityTimeout: new(visibilityTimeout)}
	for i, name := range []string{"dead", "orders", "dead.fifo", "jobs.fifo"} {
		cfg.Name, cfg.DeadLetterQueue, cfg.MaxReceiveCount = name, nil, 0
		if i%2 == 1 {
			cfg.DeadLetterQueue, cfg.MaxReceiveCount = queues[i-1], 2
		}
		if i < 2 {
			queues[i], err = s.Queue(cfg)
		} else {
			queues[i], err = s.FIFOQueue(cfg)
		}
		if err != nil {
			return queues, err
		}
	}
	return queues, nil
}

// useQueues uses the queues in a file until it is killed, or until as many sends have succeeded as
// KILL_ME_SENDS says. It prints a line before each send and delete, and after each answer.
func useQueues(path string) {
	must := func(err error) {
		if err != nil {
			fmt.Println("error", err)
			os.Exit(1)
		}
	}
	cache, _ := strconv.ParseInt(os.Getenv("KILL_ME_CACHE"), 10, 64)
	interval, _ := time.ParseDuration(os.Getenv("KILL_ME_INTERVAL"))
	s, err := Open(path, Options{KeepInFlight: true, BodyCache: cache, SyncInterval: interval, WriteThrough: true, walSize: 200 << 10}) // for many checkpoints
	must(err)
	queues, err := openAll(s)
	must(err)
	lastSend, _ := strconv.ParseInt(os.Getenv("KILL_ME_SENDS"), 10, 64)
	var sends atomic.Int64
	var again, next [16]int // the numbers of each goroutine's first message to send again, and of its next one
	for i, text := range strings.Fields(os.Getenv("KILL_ME_NEXT")) {
		fmt.Sscanf(text, "%d-%d", &again[i], &next[i])
	}
	ctx := context.Background()
	for i := range next {
		send := func(n int) {
			q, in := queues[1], memsqs.SendInput{Body: nthBody(i, n)}
			if i%2 == 1 {
				q, in.GroupID, in.DeduplicationID = queues[3], fmt.Sprint(i), fmt.Sprint(i, "/", n)
			}
			fmt.Println("send", in.Body)
			sent, err := q.Send(ctx, in)
			must(err)
			fmt.Println("sent", in.Body, sent.MessageID)
			if sends.Add(1) == lastSend {
				os.Exit(0)
			}
		}
		go func() {
			if i%2 == 1 { // the queue remembers the latest messages
				for n := again[i]; n < next[i]; n++ {
					send(n)
				}
			}
			for n := next[i]; ; {
				if rand.IntN(6) == 0 {
					send(n)
					n++
					continue
				}
				q := queues[rand.IntN(len(queues))]
				start := time.Now()
				msgs, err := q.Receive(ctx, memsqs.ReceiveInput{MaxMessages: 1 + rand.IntN(3), WaitTime: new(time.Duration(rand.IntN(3)) * time.Millisecond)})
				must(err)
				for _, m := range msgs {
					fmt.Println("received", m.Body, m.ID, m.ReceiveCount, m.ReceiptHandle)
				}
				for _, m := range msgs {
					switch rand.IntN(4) {
					case 0: // comes back after its visibility timeout
					case 1:
						err = q.ChangeVisibility(ctx, m.ReceiptHandle, time.Duration(rand.IntN(2))*time.Second)
					default:
						fmt.Println("delete", m.Body)
						err = q.Delete(ctx, m.ReceiptHandle)
						// The delete misses a message that has become a dead letter, which has another handle.
						// That can happen after the timeout, or at any time in the last attempt of a standard
						// queue, because the handle of the first attempt can end that attempt (rule 7.9).
						lastAttempt := q == queues[1] && m.ReceiveCount == 2
						mayHaveMoved := time.Since(start) >= visibilityTimeout || lastAttempt
						if err == nil && !mayHaveMoved {
							fmt.Println("deleted", m.Body)
						}
					}
					if c := code(err); c != memsqs.ErrReceiptHandleExpired && c != memsqs.ErrMessageGone { // by a slow disk
						must(err)
					}
				}
			}
		}()
	}
	select {}
}

// nthBody returns the body of the nth message of a goroutine. Half of the goroutines use the FIFO
// queue. Most bodies are too long for the row of their message.
func nthBody(goroutine, n int) string {
	return fmt.Sprintf("%s%s/%d/%d", []string{"order", "job"}[goroutine%2], strings.Repeat("-", n%3*maxInline), goroutine, n)
}

// A ledger knows which messages must be in the file, and which can be.
type ledger struct {
	cache                                 int64             // the BodyCache of the next process
	messages                              map[string]*entry // by body
	next                                  [16]int
	sends, receives, deletes, deadLetters int
	left                                  int
}

// An entry is what is known of a message.
type entry struct {
	sending  bool // its send has started
	sentAt   time.Time
	id       string // empty before the first answer that shows that the message is in the file
	receives int    // the latest receive count
	handle   string // of the latest receive from the queue orders
	deleting bool   // its delete has started
	deleted  bool
}

// run starts a process, and kills it at a random moment after it has printed more than leastLines
// lines. For one process in ten, it does not wait for any line.
func (l *ledger) run(t *testing.T, path string, leastLines int) {
	cmd := exec.Command(os.Args[0])
	numbers := ""
	for i, next := range l.next {
		again := next
		for again > max(0, next-3) && time.Since(l.messages[nthBody(i, again-1)].sentAt) < 4*time.Minute {
			again--
		}
		numbers += fmt.Sprintf("%d-%d ", again, next)
	}
	cmd.Env = append(os.Environ(), "KILL_ME="+path, "KILL_ME_NEXT="+numbers, fmt.Sprint("KILL_ME_CACHE=", l.cache))
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	killSoon := sync.OnceFunc(func() {
		time.AfterFunc(time.Duration(rand.IntN(200))*time.Millisecond, func() { cmd.Process.Kill() })
	})
	if rand.IntN(10) == 0 {
		killSoon() // perhaps while it opens the file
	}
	lines := bufio.NewScanner(out)
	for n := 1; lines.Scan(); n++ {
		l.add(t, lines.Text())
		if n > leastLines {
			killSoon()
		}
	}
	cmd.Wait()
}

// add notes a line that the process has printed.
func (l *ledger) add(t *testing.T, line string) {
	f := strings.Fields(line)
	require.NotEqual(t, "error", f[0], line)
	m := l.messages[f[1]]
	if m == nil {
		m = new(entry)
		l.messages[f[1]] = m
	}
	if len(f) > 2 {
		require.Equal(t, cmp.Or(m.id, f[2]), f[2], "%s, %v after the first send", line, time.Since(m.sentAt))
		m.id = f[2]
	}
	switch f[0] {
	case "send":
		if !m.sending && m.id == "" {
			m.sending, m.sentAt = true, time.Now()
		}
		parts := strings.Split(f[1], "/")
		i, _ := strconv.Atoi(parts[1])
		n, _ := strconv.Atoi(parts[2])
		l.next[i] = max(l.next[i], n+1)
	case "sent":
		l.sends++
	case "received":
		l.receives++
		count, _ := strconv.Atoi(f[3])
		m.receives = max(m.receives, count)
		if count > 2 {
			l.deadLetters++
		} else {
			m.handle = f[4]
		}
	case "delete":
		m.deleting = true
	case "deleted":
		l.deletes++
		m.deleted = true
	}
}

// check checks the file.
func (l *ledger) check(t *testing.T, path string) {
	s, err := Open(path, Options{noSync: true, KeepInFlight: true})
	require.NoError(t, err)
	queues, err := openAll(s)
	require.NoError(t, err)
	found := make(map[string]bool)
	for _, q := range queues {
		last := make(map[string]string)
		for _, m := range q.Peek(1_000_000) {
			e := l.messages[m.Body]
			require.NotNil(t, e, "%s was never sent", m.Body)
			require.True(t, e.sending || e.id != "", "%s was lost, and is back", m.Body)
			require.False(t, e.deleted, "%s was deleted, and is back", m.Body)
			require.False(t, found[m.Body], "%s is there twice", m.Body)
			require.Equal(t, cmp.Or(e.id, m.ID), m.ID)
			require.GreaterOrEqual(t, m.ReceiveCount, e.receives, m.Body)
			if q.FIFO() {
				require.Greater(t, m.SequenceNumber, last[m.GroupID])
				require.Less(t, number(last[m.GroupID+" body"]), number(m.Body))
				last[m.GroupID], last[m.GroupID+" body"] = m.SequenceNumber, m.Body
			}
			found[m.Body], e.id, e.deleting = true, m.ID, false
		}
	}
	l.left = len(found)
	for body, e := range l.messages {
		if !found[body] {
			require.True(t, e.id == "" || e.deleting || e.deleted, "%s is lost", body)
			e.sending, e.deleted = false, e.id != ""
		}
	}
	// The receipt handles of the killed process are valid.
	for _, m := range queues[1].Peek(1) {
		if e := l.messages[m.Body]; e.handle != "" {
			require.NoError(t, queues[1].Delete(t.Context(), e.handle))
			require.NotEqual(t, m.ID, append(queues[1].Peek(1), memsqs.MessageState{})[0].ID)
			e.deleted = true
		}
	}
	requireNoOrphans(t, s)
	require.NoError(t, s.Close())
}

// number returns the number of a message, or -1 if there is no message.
func number(body string) int {
	n, err := strconv.Atoi(body[strings.LastIndex(body, "/")+1:])
	if err != nil {
		return -1
	}
	return n
}
