package durable

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// These tests run the recipes of docs/operations.md and docs/repairs.md. The functions below are
// copies of their Go code.

func openWhenFree(ctx context.Context, path string) (*Store, error) {
	for {
		store, err := Open(path, Options{BodyCache: 64 << 20})
		if !errors.Is(err, ErrInUse) || ctx.Err() != nil {
			return store, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func moveMessages(ctx context.Context, store *Store, oldName string, to memsqs.AnyQueue) error {
	old, err := store.Queue(memsqs.Config{Name: oldName, Retention: memsqs.Forever})
	if err != nil {
		return err
	}
	defer old.Close()
	for m := range memsqs.Browse(old) {
		if m.State == memsqs.InFlight { // End the backoff, because Redrive would skip the message or wait for it.
			if err := old.ChangeVisibility(ctx, m.ReceiptHandle(), 0); err != nil {
				return err
			}
		}
	}
	_, err = old.Redrive(ctx, to, 0)
	return err
}

// moveFIFOMessages is moveMessages, changed as the page says.
func moveFIFOMessages(ctx context.Context, store *Store, oldName string, to memsqs.AnyQueue) error {
	old, err := store.FIFOQueue(memsqs.Config{Name: oldName, Retention: memsqs.Forever})
	if err != nil {
		return err
	}
	defer old.Close()
	for m := range memsqs.Browse(old) {
		if m.State == memsqs.InFlight { // End the backoff, because Redrive would skip the message or wait for it.
			if err := old.ChangeVisibility(ctx, m.ReceiptHandle(), 0); err != nil {
				return err
			}
		}
	}
	_, err = old.Redrive(ctx, to, 0)
	return err
}

func backUp(ctx context.Context, store *Store, dir string) error {
	return store.Backup(ctx, filepath.Join(dir, time.Now().Format("backup-20060102-150405.db")))
}

func restoreAndOpen(ctx context.Context, backup, path string) (*Store, error) {
	if err := Restore(ctx, backup, path); err != nil {
		return nil, err
	}
	return Open(path, Options{BodyCache: 64 << 20})
}

// manual returns both pages.
func manual(t *testing.T) string {
	if _, err := os.Stat("../go.work"); err != nil {
		t.Skip("the module is outside of its repository")
	}
	operations, err := os.ReadFile("../docs/operations.md")
	require.NoError(t, err)
	repairs, err := os.ReadFile("../docs/repairs.md")
	require.NoError(t, err)
	return string(operations) + string(repairs)
}

// backupHeadings are the headings of the scripts that make a backup: with VACUUM INTO, and with a
// dump.
var backupHeadings = []string{"Backup", "Back up with a dump"}

func codeBlocks(text, language string) (blocks []string) {
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// recipe runs the nth shell block after a heading of the page.
func recipe(t *testing.T, path, heading string, n int) string {
	_, section, _ := strings.Cut(manual(t), "## "+heading+"\n")
	return shell(t, path, codeBlocks(section, "sh")[n])
}

// shell runs a script in the directory of a file.
func shell(t *testing.T, path, script string) string {
	t.Helper()
	need(t, "sqlite3")
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = filepath.Dir(path)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s: %s", script, out)
	return string(out)
}

// A load sends messages to a queue, and moves others through a second queue, until a call fails.
type load struct {
	stop func()

	mu   sync.Mutex
	sent []string
	err  error
}

func startLoad(t *testing.T, s *Store, q memsqs.AnyQueue) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	l := &load{stop: func() { cancel(); wg.Wait() }}
	t.Cleanup(l.stop)
	busy := openIn(t, s, memsqs.Config{Name: "busy"})
	for range 4 {
		wg.Go(func() {
			for {
				in := memsqs.SendInput{Body: long(fmt.Sprint(time.Now().UnixNano(), " 'é'\r\n"))}
				sent, err := q.Send(ctx, in)
				l.mu.Lock()
				if err != nil {
					l.err = err
					l.mu.Unlock()
					return
				}
				l.sent = append(l.sent, sent.MessageID+in.Body)
				l.mu.Unlock()
				busy.Send(ctx, in)
				msgs, _ := busy.Receive(ctx, memsqs.ReceiveInput{})
				for _, m := range msgs {
					busy.Delete(ctx, m.ReceiptHandle)
				}
			}
		})
	}
	l.more(t)
	return l
}

// more waits for more sends, and returns all that have succeeded.
func (l *load) more(t *testing.T) []string {
	t.Helper()
	for before := -1; ; time.Sleep(time.Millisecond) {
		l.mu.Lock()
		sent, err := slices.Clone(l.sent), l.err
		l.mu.Unlock()
		require.NoError(t, err)
		if before < 0 {
			before = len(sent)
		} else if len(sent) > before+10 {
			return sent
		}
	}
}

func requireSent(t *testing.T, q memsqs.AnyQueue, sent []string) {
	t.Helper()
	found := make(map[string]bool)
	for _, m := range q.Peek(1_000_000) {
		found[m.ID+m.Body] = true
	}
	for _, m := range sent {
		require.True(t, found[m], "%.36s is lost", m)
	}
}

func TestRecipesAreCurrent(t *testing.T) {
	page := manual(t)
	source, err := os.ReadFile("operations_test.go")
	require.NoError(t, err)
	for _, block := range codeBlocks(page, "go") {
		require.Contains(t, string(source), strings.ReplaceAll(block, "durable.", ""))
	}
	forFIFO := strings.NewReplacer("durable.", "", "moveMessages", "moveFIFOMessages", "store.Queue(", "store.FIFOQueue(")
	require.Contains(t, string(source), forFIFO.Replace(codeBlocks(page, "go")[3]))
	require.Len(t, codeBlocks(page, "sh"), 8, "a new recipe needs a test")
	mod, err := os.ReadFile("go.mod")
	require.NoError(t, err)
	for _, name := range []string{"sqlite", "libc"} {
		require.Contains(t, page, "`"+string(regexp.MustCompile(`modernc.org/`+name+` \S+`).Find(mod))+"`")
	}
}

func TestRecipeDeploy(t *testing.T) {
	path := newPath(t)
	old, q := openOrders(t, path, Options{SyncInterval: time.Second})
	l := startLoad(t, old, q)
	time.AfterFunc(10*time.Millisecond, func() { old.Close() })
	s, err := openWhenFree(t.Context(), path)
	require.NoError(t, err)
	defer s.Close()
	l.stop()
	renamed := openIn(t, s, memsqs.Config{Name: "renamed"})
	require.Equal(t, []QueueInfo{{Name: "orders", Messages: len(l.sent)}, {Name: "renamed", Open: true}}, s.Queues()[1:])

	startLoad(t, s, openIn(t, s, memsqs.Config{Name: "other"}))
	require.NoError(t, moveMessages(t.Context(), s, "orders", renamed))
	require.Len(t, renamed.Peek(1_000_000), len(l.sent))
}

func TestRecipeRenameMovesHiddenMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := newPath(t)
		_, q := openOrders(t, path, Options{})
		send(t, q, "retrying", "interrupted")
		require.NoError(t, giveBack(q, receive(t, q)[0].ReceiptHandle, time.Hour, "503"))
		require.NoError(t, errorOf(q.Send(t.Context(), memsqs.SendInput{Body: "delayed", Delay: new(15 * time.Minute)})))

		s := openStore(t, crash(t, path), Options{})
		renamed := openIn(t, s, memsqs.Config{Name: "renamed"})
		require.NoError(t, moveMessages(t.Context(), s, "orders", renamed))
		msgs := receive(t, renamed)
		require.Equal(t, []string{"retrying", "interrupted", "delayed"}, bodies(msgs))
		require.Equal(t, 1, msgs[0].ReceiveCount)
	})
}

