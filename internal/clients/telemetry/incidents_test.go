package telemetry

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/pubsub"
)

// A target is a service that Prometheus scrapes. Its queues survive a restart, but its counters do not.
type target struct {
	*service
	*recording
	path          string
	pod           string
	unreachable   bool // scrapes fail
	backupFailing int  // the value of the gauge in examples/production

	store      *durable.Store
	jobs, dead *memsqs.Queue
	sender     pubsub.Sender
}

func (s *target) open(t *testing.T) {
	s.service = newService(t)
	store, err := durable.Open(s.path, durable.Options{SyncInterval: time.Hour, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { store.Close() })
	s.store = store
	s.dead, err = store.Queue(memsqs.Config{Name: "jobs-dead"})
	require.NoError(t, err)
	s.jobs, err = store.Queue(memsqs.Config{
		Name: "jobs", Retention: time.Minute, Limit: &memsqs.Limit{MaxMessages: 1}, DeadLetterQueue: s.dead, MaxReceiveCount: 1,
	})
	require.NoError(t, err)
	require.NoError(t, s.Observe(func() []memsqs.AnyQueue { return []memsqs.AnyQueue{s.jobs, s.dead} }))
	s.sender = s.Sender("jobs", s.jobs)
}

// restart starts the service again, with the given label. Prometheus misses no scrape.
func (s *target) restart(pod string) {
	require.NoError(s.t, s.store.Close())
	s.pod = pod
	s.open(s.t)
}

// pass lets some minutes pass, and expects that exactly the given alerts fire in that time.
func (s *target) pass(minutes int, alerts ...string) {
	for range minutes {
		time.Sleep(time.Minute)
		if s.unreachable {
			s.add("")
		} else {
			metrics := scrape(s.exporter) + fmt.Sprintf("mailer_backup_failing{} %d\n", s.backupFailing)
			s.add(strings.ReplaceAll(metrics, "{", fmt.Sprintf("{instance=%q,pod=%[1]q,", s.pod)))
		}
	}
	s.expect(firedInTheLast(minutes), alerts...)
}

// passUnseen is like pass, but the scrapes fail.
func (s *target) passUnseen(minutes int, alerts ...string) {
	s.unreachable = true
	s.pass(minutes, alerts...)
	s.unreachable = false
}

func (s *target) acceptSends(n int) {
	for range n {
		s.put(s.sender)
		msgs, err := s.jobs.Receive(s.t.Context(), memsqs.ReceiveInput{})
		require.NoError(s.t, err)
		require.NoError(s.t, s.jobs.Delete(s.t.Context(), msgs[0].ReceiptHandle))
	}
}

func (s *target) refuseSend() {
	s.put(s.jobs)
	require.ErrorIs(s.t, send(s.t.Context(), s.sender), memsqs.ErrQueueFull)
	require.NoError(s.t, s.jobs.Purge(s.t.Context()))
}

func (s *target) cancelSends(n int) {
	ctx, cancel := context.WithCancel(s.t.Context())
	cancel()
	for range n {
		require.ErrorIs(s.t, send(ctx, s.sender), context.Canceled)
	}
}

func (s *target) makeDeadLetter() {
	s.put(s.jobs)
	s.exhaust(s.jobs)
}

// letJobExpire sends a job, which expires before the next scrape.
func (s *target) letJobExpire() { s.put(s.jobs) }

func (s *target) deleteDeadLetters() { require.NoError(s.t, s.dead.Purge(s.t.Context())) }

// Each alert starts and ends with its cause, despite restarts and gaps in the scrapes.
func TestIncidents(t *testing.T) {
	needPromtool(t)
	const (
		down      = "ServiceIsDown"
		full      = "QueueIsFull jobs"
		sendsFail = "SendsFail jobs"
		expired   = "MessagesExpired jobs"
		newDead   = "NewDeadLetters jobs"
		deadGrew  = "NewDeadLetters jobs-dead"
		deadWait  = "DeadLettersWait jobs-dead"
		backups   = "BackupsFail"
	)
	for name, incident := range map[string]func(*target){
		"single refusals": func(s *target) {
			for range 2 {
				s.refuseSend()
				s.pass(1, full)
				s.pass(9, full)
				s.pass(10)
			}
		},
		"an equal count of refusals after a restart": func(s *target) {
			s.refuseSend()
			s.pass(10, full)
			s.restart("a")
			s.pass(20)
			s.refuseSend()
			s.pass(1, full)
		},
		"a failed scrape between refusals": func(s *target) {
			for range 2 {
				s.refuseSend()
				s.pass(1, full)
			}
			s.passUnseen(1, full)
		},
		"bursts of failed sends": func(s *target) {
			for range 2 { // the first burst is over before its series has been scraped
				s.cancelSends(20)
				s.pass(3, sendsFail)
				s.pass(7, sendsFail)
				s.pass(10)
			}
		},
		"a few clients of a quiet service disconnect": func(s *target) {
			s.cancelSends(5)
			s.pass(15)
		},
		"a few clients of a busy service disconnect": func(s *target) {
			for range 15 {
				s.acceptSends(40)
				s.cancelSends(2)
				s.pass(1)
			}
		},
		"a dead letter just before a restart": func(s *target) {
			s.makeDeadLetter()
			s.restart("a")
			s.pass(2, deadGrew, deadWait)
			s.deleteDeadLetters()
			s.pass(15)
		},
		"a second job kills the process": func(s *target) {
			s.restart("a")
			s.makeDeadLetter()
			s.pass(10, newDead, deadGrew, deadWait)
			s.pass(30, deadWait)
			s.restart("a")
			s.makeDeadLetter() // the counter reads 1 again
			s.pass(1, deadGrew, deadWait)
		},
		"somebody reads the dead letters": func(s *target) {
			s.makeDeadLetter()
			s.pass(10, newDead, deadGrew, deadWait)
			_, err := s.dead.Receive(s.t.Context(), memsqs.ReceiveInput{VisibilityTimeout: new(3 * time.Minute)})
			require.NoError(s.t, err)
			s.pass(20, deadWait)
		},
		"the process stays down": func(s *target) {
			s.passUnseen(5)
			s.passUnseen(1, down)
			s.restart("a")
			s.pass(15)
		},
		"backups keep failing, despite a failed scrape and a deploy": func(s *target) {
			s.backupFailing = 1
			s.pass(3)
			s.passUnseen(1)
			s.restart("b")
			s.pass(4)
			for range 10 {
				s.pass(1, backups)
			}
			s.backupFailing = 0
			s.pass(15)
		},
		"a slow retry cures a failed backup": func(s *target) {
			s.backupFailing = 1
			s.pass(5 + 3)
			s.backupFailing = 0
			s.pass(15)
		},
		"a deploy cures a failed backup": func(s *target) {
			s.backupFailing = 1
			s.pass(5)
			s.restart("b")
			s.backupFailing = 0
			s.pass(15)
		},
		"losses just after a deploy": func(s *target) {
			s.restart("b")
			s.makeDeadLetter()
			s.letJobExpire()
			s.pass(1, newDead, expired)
		},
		"a deploy while dead letters wait": func(s *target) {
			s.makeDeadLetter()
			s.pass(10, newDead, deadGrew, deadWait)
			s.passUnseen(2, deadWait)
			s.restart("b")
			for range 10 {
				s.pass(1, deadWait)
			}
		},
		"losses during a gap": func(s *target) {
			s.makeDeadLetter()
			s.letJobExpire()
			s.passUnseen(30, down)
			s.pass(1, newDead, expired)
		},
		"a failed scrape and deploys after an incident": func(s *target) {
			s.refuseSend()
			s.cancelSends(20)
			s.makeDeadLetter()
			s.letJobExpire()
			s.pass(10, full, sendsFail, newDead, deadGrew, deadWait, expired)
			s.deleteDeadLetters()
			s.pass(15)
			s.passUnseen(1)
			for _, pod := range []string{"a", "b"} {
				s.pass(25)
				s.restart(pod)
			}
			s.pass(25)
		},
		"a long gap after an incident": func(s *target) {
			s.cancelSends(20)
			s.makeDeadLetter()
			s.letJobExpire()
			s.pass(10, sendsFail, newDead, deadGrew, deadWait, expired)
			s.deleteDeadLetters()
			s.pass(15)
			s.passUnseen(55, down)
			s.pass(25)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &target{recording: newRecording(), path: filepath.Join(t.TempDir(), "queues.db"), pod: "a"}
			synctest.Test(t, func(t *testing.T) {
				s.open(t)
				s.pass(15)
				incident(s)
			})
			s.check(t)
		})
	}
}
