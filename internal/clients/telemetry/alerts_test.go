package telemetry

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// The alerting rules fire for each queue that has a problem, and for no other queue.
func TestAlerts(t *testing.T) {
	needPromtool(t)
	command, program := newRecording(), newRecording()
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		require.NoError(t, s.Observe(s.server.Queues))
		failure := errors.New("no stock")

		s.put(s.queue(memsqs.Config{Name: "expired-early", Retention: time.Minute}))
		movedEarly := s.queue(memsqs.Config{Name: "moved-early", DeadLetterQueue: s.queue(memsqs.Config{Name: "early-dead"}), MaxReceiveCount: 1})
		s.put(movedEarly)
		s.exhaust(movedEarly)
		time.Sleep(2 * time.Minute)

		healthy, failing := s.queue(memsqs.Config{Name: "healthy"}), s.queue(memsqs.Config{Name: "failing"})
		s.consume("healthy", &pubsub.Consumer{Queue: healthy}, nil)
		s.consume("failing", &pubsub.Consumer{Queue: failing}, failure)
		orders := s.queue(memsqs.Config{Name: "orders.fifo", DeadLetterQueue: s.queue(memsqs.Config{Name: "orders-dead.fifo"}), MaxReceiveCount: 1})
		s.consume("orders.fifo", &pubsub.Consumer{Queue: orders}, failure)
		queues := []pubsub.Sender{
			healthy, failing, orders,
			s.queue(memsqs.Config{Name: "orders-deadline"}), // has no receiver
			s.queue(memsqs.Config{Name: "expiring", Retention: time.Minute}),
		}
		for name, dead := range map[string]string{"mail": "mail_dlq", "sms.fifo": "sms-dead.fifo"} {
			q := s.remote(name)
			s.consume(name, &pubsub.Consumer{Queue: q, DeadLetterQueue: s.remote(dead), MaxReceiveCount: 1}, failure)
			queues = append(queues, q)
		}
		reminders, _ := s.outbox(healthy, 20*time.Minute)
		s.start(reminders.Run)
		s.outbox(s.queue(memsqs.Config{Name: "not-running"}), 0)
		small := s.queue(memsqs.Config{Name: "small"})
		refusing, _ := s.outbox(small, 0)
		require.NoError(t, small.Configure(func(cfg *memsqs.Config) { cfg.MaxMessageSize = 1024 }))
		s.start(refusing.Run)
		_, db := s.outbox(s.queue(memsqs.Config{Name: "locked"}), time.Hour)
		tx, err := db.Begin() // takes the only connection
		require.NoError(t, err)
		defer tx.Rollback()

		full := s.Sender("full", s.queue(memsqs.Config{Name: "full", Limit: &memsqs.Limit{MaxBytes: 1}}))
		unreachable := s.Sender("unreachable", s.remote("unreachable"))

		for minute := range 30 {
			command.add(scrape(s.server))
			program.add(scrape(s.exporter))
			repair := s.server.Fail(-1, "SendMessage", errors.New("connection refused"))
			require.Error(t, send(t.Context(), unreachable))
			repair()
			if minute == 12 { // when the series are no longer new
				require.ErrorIs(t, send(t.Context(), full), memsqs.ErrQueueFull)
				for _, q := range queues {
					s.put(q)
				}
			}
			time.Sleep(time.Minute)
		}
	})

	lasting := []string{
		"QueueIsBehind orders-deadline", "QueueIsBehind failing", "ReceiversFail failing",
		"DeadLettersWait early-dead", "DeadLettersWait orders-dead.fifo", "DeadLettersWait mail_dlq", "DeadLettersWait sms-dead.fifo",
	}
	fired := slices.Concat(lasting, []string{
		"NewDeadLetters orders.fifo", "NewDeadLetters orders-dead.fifo", "NewDeadLetters mail_dlq", "NewDeadLetters sms-dead.fifo",
		"NewDeadLetters moved-early",
		"MessagesExpired expiring", "MessagesExpired expired-early",
	})
	check := func(t *testing.T, r *recording, fired, lasting []string) {
		r.expect(firedInTheLast(30), fired...)
		r.expect("ALERTS", lasting...)
		r.check(t)
	}
	t.Run("command", func(t *testing.T) { check(t, command, fired, lasting) })
	t.Run("otelmemsqs", func(t *testing.T) {
		own := []string{"OutboxIsStuck not-running", "OutboxIsStuck", "OutboxHasRefusedRows small", "SendsFail unreachable"}
		fired := slices.Concat(fired, own, []string{"NewDeadLetters mail", "NewDeadLetters sms.fifo", "QueueIsFull full"})
		check(t, program, fired, slices.Concat(lasting, own))
		tested := append(fired, "ServiceIsDown", "BackupsFail") // by TestIncidents
		for _, rule := range submatches(`alert: (\w+)`, alertingRules(t)) {
			require.Contains(t, strings.Join(tested, " "), rule, "the rule has no test")
		}
	})
}

func TestManualListsAllAlerts(t *testing.T) {
	rules := submatches(`alert: (\w+)`, alertingRules(t))
	require.NotEmpty(t, rules)
	require.Equal(t, rules, submatches("(?m)^[|] `([A-Z]\\w+)`", manual(t)))
}

func TestPrometheusLoadsTheFilesOfTheExample(t *testing.T) {
	needPromtool(t)
	output, err := exec.Command("promtool", "check", "config", example+"prometheus.yml").CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "alerts.yml")

	config, err := os.ReadFile(example + "prometheus.yml")
	require.NoError(t, err)
	require.Equal(t, submatches(`job_name: (\w+)`, string(config)), submatches(`expr: up{job="(\w+)"}`, alertingRules(t)))
}