func TestRecipeRenameDoesNotWaitForAFIFOBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := newPath(t)
		q := openIn(t, openStore(t, path, Options{}), memsqs.Config{Name: "old.fifo"})
		for _, body := range []string{"a", "b"} {
			require.NoError(t, errorOf(q.Send(t.Context(), memsqs.SendInput{Body: body, GroupID: "g", DeduplicationID: body})))
		}
		require.NoError(t, giveBack(q, receive(t, q)[0].ReceiptHandle, time.Hour, "503"))

		s := openStore(t, crash(t, path), Options{})
		renamed := openIn(t, s, memsqs.Config{Name: "new.fifo"})
		start := time.Now()
		require.NoError(t, moveFIFOMessages(t.Context(), s, "old.fifo", renamed))
		require.Zero(t, time.Since(start))
		require.Equal(t, []string{"a", "b"}, bodies(receive(t, renamed)))
	})
}

func TestRecipeRenameForgetsTheSourceOfDeadLetters(t *testing.T) {
	s, q := openOrders(t, newPath(t), Options{})
	dead := openIn(t, s, memsqs.Config{Name: "dead"})
	send(t, q, "a")
	require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receive(t, q)[0].ReceiptHandle, dead, nil))
	dead.Close()
	renamed := openIn(t, s, memsqs.Config{Name: "renamed"})
	require.NoError(t, moveMessages(t.Context(), s, "dead", renamed))
	require.Empty(t, renamed.Peek(1)[0].DeadLetterSource)
}

