package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func TestRecipientIsLoggedInQuotes(t *testing.T) {
	log := captureLog(t)
	require.NoError(t, sendMail(t.Context(), memsqs.Message{}, Mail{To: "you@example.com\nforged"}))
	require.Contains(t, log.String(), `to "you@example.com\nforged"`)
}

func TestBadAddressBecomesADeadLetter(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, dead, err := openQueues(memsqs.NewQueue)
		require.NoError(t, err)
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "nobody"}))
		require.NoError(t, newConsumer(jobs).Drain(t.Context()))
		require.Equal(t, 1, dead.Stats().Messages)
		require.EqualValues(t, 1, jobs.Stats().Received)
	})
}

func TestJobsNeverExpire(t *testing.T) {
	jobs, dead, err := openQueues(memsqs.NewQueue)
	require.NoError(t, err)
	require.Equal(t, memsqs.Forever, jobs.Config().Retention)
	require.Equal(t, memsqs.Forever, dead.Config().Retention)
}
