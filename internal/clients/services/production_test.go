// This file changes a copy of examples/production as its README and the guides tell their readers
// to, and runs that copy.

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

// exampleReadme is the example's README, as a page for codeBlock.
const exampleReadme = "../examples/production/README.md"

// Tests add their entries, handlers and routes after these parts of jobs.go.
const (
	itsList     = "withDefaults(queueList{"
	itsHandlers = "func setHandlers(queues queueList) {"
	itsRoutes   = `queues.handle("jobs", pubsub.ByKind(`
)

// buildExtendedExample builds the example with the FIFO queue of its README, to which POST /welcome
// sends its jobs, and with the choice of Amazon SQS.
func buildExtendedExample(t *testing.T) string {
	choice := codeBlock(t, "amazon-sqs.md", "func chooseQueues")
	return buildExample(t, map[string]map[string]string{
		"jobs.go": {
			itsList:     itsList + codeBlock(t, exampleReadme, `{name: "mails.fifo"`),
			itsHandlers: itsHandlers + codeBlock(t, exampleReadme, "queues.handle"),
		},
		"main.go":  {`sender("jobs")`: `sender("mails.fifo")`, "openFile(": "chooseQueues("},
		"store.go": {"import (": importsInComments(choice), "// openFile opens": choice + "//"},
		"welcome.go": {
			"jobs pubsub.Sender":                    "sender pubsub.Sender",
			"mailJob.Send(r.Context(), jobs, mail)": strings.TrimSpace(codeBlock(t, exampleReadme, "mailJob.Send")),
		},
	})
}

// buildExampleWithRecipes builds the example with the job, the outbox and the rate-limited queue of
// its README, and with four recipes. testdata/recipes.go has the code that readers write themselves.
func buildExampleWithRecipes(t *testing.T) string {
	declarations := codeBlock(t, exampleReadme, "type Order") +
		codeBlock(t, "recipes.md", "type Export") +
		codeBlock(t, "recipes.md", "func waitWhenThrottled") +
		codeBlock(t, "recipes.md", "func newBatchConsumer") +
		codeBlock(t, "outbox.md", "const bonusJob")
	const events = `{name: "events", consumer: pubsub.Consumer{Concurrency: 200, Backoff: pubsub.Exponential(time.Minute, time.Hour)}},`
	setUp := codeBlock(t, "outbox.md", "db, err") +
		codeBlock(t, "outbox.md", "box, err") +
		codeBlock(t, exampleReadme, "   var telemetry")
	setUp = replaceEach(t, setUp, map[string]string{
		`"app.db?`:     `cfg.data+"/app.db?`,
		`"jobs": jobs`: `"bonuses": queues.sender("bonuses")`,
	})
	return buildExample(t, map[string]map[string]string{
		"jobs.go": {
			"import (":        `import ("database/sql"; "errors"; "slices"; "github.com/memsqs/memsqs/outbox"`,
			"// mailJob ties": declarations + "//",

			itsList:   itsList + events + `{name: "exports"}, {name: "bonuses"},` + codeBlock(t, exampleReadme, `{name: "newsletter"`),
			itsRoutes: itsRoutes + codeBlock(t, exampleReadme, "shipRoute"),
			itsHandlers: `func setHandlers(queues queueList, box *outbox.Box) {
				queues.handle("exports", pubsub.ByKind(exportRoute(queues.sender("exports"), download)))
				queues.handle("bonuses", pubsub.ByKind(bonusRoute(box)))
				queues.handle("events", newBatchConsumer(nil, insertEvents).Handler)
				newsletter := queues.handle("newsletter", pubsub.ByKind(mailJob.Route(sendThrottled)))
				waitWhenThrottled(newsletter, isThrottled)`,
		},
		"main.go": {
			"import (": `import ("database/sql"; "sync"; _ "modernc.org/sqlite"; "github.com/memsqs/memsqs/outbox"
				"github.com/memsqs/memsqs/otelmemsqs"; "github.com/memsqs/memsqs/pubsub"`,
			"setHandlers(queues)": setUp + "setHandlers(queues, box)",
			"adminMux :=":         "addRoutes(publicMux, queues, db, box); adminMux :=",
		},
	}, "testdata/recipes.go")
}

// buildExample builds the example with changes to its files, and with further source files. It
// returns the path of the program.
func buildExample(t *testing.T, changes map[string]map[string]string, further ...string) string {
	if testing.Short() {
		t.Skip("builds a program")
	}
	dir := t.TempDir()
	program := filepath.Join(dir, "mailer.exe")
	args := []string{"build", "-o", program}
	sources, err := filepath.Glob("../../../examples/production/*.go")
	require.NoError(t, err)
	for _, source := range append(sources, further...) {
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

func TestRecipesRunInTheExampleAndKeepItsMetrics(t *testing.T) {
	public, admin := startExample(t, buildExampleWithRecipes(t), "data")
	require.Empty(t, get(t, public+"/send"))
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		metrics := get(t, admin+"/metrics")
		for queue, jobs := range map[string]int{
			"jobs":       2, // the order and its mail
			"exports":    1,
			"newsletter": 1,
			"events":     3,
			"bonuses":    3, // one through the outbox, and one with its duplicate
		} {
			for _, name := range []string{"messaging_process_duration_seconds_count", "memsqs_queue_deleted_total"} {
				assert.Regexp(t, fmt.Sprintf(`%s{.*"%s".*} %d\n`, name, queue, jobs), metrics)
			}
		}
		assert.NotContains(t, metrics, "error_type", "neither a snooze nor a refused call is a failure")
		assert.Regexp(t, `memsqs_queue_messages{.*"delayed".*"exports".*} 1\n`, metrics)
		assert.Regexp(t, `messaging_client_sent_messages_total{.*"exports".*} 2\n`, metrics)
		assert.Regexp(t, `memsqs_outbox_up{.*"mailer".*} 1\n`, metrics)
	}, time.Minute, 10*time.Millisecond)
	require.Equal(t, "2", get(t, public+"/calls"))
	require.Equal(t, "2", get(t, public+"/points"))
	require.Equal(t, "3", get(t, public+"/rows"))
}
