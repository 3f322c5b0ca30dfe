package telemetry

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func needPromtool(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		require.NotEqual(t, "1", os.Getenv("MEMSQS_CI"), "promtool is missing; .ci/alerts installs it")
		t.Skip("promtool is missing")
	}
}

const example = "../../../examples/production/"

func alertingRules(t *testing.T) string {
	text, err := os.ReadFile(example + "alerts.yml")
	require.NoError(t, err)
	return string(text)
}

// A recording has one scrape for each minute, and the alerts that a test expects of those scrapes.
type recording struct {
	minutes  int
	samples  map[string][]string // the value of each series at each minute
	expected strings.Builder     // in the format of promtool
}

func newRecording() *recording { return &recording{samples: make(map[string][]string)} }

// add records the next scrape, which is empty if it has failed. Like Prometheus, add marks the series
// that the scrape lacks as stale.
func (r *recording) add(metrics string) {
	for series, values := range r.samples {
		r.samples[series] = append(values, "stale")
	}
	up := `up{job="mailer"} 1`
	if metrics == "" {
		up = `up{job="mailer"} 0`
	}
	for _, line := range append(submatches(`(?m)^((?:memsqs_|mailer_|messaging_client_sent_).*)`, metrics), up) {
		i := strings.LastIndexByte(line, ' ')
		series := line[:i]
		if r.samples[series] == nil {
			r.samples[series] = slices.Repeat([]string{"_"}, r.minutes+1) // no sample
		}
		r.samples[series][r.minutes] = line[i+1:]
	}
	r.minutes++
}

// firedInTheLast returns a query for the alerts that have fired at any of the latest scrapes. The
// range starts between two scrapes, because only Prometheus 2 includes a sample at its start.
func firedInTheLast(minutes int) string {
	return fmt.Sprintf(`max_over_time(ALERTS{alertstate="firing"}[%ds])`, 60*minutes-30)
}

// expect notes that a query must return exactly the given alerts at the latest scrape. Each is
// "rule queue", or "rule" if it has no queue.
func (r *recording) expect(query string, alerts ...string) {
	fmt.Fprintf(&r.expected, "  - expr: count by (alertname, messaging_destination_name) (%s)\n", query)
	fmt.Fprintf(&r.expected, "    eval_time: %dm\n    exp_samples:\n", r.minutes-1)
	for _, alert := range alerts {
		rule, queue, _ := strings.Cut(alert, " ")
		if queue != "" {
			queue = fmt.Sprintf(", messaging_destination_name=%q", queue)
		}
		fmt.Fprintf(&r.expected, "    - {labels: '{alertname=%q%s}', value: 1}\n", rule, queue)
	}
}

// check lets promtool evaluate the alerting rules, and compare their alerts with the expected ones.
func (r *recording) check(t *testing.T) {
	var test strings.Builder
	test.WriteString("rule_files: [rules.yml]\ntests:\n- interval: 1m\n  input_series:\n")
	for series, values := range r.samples {
		fmt.Fprintf(&test, "  - {series: %q, values: %q}\n", series, strings.Join(values, " "))
	}
	test.WriteString("  promql_expr_test:\n" + r.expected.String())

	promtool := exec.Command("promtool", "test", "rules", "test.yml")
	promtool.Dir = t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(promtool.Dir, "rules.yml"), []byte(alertingRules(t)), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(promtool.Dir, "test.yml"), []byte(test.String()), 0o600))
	output, err := promtool.CombinedOutput()
	require.NoError(t, err, "%s", output)
}