// countSecrets is a script that counts the lines with a secret in the files of a store.
const countSecrets = "cat queues.db* | grep -ac secret || true"

func TestRecipeVacuumErasesDeletedMessages(t *testing.T) {
	path := newPath(t)
	s, q := openOrders(t, path, Options{})
	send(t, q, "secret", long("secret"), "kept")
	for _, m := range receive(t, q)[:2] {
		require.NoError(t, q.Delete(t.Context(), m.ReceiptHandle))
	}
	require.NoError(t, s.Close())
	require.NotEqual(t, "0\n", shell(t, path, countSecrets))
	recipe(t, path, "Sensitive data", 0)
	require.Equal(t, "0\n", shell(t, path, countSecrets))
	_, q = openOrders(t, path, Options{})
	require.Equal(t, []string{"kept"}, bodies(receive(t, q)))
}

// The program ends before the store has deleted the bodies in the background.
func TestRecipeVacuumErasesAnUnfinishedPurge(t *testing.T) {
	for name, purge := range map[string]func(*Store, memsqs.AnyQueue) error{
		"purge":  func(_ *Store, q memsqs.AnyQueue) error { return q.Purge(context.Background()) },
		"remove": func(s *Store, _ memsqs.AnyQueue) error { return s.Remove("resets") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				path := newPath(t)
				s, q := openOrders(t, path, Options{noSync: true, SyncInterval: time.Second})
				send(t, q, long("kept"))
				resets := openIn(t, s, memsqs.Config{Name: "resets"})
				send(t, resets, slices.Repeat([]string{long("top secret")}, 4*stepBodies)...)
				require.NoError(t, s.flush())
				require.NoError(t, purge(s, resets))
				require.NoError(t, s.flush())

				path = crash(t, path)
				require.NotEqual(t, "0\n", shell(t, crash(t, path), "sqlite3 queues.db VACUUM; "+countSecrets))
				recipe(t, path, "Sensitive data", 0)
				require.Equal(t, "0\n", shell(t, path, countSecrets))

				// The store finishes its own work on the purge, and must not take a new body for a purged one.
				s, q = openOrders(t, path, Options{})
				send(t, q, long("new"))
				time.Sleep(time.Minute)
				require.NoError(t, s.Close())
				require.Equal(t, "0\n", shell(t, path, "sqlite3 queues.db 'SELECT count(*) FROM purged_bodies'"))
				_, q = openOrders(t, path, Options{})
				require.Equal(t, []string{long("kept"), long("new")}, bodies(receive(t, q)))
			})
		})
	}
}

func TestRecipeVacuumLeavesAFileOfFormat1Whole(t *testing.T) {
	path := filepath.Join(filepath.Dir(crash(t, "testdata/format1/killed.db")), "queues.db")
	shell(t, path, "mv killed.db queues.db; mv killed.db-wal queues.db-wal")
	_, section, _ := strings.Cut(manual(t), "## Sensitive data\n")
	require.Contains(t, shell(t, path, "("+codeBlocks(section, "sh")[0]+") || true"), "no such table")
	shell(t, path, "sqlite3 queues.db VACUUM")
	checkSample(t, "testdata/format1", "killed", path, Options{})
}

