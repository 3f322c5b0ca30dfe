package durable

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The test records all writes and syncs of a process that uses queues. Then it makes the files that a loss of power could
// have left at many moments, and checks them as TestKill does. Only what was synced is certain to be in these files: of the
// later writes, any can be missing.
//
// It needs strace. Without it, a killed process would prove nothing: the operating system still has its writes.
func TestPowerLoss(t *testing.T) {
	need(t, "strace")
	dir := tempDir(t)
	log := filepath.Join(dir, "strace")
	out, err := strace(filepath.Join(dir, "queues.db"), 150, "-xx", "-s", "1000000", "-o", log, "-e", "trace=open,openat,write,pwrite64,ftruncate,fsync,fdatasync,unlink,unlinkat,exit_group")
	require.NoError(t, err, out)
	require.Contains(t, out, "\nsent ")
	calls := systemCalls(t, log)

	random := rand.New(rand.NewPCG(1, 2))
	for range trials(10, 50) {
		disk := newDisk()
		l := ledger{messages: make(map[string]*entry)}
		for _, c := range calls[:random.IntN(len(calls))] {
			if c.name == "write" && c.file == "1" {
				for line := range strings.Lines(c.data) {
					l.add(t, line)
				}
				continue
			}
			disk.do(c)
		}
		l.check(t, disk.lose(t, random))
	}
}

// manySends ends a process that should have failed much earlier.
const manySends = 10_000

// strace runs the process of TestKill until it fails, or until the given number of sends have
// succeeded. It returns what the process has printed.
func strace(path string, sends int, args ...string) (string, error) {
	cmd := exec.Command("strace", append(append([]string{"-f", "--seccomp-bpf"}, args...), os.Args[0])...)
	cmd.Env = append(os.Environ(), "KILL_ME="+path, fmt.Sprint("KILL_ME_SENDS=", sends))
	out, err := cmd.Output()
	return string(out), err
}

// If one write or sync fails, the store stops, although later ones would succeed. Everything that was acknowledged is in the
// file.
func TestFailingDisk(t *testing.T) {
	need(t, "strace")
	for _, fault := range []string{"fdatasync:error=EIO", "pwrite64:error=ENOSPC", "pwrite64:error=EIO"} {
		for _, when := range []int{20, 2, 5, 10}[:trials(1, 4)] {
			path := newPath(t)
			out, err := strace(path, manySends, "-o", os.DevNull, "-e", "trace=pwrite64,fdatasync", "-e", fmt.Sprintf("inject=%s:when=%d", fault, when))
			require.Error(t, err, "%s, call %d", fault, when)
			require.Contains(t, out, "error durable: "+path, "%s, call %d", fault, when)
			l := ledger{messages: make(map[string]*entry)}
			for line := range strings.Lines(out) {
				if !strings.HasPrefix(line, "error") {
					l.add(t, line)
				}
			}
			l.check(t, path)
		}
	}
}

// A systemCall is a line of strace.
type systemCall struct {
	name   string
	file   string // the descriptor or the path
	data   string
	number int64 // the offset, the length or the result
}

