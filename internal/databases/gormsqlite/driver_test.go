// Package gormsqlite tests package durable beside GORM's pure-Go driver for SQLite. Both register
// the name "sqlite" when a program starts, so the tests build a program of their own.
package gormsqlite

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// runShop returns the output of the program. The tag changes no file of SQLite, so the build takes
// SQLite from the cache.
func runShop(t *testing.T, tags string) (string, error) {
	if testing.Short() {
		t.Skip("builds a program")
	}
	out, err := exec.CommandContext(t.Context(), "go", "run", "-tags="+tags, "./shop", t.TempDir()).CombinedOutput()
	return string(out), err
}

func TestTagLeavesTheNameToGORM(t *testing.T) {
	const tag = "memsqs_nodriver"
	out, err := runShop(t, tag)
	require.NoError(t, err, out)
	require.Equal(t, "no coffee\nship tea\n[{1 tea}]\n", out)

	guide, err := os.ReadFile("../../../docs/troubleshooting.md")
	require.NoError(t, err)
	require.Contains(t, string(guide), "-tags "+tag)
}

// Programs rely on durable to register the driver, so it does without the tag.
func TestNameIsTakenWithoutTheTag(t *testing.T) {
	out, err := runShop(t, "")
	require.Error(t, err)
	require.Regexp(t, "^panic: .*sqlite", out)
}