func TestRecipeLookInside(t *testing.T) {
	path := newPath(t)
	s, q := openOrders(t, path, Options{})
	l := startLoad(t, s, q)
	require.Contains(t, recipe(t, path, "Look inside", 0), "orders|visible|")
	shell(t, path, "sqlite3 -cmd '.timeout 200' queues.db ANALYZE || true")
	l.more(t)
}

func TestRecipeBackupAndRestore(t *testing.T) {
	for i, name := range []string{"vacuum", "dump", "go"} {
		t.Run(name, func(t *testing.T) {
			path := newPath(t)
			s, q := openOrders(t, path, Options{BodyCache: tinyCache})
			l := startLoad(t, s, q)
			sent := l.more(t)
			if name == "go" {
				require.NoError(t, backUp(t.Context(), s, filepath.Dir(path)))
			} else {
				recipe(t, path, backupHeadings[i], 0)
				sent = l.more(t)
				recipe(t, path, backupHeadings[i], 0)
			}
			backups, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "backup*.db*"))
			require.Len(t, backups, 1)
			require.ErrorIs(t, s.Backup(t.Context(), backups[0]), fs.ErrExist)
			require.ErrorIs(t, Restore(t.Context(), backups[0], path), ErrInUse)
			l.more(t)
			l.stop()
			require.NoError(t, s.flush())

			crashed := crash(t, path)
			restored, err := restoreAndOpen(t.Context(), backups[0], crashed)
			require.NoError(t, err)
			defer restored.Close()
			q = openIn(t, restored, memsqs.Config{Name: "orders"})
			requireSent(t, q, sent)
			require.Less(t, q.Stats().Messages, len(l.sent))
			replaced, _ := filepath.Glob(crashed + ".replaced-*/queues.db")
			_, q = openOrders(t, replaced[0], Options{})
			requireSent(t, q, l.sent)

			crashed = crash(t, path)
			require.NoError(t, os.Rename(backups[0], filepath.Join(filepath.Dir(crashed), "backup.db")))
			shell(t, crashed, "cp backup.db queues.db")
			_, err = Open(crashed, Options{})
			require.ErrorContains(t, err, "move the -wal file away")
			recipe(t, crashed, "Restore", 0)
			s, q = openOrders(t, crashed, Options{})
			requireSent(t, q, sent)
			mode, err := s.db.read("PRAGMA auto_vacuum")
			require.NoError(t, err)
			require.EqualValues(t, 2, mode[0][0], "the file can shrink")
		})
	}
}

// The file is missing if its volume is not mounted, for example.
func TestRecipeBackupWithoutAStoreKeepsTheLastBackup(t *testing.T) {
	for _, heading := range backupHeadings {
		t.Run(heading, func(t *testing.T) {
			path := newPath(t)
			s, q := openOrders(t, path, Options{})
			send(t, q, "a")
			recipe(t, path, heading, 0)
			require.NoError(t, s.Close())
			require.NoError(t, os.Remove(path))

			_, section, _ := strings.Cut(manual(t), "## "+heading+"\n")
			script := "set +e\n" + codeBlocks(section, "sh")[0] + "echo status $?"
			for range 2 { // the first run can leave an empty file behind
				require.Contains(t, shell(t, path, script), "status 1")
				require.Equal(t, "a\n", shell(t, path, "sqlite3 backup.db 'SELECT body FROM backlog'"))
			}
		})
	}
}

// restoreScript returns the shell commands for a restore. They read backup.db, and write queues.db.
func restoreScript(t *testing.T) string {
	_, section, _ := strings.Cut(manual(t), "## Restore\n")
	return codeBlocks(section, "sh")[0]
}

