package telemetry

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

const minutes = 30 // of a recording

// The documented rules fire for each queue that has a problem, and for no other queue.
func TestAlerts(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		require.NotEqual(t, "1", os.Getenv("MEMSQS_CI"), "promtool is missing; .ci/alerts installs it")
		t.Skip("promtool is missing")
	}
	command, program := make(recording), make(recording)
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		require.NoError(t, s.Observe(s.server.Queues))
		failure := errors.New("no stock")

		s.put(s.queue(memsqs.Config{Name: "expired-early", Retention: time.Minute}))
		movedEarly := s.queue(memsqs.Config{Name: "moved-early", DeadLetterQueue: s.queue(memsqs.Config{Name: "early-dead"}), MaxReceiveCount: 1})
		s.put(movedEarly)
		for range 2 { // The second receive moves the message, as at the start after a crash.
			_, err := movedEarly.Receive(t.Context(), memsqs.ReceiveInput{VisibilityTimeout: new(time.Duration(0))})
			require.NoError(t, err)
		}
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

		for minute := range minutes {
			command.add(minute, s.server)
			program.add(minute, s.exporter)
			if minute == 12 { // when the series are no longer new
				for _, q := range queues {
					s.put(q)
				}
			}
			time.Sleep(time.Minute)
		}
	})

	lasting := []string{"QueueIsBehind orders-deadline", "QueueIsBehind failing", "ReceiversFail failing"}
	fired := slices.Concat(lasting, []string{
		"NewDeadLetters orders.fifo", "NewDeadLetters mail_dlq", "NewDeadLetters sms-dead.fifo", "NewDeadLetters moved-early",
		"MessagesExpired expiring", "MessagesExpired expired-early",
	})
	t.Run("command", func(t *testing.T) { command.check(t, fired, lasting) })
	t.Run("otelmemsqs", func(t *testing.T) {
		outboxes := []string{"OutboxIsStuck not-running", "OutboxIsStuck", "OutboxHasRefusedRows small"}
		fired := slices.Concat(fired, outboxes, []string{"NewDeadLetters mail", "NewDeadLetters sms.fifo"})
		program.check(t, fired, slices.Concat(lasting, outboxes))
		for _, rule := range submatches(`alert: (\w+)`, manual(t)) {
			require.Contains(t, strings.Join(fired, " "), rule, "the rule has no test")
		}
	})
}

// A recording has the value of each series at each minute.
type recording map[string][]string

func (r recording) add(minute int, metrics http.Handler) {
	for _, line := range submatches(`(?m)^(memsqs_.*)`, scrape(metrics)) {
		i := strings.LastIndexByte(line, ' ')
		series := line[:i]
		if r[series] == nil {
			r[series] = slices.Repeat([]string{"_"}, minutes) // no sample
		}
		r[series][minute] = line[i+1:]
	}
}

// check tests which alerts fire at any time, and which still fire at the end. Each is "rule queue",
// or "rule" if it has no queue.
func (r recording) check(t *testing.T, fired, lasting []string) {
	var test strings.Builder
	test.WriteString("rule_files: [rules.yml]\ntests:\n- interval: 1m\n  input_series:\n")
	for series, values := range r {
		fmt.Fprintf(&test, "  - {series: %q, values: %q}\n", series, strings.Join(values, " "))
	}
	test.WriteString("  promql_expr_test:\n")
	for expr, alerts := range map[string][]string{`max_over_time(ALERTS{alertstate="firing"}[1h])`: fired, "ALERTS": lasting} {
		fmt.Fprintf(&test, "  - expr: count by (alertname, messaging_destination_name) (%s)\n    eval_time: %dm\n    exp_samples:\n", expr, minutes-1)
		for _, alert := range alerts {
			rule, queue, _ := strings.Cut(alert, " ")
			if queue != "" {
				queue = fmt.Sprintf(", messaging_destination_name=%q", queue)
			}
			fmt.Fprintf(&test, "    - {labels: '{alertname=%q%s}', value: 1}\n", rule, queue)
		}
	}
	rules := submatches("(?s)```yaml\n(.*?)```", manual(t))
	require.Len(t, rules, 1)

	promtool := exec.Command("promtool", "test", "rules", "test.yml")
	promtool.Dir = t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(promtool.Dir, "rules.yml"), []byte(rules[0]), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(promtool.Dir, "test.yml"), []byte(test.String()), 0o600))
	output, err := promtool.CombinedOutput()
	require.NoError(t, err, "%s", output)
}
