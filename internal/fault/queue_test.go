package fault_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func TestFailedEntryDoesNotMakeABatchValid(t *testing.T) {
	valid := memsqs.SendInput{Body: "a", GroupID: "g"}
	for want, in := range map[error][]memsqs.SendInput{
		memsqs.ErrBatchTooMany:          slices.Repeat([]memsqs.SendInput{valid}, 11),
		memsqs.ErrBatchTooLong:          {{Body: strings.Repeat("x", 1<<20), GroupID: "g"}, valid},
		memsqs.ErrInvalidParameterValue: {{Body: "no group"}, valid},
	} {
		q := memsqstest.NewFIFOQueue(t, memsqs.Config{ContentBasedDeduplication: true})
		q.Fail(1, "SendMessage", memsqstest.Code("InternalError"))
		_, err := q.SendBatch(t.Context(), in)
		require.ErrorIs(t, err, want)
		require.Zero(t, q.Stats().Messages)
	}
}