func TestRecipeRestoreInAShell(t *testing.T) {
	// setUp makes a backup with the message "a", and returns a crashed store that has "b" too.
	setUp := func(t *testing.T) (path, backup string) {
		path = newPath(t)
		backup = filepath.Join(t.TempDir(), "last night.db")
		s, q := openOrders(t, path, Options{})
		send(t, q, "a")
		require.NoError(t, s.Backup(t.Context(), backup))
		send(t, q, "b")
		return crash(t, path), backup
	}
	// restore runs the script as an interactive shell does, which goes on after an error.
	// The shell first runs the given commands.
	restore := func(t *testing.T, backup, path string, commands ...string) string {
		script := strings.NewReplacer(
			"backup=backup.db\n", "backup='"+backup+"'\n",
			"data=.\n", "data='"+filepath.Dir(path)+"'\n",
		).Replace(restoreScript(t))
		return shell(t, newPath(t), strings.Join(append(commands, "set +e", script, "echo status $?"), "\n"))
	}
	requireBodies := func(t *testing.T, path string, want ...string) {
		s, q := openOrders(t, path, Options{})
		require.Equal(t, want, bodies(receive(t, q)))
		require.NoError(t, s.Close())
	}

	for name, path := range map[string]string{
		"an empty volume":  newPath(t),
		"a missing folder": filepath.Join(t.TempDir(), "new volume", "queues.db"),
	} {
		t.Run(name, func(t *testing.T) {
			_, backup := setUp(t)
			require.Equal(t, "status 0\n", restore(t, backup, path))
			requireBodies(t, path, "a")
		})
	}
	t.Run("twice", func(t *testing.T) {
		path, backup := setUp(t)
		for range 2 {
			require.Equal(t, "status 0\n", restore(t, backup, path))
			requireBodies(t, path, "a")
		}
		replaced, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "replaced-*", "queues.db"))
		var counts []int
		for _, old := range replaced {
			_, q := openOrders(t, old, Options{})
			counts = append(counts, q.Stats().Messages)
		}
		require.ElementsMatch(t, []int{2, 1}, counts, "each restore keeps the files that it replaces")
	})
	t.Run("no room for the copy", func(t *testing.T) {
		onlyLinux(t)
		path, backup := setUp(t)
		files := filepath.Join(filepath.Dir(path), "*")
		before, _ := filepath.Glob(files)
		require.Contains(t, restore(t, backup, path, `trap "" XFSZ`, "ulimit -f 1"), "status 1")
		after, _ := filepath.Glob(files)
		require.Equal(t, before, after, "a partial copy would keep the volume full")
		requireBodies(t, path, "a", "b")
	})
	t.Run("a mistyped backup", func(t *testing.T) {
		path, backup := setUp(t)
		require.NotContains(t, restore(t, backup+"x", path), "status 0")
		requireBodies(t, path, "a", "b")
	})
}

func TestRestoredMessagesInFlightCountAsAfterACrash(t *testing.T) {
	open := func(path string) (s *Store, q, dead memsqs.AnyQueue) {
		s, dead = openOrders(t, path, Options{})
		return s, openIn(t, s, memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 2}), dead
	}
	s, q, _ := open(newPath(t))
	send(t, q, "last attempt")
	require.NoError(t, q.ChangeVisibility(t.Context(), receive(t, q)[0].ReceiptHandle, 0))
	send(t, q, "a", "b")
	require.Len(t, receive(t, q), 3)
	backup, path := newPath(t), newPath(t)
	require.NoError(t, s.Backup(t.Context(), backup))
	require.NoError(t, Restore(t.Context(), backup, path))

	_, q, dead := open(path)
	for range 2 {
		msgs := receive(t, q)
		require.Len(t, msgs, 1)
		require.NoError(t, q.Delete(t.Context(), msgs[0].ReceiptHandle))
	}
	require.Empty(t, receive(t, q))
	require.Equal(t, []string{"last attempt"}, bodies(receive(t, dead)))
}

// The second sqlite3 of the recipe succeeds even if the dump ends early, or is empty.
func TestRecipeDumpThatFailsKeepsTheOldBackup(t *testing.T) {
	for name, dump := range map[string]string{"empty": "true", "cut short": "sqlite3 queues.db .dump | sed '$d'"} {
		t.Run(name, func(t *testing.T) {
			path := newPath(t)
			s, q := openOrders(t, path, Options{})
			send(t, q, "a")
			require.NoError(t, s.Close())
			_, section, _ := strings.Cut(manual(t), "## Back up with a dump\n")
			script := strings.Replace(codeBlocks(section, "sh")[0], "sqlite3 queues.db .dump", dump, 1)
			out := shell(t, path, "echo old > backup.db; ("+script+") 2> /dev/null || echo failed; cat backup.*")
			require.Equal(t, "failed\nold\n", out)
		})
	}
}

