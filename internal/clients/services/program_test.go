// This file runs the first service of docs/services.md as a process.

package services_test

import (
	"bufio"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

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

// buildFirstService builds the program with another address, and with a statement in place of
// sending the mail.
func buildFirstService(t *testing.T, address, send string) firstService {
	if testing.Short() {
		t.Skip("builds a program")
	}
	guide, err := os.ReadFile("../../../docs/services.md")
	require.NoError(t, err)
	program := string(regexp.MustCompile("(?s)```go\n(package main\n.*?)```").FindSubmatch(guide)[1])
	for old, replacement := range map[string]string{
		"localhost:8080": address,
		`log.Printf("to %s: %s", mail.To, mail.Text)`: send,
	} {
		require.Contains(t, program, old)
		program = strings.ReplaceAll(program, old, replacement)
	}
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
	s := buildFirstService(t, taken.Addr().String(), "time.Sleep(time.Second)")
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
	s := buildFirstService(t, "127.0.0.1:0", "os.Exit(3)")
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
