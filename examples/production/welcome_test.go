package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func TestEachJobHasItsOwnID(t *testing.T) {
	jobs := memsqstest.NewQueue(t, memsqs.Config{})
	for range 2 {
		require.Equal(t, http.StatusOK, call(welcome(jobs), "POST", "/welcome?to=you@example.com").Code)
	}
	mails := memsqstest.Jobs(t, jobs, mailJob)
	require.Len(t, mails, 2)
	require.Equal(t, "you@example.com", mails[0].To)
	require.NotEqual(t, mails[0].ID, mails[1].ID)
}

func TestOnlyTheLogGetsTheCauseOfARefusedSend(t *testing.T) {
	log := captureLog(t)
	jobs := memsqstest.NewQueue(t, memsqs.Config{})
	jobs.Fail(-1, "SendMessage", &memsqs.Error{Code: memsqs.ErrQueueFull, Detail: "no room in /srv/mailer"})
	answer := call(welcome(jobs), "POST", "/welcome?to=you@example.com")
	require.Equal(t, http.StatusServiceUnavailable, answer.Code)
	require.NotContains(t, answer.Body.String(), "/srv/mailer")
	require.Regexp(t, `"you@example.com": .*no room in /srv/mailer`, log.String())
}
