// This file runs the first service of docs/services.md as a process.

package services_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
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
	"github.com/memsqs/memsqs/durable"
)

// A firstService is the built program of the guide, in a directory of its own.
type firstService struct {
	t   *testing.T
	dir string
}

// codeBlock returns the Go block of a page of the manual that starts with the given text.
func codeBlock(t *testing.T, page, start string) string {
	guide, err := os.ReadFile("../../../docs/" + page)
	require.NoError(t, err)
	match := regexp.MustCompile("(?s)```go\n(" + regexp.QuoteMeta(start) + ".*?)```").FindSubmatch(guide)
	require.NotNil(t, match, "%s has no block that starts with %q", page, start)
	return string(match[1])
}

// replaceEach replaces each key of changes, which the code must contain, by its value.
func replaceEach(t *testing.T, code string, changes map[string]string) string {
	for old, replacement := range changes {
		require.Contains(t, code, old)
		code = strings.ReplaceAll(code, old, replacement)
	}
	return code
}

// importsInComments returns the start of an import block, with the packages that the comments of a
// code block name.
func importsInComments(block string) string {
	imports := "import ("
	for _, comment := range regexp.MustCompile(`// (.*)`).FindAllStringSubmatch(block, -1) {
		imports += fmt.Sprintf("%q;", comment[1])
	}
	return imports
}

// Tests replace these parts of the program.
const (
	itsAddress = "localhost:8080"
	itsWork    = `log.Printf("to %s: %s", mail.To, mail.Text)`
)

// buildFirstService builds the program, with each key of changes replaced by its value.
func buildFirstService(t *testing.T, changes map[string]string) firstService {
	if testing.Short() {
		t.Skip("builds a program")
	}
	program := replaceEach(t, codeBlock(t, "services.md", "package main"), changes)
	s := firstService{t, t.TempDir()}
	source := filepath.Join(s.dir, "main.go")
	require.NoError(t, os.WriteFile(source, []byte(program), 0o666))
	out, err := exec.Command("go", "build", "-o", filepath.Join(s.dir, "mailer.exe"), source).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return s
}

func (s firstService) command() *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.dir, "mailer.exe"))
	cmd.Dir = s.dir
	return cmd
}

// fail starts the program, and returns its log when it has failed.
func (s firstService) fail() string {
	out, err := s.command().CombinedOutput()
	require.Error(s.t, err)
	return string(out)
}

// start starts a program that prints its address, and returns its URL.
func (s firstService) start() string {
	cmd := s.command()
	cmd.Stderr = s.t.Output()
	stdout, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	s.t.Cleanup(func() { cmd.Wait() }) // the end of the test's context kills it
	var address string
	_, err = fmt.Fscan(stdout, &address)
	require.NoError(s.t, err)
	return "http://" + address
}

func get(t require.TestingT, url string) string {
	answer, err := http.Get(url)
	require.NoError(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	return string(body)
}

// withQueues opens the program's queues while it is not running. It returns the log of the store.
func (s firstService) withQueues(use func(jobs, dead *memsqs.Queue)) string {
	var log strings.Builder
	store, err := durable.Open(filepath.Join(s.dir, "queues.db"), durable.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(s.t, err)
	defer store.Close()
	jobs, dead, err := openQueues(store.Queue)
	require.NoError(s.t, err)
	use(jobs, dead)
	return log.String()
}

func TestFirstServiceWithItsPortTakenUsesUpNoAttempts(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	s := buildFirstService(t, map[string]string{itsAddress: taken.Addr().String(), itsWork: "time.Sleep(time.Second)"})
	s.withQueues(func(jobs, _ *memsqs.Queue) {
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "ann@example.com"}))
	})
	for range 100 {
		require.Contains(t, s.fail(), "listen tcp")
	}
	s.withQueues(func(jobs, _ *memsqs.Queue) {
		require.Equal(t, 1, jobs.Stats().Messages)
		assert.Zero(t, jobs.Peek(1)[0].ReceiveCount)
	})
}

