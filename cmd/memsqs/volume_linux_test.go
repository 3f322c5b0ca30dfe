package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The program fills a volume, refuses sends, is killed, starts, hands out each acknowledged message,
// and accepts sends again. In CI, the program is installed. Otherwise, it is this test's executable.
func TestFullVolume(t *testing.T) {
	const again = "-test.run=^TestFullVolume$"
	ci, dir := os.Getenv("MEMSQS_CI") != "", os.Getenv("TEST_VOLUME")
	args := []string{"-addr", "127.0.0.1:0", "-queue", "q", "-data", filepath.Join(dir, "queues.db")}
	if os.Getenv("TEST_IS_PROGRAM") != "" {
		os.Exit(run(t.Context(), args, os.Stdout, os.Stderr))
	}
	if dir == "" {
		t.Setenv("TEST_VOLUME", t.TempDir())
		const mount = `mount -t tmpfs -o size=8m tmpfs "$TEST_VOLUME"; exec "$@"`
		if out, err := exec.Command("unshare", "-rm", "sh", "-ec", mount, "sh", "true").CombinedOutput(); err != nil && !ci {
			t.Skipf("cannot mount a volume: %v %s", err, out)
		}
		if t.Setenv("GOBIN", t.TempDir()); ci {
			out, err := exec.Command("go", "install", ".").CombinedOutput()
			require.NoError(t, err, "%s", out)
		}
		out, err := exec.Command("unshare", "-rm", "sh", "-ec", mount, "sh", os.Args[0], again).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}

	t.Setenv("TEST_IS_PROGRAM", "1")
	var c command
	launch := func() (kill func()) {
		cmd := exec.Command(os.Args[0], again)
		if ci {
			cmd = exec.Command(filepath.Join(os.Getenv("GOBIN"), "memsqs"), args...)
		}
		cmd.Stderr, c = os.Stderr, command{}
		stdout, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		c.read(t, stdout)
		return func() { cmd.Process.Kill(); cmd.Wait() }
	}
	call := func(operation, name, value string) (int, string) {
		return c.call(t, operation, fmt.Sprintf(`{"QueueUrl": "%s/000000000000/q", %q: %s}`, c.endpoint, name, value))
	}
	body := func(n int) string { return fmt.Sprint(n, strings.Repeat("x", 50_000)) }
	fill := func() (sent int) {
		for ; ; sent++ {
			if status, reply := call("SendMessage", "MessageBody", `"`+body(sent)+`"`); status != http.StatusOK {
				require.Contains(t, reply, "The queue is full: the disk has no room")
				require.Greater(t, sent, 100)
				return sent
			}
		}
	}
	kill := launch()
	defer kill()
	sent := fill()
	kill()
	defer launch()()
	for n := range sent {
		var got struct {
			Messages []struct{ Body, ReceiptHandle string }
		}
		_, reply := call("ReceiveMessage", "MaxNumberOfMessages", "1")
		require.NoError(t, json.Unmarshal([]byte(reply), &got))
		require.Len(t, got.Messages, 1, reply)
		require.True(t, got.Messages[0].Body == body(n), "message %d", n)
		status, reply := call("DeleteMessage", "ReceiptHandle", `"`+got.Messages[0].ReceiptHandle+`"`)
		require.Equal(t, http.StatusOK, status, reply)
	}
	fill()
}