// systemCalls returns the calls that have succeeded, in the order in which they ended. But an answer counts from its
// beginning.
func systemCalls(t *testing.T, log string) (calls []systemCall) {
	text, err := os.ReadFile(log)
	require.NoError(t, err)
	begun := make(map[string]string) // by thread
	for line := range strings.Lines(string(text)) {
		thread, call, _ := strings.Cut(strings.TrimSpace(line), " ")
		call = strings.TrimSpace(call)
		// The exit kills the other threads. For a call that one of them has begun, strace can then print
		// a number from another thread's call as the result.
		if strings.HasPrefix(call, "exit_group(") {
			break
		}
		if begin, ok := strings.CutSuffix(call, " <unfinished ...>"); ok {
			if !strings.HasPrefix(begin, "write(1,") {
				begun[thread] = begin
				continue
			}
			call = begin + ") = 0"
		} else if _, end, ok := strings.Cut(call, " resumed>"); ok {
			call = begun[thread] + end
			delete(begun, thread)
		}
		end := max(0, strings.LastIndex(call, ")"))
		result, err := strconv.ParseInt(strings.Trim(call[end:], ") ="), 10, 64)
		name, list, _ := strings.Cut(call[:end], "(")
		if err != nil || name == "" {
			continue // a signal, the end of an answer, or an error
		}
		c := systemCall{name: name}
		args := strings.Split(list, ", ")
		if args[0] == "AT_FDCWD" {
			args = args[1:]
		}
		c.file = args[0]
		switch c.name {
		case "open", "openat":
			c.name, c.number = "open", result
			if strings.Contains(args[1], "O_CREAT") {
				c.data = "create"
			}
		case "write", "pwrite64":
			c.data, err = strconv.Unquote(args[1])
			require.NoError(t, err)
			if c.name == "pwrite64" {
				require.EqualValues(t, len(c.data), result)
				c.number, _ = strconv.ParseInt(args[3], 10, 64)
			}
		case "ftruncate":
			c.number, _ = strconv.ParseInt(args[1], 10, 64)
		}
		if strings.HasPrefix(c.file, `"`) {
			c.file, err = strconv.Unquote(c.file)
			require.NoError(t, err)
		}
		calls = append(calls, c)
	}
	return calls
}

func TestTraceEndsAtTheExit(t *testing.T) {
	log := filepath.Join(t.TempDir(), "strace")
	require.NoError(t, os.WriteFile(log, []byte(`8 pwrite64(10, "a", 1, 32) = 1
8 pwrite64(10, "b", 1, 33 <unfinished ...>
7 exit_group(0 <unfinished ...>
8 <... pwrite64 resumed>) = 231
`), 0o600))
	require.Equal(t, []systemCall{{name: "pwrite64", file: "10", data: "a", number: 32}}, systemCalls(t, log))
}

// A disk knows what is certain to be in the files of a directory, and what is not.
type disk struct {
	open  map[string]string // paths by descriptor
	files map[string]*file  // by path
}

type file struct {
	synced  []byte
	pending []systemCall
	exists  bool // for certain
}

func newDisk() *disk { return &disk{make(map[string]string), make(map[string]*file)} }

func (d *disk) do(c systemCall) {
	path := d.open[c.file]
	f := d.files[path]
	switch c.name {
	case "open":
		d.open[strconv.FormatInt(c.number, 10)] = c.file
		if c.data == "create" && d.files[c.file] == nil {
			d.files[c.file] = new(file)
		}
	case "pwrite64", "ftruncate":
		f.pending = append(f.pending, c)
	case "fsync", "fdatasync":
		if f == nil { // a directory
			for name, f := range d.files {
				f.exists = f.exists || filepath.Dir(name) == path
			}
			return
		}
		for _, c := range f.pending {
			f.synced = c.apply(f.synced)
		}
		f.pending = nil
	case "unlink", "unlinkat":
		delete(d.files, c.file)
	}
}

// apply changes the content of a file.
func (c systemCall) apply(content []byte) []byte {
	end := int(c.number) + len(c.data)
	if c.name == "ftruncate" {
		content = content[:min(end, len(content))]
	}
	if end > len(content) {
		content = append(content, make([]byte, end-len(content))...)
	}
	copy(content[c.number:], c.data)
	return content
}

// lose returns the path of a database that a loss of power could have left.
func (d *disk) lose(t *testing.T, random *rand.Rand) string {
	dir := t.TempDir()
	for path, f := range d.files {
		name := filepath.Base(path)
		if strings.HasSuffix(name, ".lock") || strings.HasSuffix(name, "-shm") || !f.exists && random.IntN(2) == 0 {
			continue
		}
		content := f.synced
		if random.IntN(3) > 0 { // else none of the pending writes
			content = append([]byte(nil), content...)
			for _, c := range f.pending {
				if random.IntN(2) == 0 {
					content = c.apply(content)
				}
			}
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	return filepath.Join(dir, "queues.db")
}
