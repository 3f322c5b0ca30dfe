package checker

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestProbeDependsOnlyOnBacklogs(t *testing.T) {
	for _, tt := range []struct {
		name         string
		onlyBacklogs bool
		messages     int
		probes       bool
	}{
		{"one batch", false, 10, true},
		{"one batch after a backlog", true, 10, false},
		{"a backlog after a backlog", true, 11, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := &watchdog{findings: &findings{scenario: backlog}, onlyBacklogs: tt.onlyBacklogs}
			canSleep := make(chan bool, 1)
			w.runInBubble(t, time.Hour, func() {
				var mu sync.Mutex
				mu.Lock()
				defer mu.Unlock()
				go func() {
					mu.Lock()
					defer mu.Unlock()
				}()
				canSleep <- w.canSleep(tt.messages)
			})
			require.Equal(t, tt.probes, !<-canSleep)
			require.Equal(t, tt.messages > 10, w.probedBacklog.Load())
		})
	}
}
