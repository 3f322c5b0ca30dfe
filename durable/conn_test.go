package durable

import (
	"math"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Values pass through the memory of SQLite unchanged, and outlive their connection.
func TestConnCopiesValues(t *testing.T) {
	path := newPath(t)
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	c, err := connect(path, "rw")
	require.NoError(t, err)
	want := columns{"", "a\x00\xffb", nil, strings.Repeat("x", 1<<20), int64(math.MinInt64), 0.5}
	var got columns
	for _, value := range want {
		row, err := c.row("SELECT ?", value)
		require.NoError(t, err)
		got = append(got, row...)
	}
	require.NoError(t, c.close())
	require.NoError(t, c.close())
	require.ErrorIs(t, c.exec("SELECT ?", ""), os.ErrClosed)
	require.Equal(t, want, got)
}
