// This file changes a copy of examples/production as its README and docs/amazon-sqs.md tell their
// readers to, and runs that copy.

package services_test

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// buildExtendedExample builds the example with the FIFO queue of its README, to which POST /welcome
// sends its jobs, and with the choice of Amazon SQS. It returns the path of the program.
func buildExtendedExample(t *testing.T) string {
	if testing.Short() {
		t.Skip("builds a program")
	}
	const readme = "../examples/production/README.md"
	choice := codeBlock(t, "amazon-sqs.md", "func chooseQueues")
	changes := map[string]map[string]string{
		"jobs.go":  {"withDefaults(queueList{": "withDefaults(queueList{" + codeBlock(t, readme, "{")},
		"main.go":  {`sender("jobs")`: `sender("mails.fifo")`, "openFile(": "chooseQueues("},
		"store.go": {"import (": importsInComments(choice), "// openFile opens": choice + "//"},
		"welcome.go": {
			"jobs pubsub.Sender":                    "sender pubsub.Sender",
			"mailJob.Send(r.Context(), jobs, mail)": strings.TrimSpace(codeBlock(t, readme, "mailJob.Send")),
		},
	}
	dir := t.TempDir()
	program := filepath.Join(dir, "mailer.exe")
	args := []string{"build", "-o", program}
	sources, err := filepath.Glob("../../../examples/production/*.go")
	require.NoError(t, err)
	for _, source := range sources {
		name := filepath.Base(source)
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		code, err := os.ReadFile(source)
		require.NoError(t, err)
		copied := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(copied, []byte(replaceEach(t, string(code), changes[name])), 0o666))
		args = append(args, copied)
	}
	out, err := exec.Command("go", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

// startExample starts the program, and returns the URLs of its two servers.
func startExample(t *testing.T, program, data string) (public, admin string) {
	cmd := exec.CommandContext(t.Context(), program, "-addr", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-data", data)
	cmd.Dir = t.TempDir()
	stderr, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() }) // the end of the test's context kills it

	hints := regexp.MustCompile(`(?s)(http://\S+)/welcome.*(http://\S+)/readyz`)
	var log strings.Builder
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		fmt.Fprintln(&log, lines.Text())
		if urls := hints.FindStringSubmatch(log.String()); urls != nil {
			return urls[1], urls[2]
		}
	}
	require.FailNow(t, "the program has ended", log.String())
	return "", ""
}

func TestExampleWithAFIFOQueueRunsOnAFileAndOnSQS(t *testing.T) {
	program := buildExtendedExample(t)
	endpoint := memsqstest.Serve(t, memsqstest.ServeOptions{}) // sets the environment for the SDK
	jobs := endpoint.NewQueue(memsqs.Config{Name: "jobs"})
	// Without a job in each queue, readiness would wait for the end of a long poll.
	require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "ann@example.com"}))
	dead := endpoint.NewQueue(memsqs.Config{Name: "mails-dead.fifo"})
	endpoint.NewQueue(memsqs.Config{Name: "mails.fifo", DeadLetterQueue: dead, MaxReceiveCount: 10})

	for name, data := range map[string]string{
		"file": "data",
		"SQS":  strings.TrimSuffix(endpoint.QueueURL("jobs"), "/jobs"),
	} {
		t.Run(name, func(t *testing.T) {
			public, admin := startExample(t, program, data)
			answer, err := http.Post(public+"/welcome?to=nobody", "", nil)
			require.NoError(t, err)
			answer.Body.Close()
			require.Equal(t, http.StatusOK, answer.StatusCode)
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				assert.Equal(t, "ok\n", get(t, admin+"/readyz"))
				assert.Equal(t, "ok\n", get(t, admin+"/livez"))
				metrics := get(t, admin+"/metrics")
				for _, name := range []string{"messaging_client_sent_messages", "memsqs_consumer_dead_lettered"} {
					assert.Regexp(t, name+`_total{.*"mails.fifo".*} 1\n`, metrics)
				}
			}, time.Minute, 10*time.Millisecond)
		})
	}
	require.Equal(t, 1, dead.Stats().Messages)
}