func TestLogOfTheFirstServiceNamesAJobThatKillsIt(t *testing.T) {
	s := buildFirstService(t, map[string]string{itsAddress: "127.0.0.1:0", itsWork: "os.Exit(3)"})
	var id string
	s.withQueues(func(jobs, _ *memsqs.Queue) {
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "ann@example.com"}))
		id = jobs.Peek(1)[0].ID
	})
	assert.Empty(t, s.fail())
	assert.Empty(t, s.fail(), "one interrupted attempt is normal")
	for _, attempt := range []string{"2", "3", "4"} {
		assert.Regexp(t, `^[^\n]* WARN .* crash, and may have caused it file=.* message=`+id+` attempt=`+attempt+`\n$`, s.fail())
	}

	sixth := s.command()
	stderr, err := sixth.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, sixth.Start())
	line, err := bufio.NewReader(stderr).ReadString('\n')
	require.NoError(t, err)
	require.NoError(t, sixth.Process.Kill())
	sixth.Wait()
	assert.Regexp(t, `becomes a dead letter .* message=`+id+` attempt=5`, line)

	log := s.withQueues(func(jobs, dead *memsqs.Queue) {
		require.NoError(t, newConsumer(jobs).Drain(t.Context()))
		assert.Equal(t, 1, dead.Stats().Messages)
	})
	assert.Empty(t, log, "later starts do not repeat the line")
}

// The test changes the program as docs/monitoring.md tells its readers to.
func TestFirstServiceWithTheLinesForMonitoring(t *testing.T) {
	dashboard := regexp.MustCompile(`.*Outboxes:.*`).ReplaceAllString(codeBlock(t, "monitoring.md", "page.Record"), "")
	provider := codeBlock(t, "monitoring.md", "exporter,")
	telemetry := codeBlock(t, "monitoring.md", "var telemetry")
	imports := importsInComments(provider) + `"github.com/memsqs/memsqs/otelmemsqs"`
	url := buildFirstService(t, map[string]string{
		"import (": imports,
		`http.Handle("POST /welcome", welcome(jobs))`:                                  provider + telemetry,
		`http.Handle("/queues/", page.Handler{Queues: []memsqs.AnyQueue{jobs, dead}})`: dashboard,

		itsAddress:               "127.0.0.1:0",
		"defer listener.Close()": "fmt.Println(listener.Addr())",
	}).start()

	answer, err := http.Post(url+"/welcome?to=nobody", "", nil)
	require.NoError(t, err)
	answer.Body.Close()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.Contains(t, get(t, url+"/queues/"), "1 dead letter")
		metrics := get(t, url+"/metrics")
		for _, name := range []string{"messaging_client_sent_messages", "memsqs_consumer_dead_lettered", "memsqs_queue_dead_lettered"} {
			assert.Regexp(t, name+`_total{.*"jobs".*} 1\n`, metrics)
		}
	}, time.Minute, 10*time.Millisecond)
}

// The lines of docs/amazon-sqs.md compile in the first service, with the lines for monitoring.
func TestFirstServiceWithAChoiceOfQueue(t *testing.T) {
	const opens = `store, err := durable.Open("queues.db", durable.Options{})`
	telemetry, _, _ := strings.Cut(codeBlock(t, "monitoring.md", "var telemetry"), "queues :=")
	s := buildFirstService(t, map[string]string{
		"import (": `import ("github.com/memsqs/memsqs/otelmemsqs"; "github.com/memsqs/memsqs/awssqs"
			"github.com/aws/aws-sdk-go-v2/config"; "github.com/aws/aws-sdk-go-v2/service/sqs"`,
		"func main() {": codeBlock(t, "amazon-sqs.md", "func chooseQueue(") + "func main() {",
		"defer store.Close()\n\tjobs, dead, err := openQueues(store.Queue)": "defer done()",
		opens: `jobs, dead, done, err := chooseQueue(ctx, "queues.db")`,

		`http.Handle("POST /welcome", welcome(jobs))`:                                  telemetry,
		`http.Handle("/queues/", page.Handler{Queues: []memsqs.AnyQueue{jobs, dead}})`: codeBlock(t, "amazon-sqs.md", "if jobs, ok"),

		itsAddress:               "127.0.0.1:0",
		"defer listener.Close()": "fmt.Println(listener.Addr())",
	})
	require.Contains(t, get(t, s.start()+"/queues/"), "jobs-dead")
}
