package memsqstest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A lastLog keeps the latest line of a test's log.
type lastLog struct {
	testing.TB
	line string
}

func (l *lastLog) Logf(format string, args ...any) { l.line = fmt.Sprintf(format, args...) }

// The test builds its own Endpoint, because one from Serve would take 25 seconds of real time.
func TestWaitThatGivesUpNamesHandlerTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &Endpoint{clock: memsqs.NewManualClock(time.Now())}
		log := &lastLog{TB: t}
		waitForSlowHandler := func() bool {
			start := time.Now()
			return e.wait(log, time.Hour, func() bool { return time.Since(start) > time.Minute })
		}
		require.False(t, waitForSlowHandler())
		require.Regexp(t, "^no message has changed for 25s .* raise ServeOptions.HandlerTime$", log.line)
		e.handlerTime.Store(int64(time.Minute))
		require.True(t, waitForSlowHandler())
	})
}
