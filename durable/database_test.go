package durable

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// Another program gets in between two transactions. Only a change to the store's tables stops it.
func TestOtherWriter(t *testing.T) {
	for statement, stops := range map[string]bool{
		"ANALYZE": false, "VACUUM": false, "REINDEX": false, "CREATE TABLE notes AS SELECT * FROM backlog": false,
		"CREATE INDEX by_id ON messages (id)": false,

		"DELETE FROM messages": true, "UPDATE queues SET name = 'x'": true, "DROP TABLE removed": true,
	} {
		path := newPath(t)
		s, q := openOrders(t, path, Options{noSync: true, BodyCache: 1})
		send(t, q, long("a"))
		require.NoError(t, s.db.exec("COMMIT"))
		s.db.begun = time.Time{}
		execute(t, path, statement)
		if _, err := q.Send(t.Context(), memsqs.SendInput{Body: "b"}); stops {
			require.ErrorContains(t, err, "another program", statement)
		} else {
			require.Equal(t, []string{long("a"), "b"}, bodies(receive(t, q)), statement)
		}
	}
}

// lockFile takes the write lock of an idle store, as another program could. The store's writes then
// hang until unlock is called.
func lockFile(t *testing.T, s *Store) (unlock func()) {
	require.NoError(t, s.db.exec("COMMIT"))
	s.db.begun = time.Time{}
	other, err := connect(s.path, "rw")
	require.NoError(t, err)
	t.Cleanup(func() { other.close() })
	require.NoError(t, other.exec("BEGIN IMMEDIATE"))
	return func() { require.NoError(t, other.exec("COMMIT")) }
}

// While a write hangs, here behind another program, calls obey their contexts. The store goes on afterwards.
func TestContextEndsHungWrite(t *testing.T) {
	path := newPath(t)
	s, q := openOrders(t, path, Options{})
	unlock := lockFile(t, s)
	for _, body := range []string{"writes", "writes next", "waits"} {
		ctx, cancel := context.WithCancel(t.Context())
		before := q.Stats().Sent
		go func() {
			for q.Stats().Sent == before {
				time.Sleep(time.Millisecond)
			}
			cancel()
		}()
		_, err := q.Send(ctx, memsqs.SendInput{Body: body})
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorContains(t, err, "outcome is unknown")
	}
	unlock()
	require.NoError(t, s.Sync(t.Context()))
	_, q = openOrders(t, crash(t, path), Options{})
	require.Equal(t, 3, q.Stats().Messages)
}