// With -bail, sqlite3 3.52 and 3.53 exit after the SQL of a -cmd, and read no input.
func TestRecipesDoNotCombineBailAndCmd(t *testing.T) {
	for _, script := range codeBlocks(manual(t), "sh") {
		require.NotRegexp(t, `-bail.* -cmd|-cmd.* -bail`, script)
	}
}

func TestRecipeFullDisk(t *testing.T) {
	need(t, "sh")
	path := newPath(t)
	cmd := exec.Command("sh", "-c", `ulimit -f 400; exec "$0"`, os.Args[0])
	cmd.Env = append(os.Environ(), "KILL_ME="+path, fmt.Sprint("KILL_ME_SENDS=", manySends))
	out, _ := cmd.Output()
	require.Contains(t, string(out), ErrFailed.Error())
	l := ledger{messages: make(map[string]*entry)}
	for line := range strings.Lines(string(out)) {
		if !strings.HasPrefix(line, "error") {
			l.add(t, line)
		}
	}
	require.NotZero(t, l.sends)
	l.check(t, path)
}

func TestRecipeDamage(t *testing.T) {
	path := newPath(t)
	s, q := openOrders(t, path, Options{})
	send(t, q, "short", long("long"))
	require.NoError(t, s.Close())
	execute(t, path, "UPDATE messages SET body = upper(body); UPDATE bodies SET body = upper(body)")
	s, q = openOrders(t, path, Options{SetAsideDamaged: true})
	l := startLoad(t, s, q)
	require.Regexp(t, `(?s)\|SHORT\|.*\|LONG-`, recipe(t, path, "Damage", 0))
	require.NoError(t, s.Close())
	l.stop()
	recipe(t, path, "Damage", 2)
	s, q = openOrders(t, path, Options{})
	requireSent(t, q, l.sent)
	requireNoOrphans(t, s)
	require.Zero(t, s.Queues()[1].Damaged)
}

// Messages that can be read again return to their places. The others are set aside once more.
func TestRecipeBringBack(t *testing.T) {
	path := newPath(t)
	s, q := openOrders(t, path, Options{})
	attributes := map[string]memsqs.Attribute{"a": {DataType: "String", StringValue: long("")}}
	require.NoError(t, errorOf(q.Send(t.Context(), memsqs.SendInput{Body: long("a"), Attributes: attributes})))
	send(t, q, long("b"), "c")
	require.NoError(t, s.Close())
	execute(t, path, "UPDATE bodies SET body = upper(body)")
	s, q = openOrders(t, path, Options{BodyCache: 1})
	require.Len(t, q.Peek(3), 1)
	require.NoError(t, s.Close())
	execute(t, path, "UPDATE bodies SET body = lower(body) WHERE id = 1")
	recipe(t, path, "Damage", 1)
	recipe(t, path, "Damage", 1)
	var log logBuffer
	s, q = openOrders(t, path, Options{SetAsideDamaged: true, Logger: log.logger()})
	msgs := receive(t, q)
	require.Equal(t, []string{long("a"), "c"}, bodies(msgs))
	require.Equal(t, attributes, msgs[0].Attributes)
	require.Equal(t, []QueueInfo{{Name: "orders", Open: true, Messages: 2, Damaged: 1}}, s.Queues())
	require.Equal(t, 1, strings.Count(log.String(), "\n"))
}

// A backup from before an upgrade keeps its format, and opens whole.
func TestRecipeUpgrade(t *testing.T) {
	for _, heading := range backupHeadings {
		path := filepath.Join(filepath.Dir(crash(t, "testdata/format1/killed.db")), "queues.db")
		shell(t, path, "mv killed.db queues.db; mv killed.db-wal queues.db-wal")
		recipe(t, path, heading, 0)
		s, q := openOrders(t, path, Options{})
		startLoad(t, s, q)
		require.Equal(t, "2\n", shell(t, path, "sqlite3 queues.db 'PRAGMA user_version'"), "which older programs refuse")
		require.NoError(t, s.Close())
		recipe(t, path, "Restore", 0)
		checkSample(t, "testdata/format1", "killed", path, Options{})
	}
}
