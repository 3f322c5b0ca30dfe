package watch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestTableKeepsTheOrderIfTheClocksDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, err := memsqs.NewQueue(memsqs.Config{})
		require.NoError(t, err)
		l, err := attachLog(q, nil)
		require.NoError(t, err)
		sent := memsqs.Change{Event: memsqs.EventSent}
		sent.Time = time.Now().Add(time.Millisecond)
		require.NoError(t, l.Write(&sent))
		l.Note("after the send")
		require.Regexp(t, `sent.*\n.*after the send`, l.String())
	})
}
