package databases

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func TestBesideReleaseA900f03(t *testing.T) {
	needsCI(t)
	dir := t.TempDir()
	output(t, exec.Command("sh", "-ec", `git -C ../.. archive a900f03 | tar -x -C "$0"
		cp -R testdata/release "$0/internal/databases"
		cd "$0"
		export GOWORK="$0/go.work"
		go build ./internal/databases/release
		go test -c -vet=off ./internal/databases`, dir))

	t.Run("kills", func(t *testing.T) { killOnBoth(t, 12, filepath.Join(dir, "databases.test"), must(os.Executable())) })
	onBoth(t, func(e env) {
		old := func(command string, messages ...memsqs.Message) []byte { // each call is a restart
			cmd := exec.Command(filepath.Join(dir, "release"), e.driver, e.source, command)
			cmd.Stdin = bytes.NewReader(must(json.Marshal(messages)))
			return output(e.T, cmd)
		}
		old("relay") // creates the tables
		opts := outbox.Options{Queues: queues{"q": newQueue()}, ManualMigration: true}
		box := e.boxWith(opts)
		e.send(box, e.db, "for old", "for new")
		require.NoError(e, box.Repeat(ctx, "s", "q", message("series"), func(t time.Time) time.Time { return t.Add(time.Millisecond) }))
		e.send(e.boxWith(outbox.Options{Queues: opts.Queues, Namespace: "other"}), e.db, "of another service")
		var messages []memsqs.Message
		require.NoError(e, json.Unmarshal(old("relay"), &messages))
		require.Len(e, messages, 2)
		require.Equal(e, 1, must(box.Stats(ctx))["series:s"].Waiting)

		require.Equal(e, "for old\n", string(old("once", messages[0])))
		q := must(memsqs.NewQueue(memsqs.Config{Name: "q"}))
		for _, m := range messages {
			must(q.Send(ctx, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes}))
		}
		var effects []string
		consumer := pubsub.Consumer{Queue: q, Concurrency: 1, Handler: box.Once("once", func(_ context.Context, _ *sql.Tx, m memsqs.Message) error {
			effects = append(effects, m.Body)
			return nil
		})}
		require.NoError(e, consumer.Drain(ctx))
		require.Equal(e, []string{"for new"}, effects)
		require.Empty(e, old("once", messages...))
	})
}
