package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{"512": 512, "512M": 512, "512mb": 512, "512Mi": 512, "512 MiB": 512, "2g": 2048, "1.5GB": 1536} {
		c := new(config)
		require.NoError(t, c.flags().Parse([]string{"-max-memory", text}))
		require.Equal(t, want, c.maxMemory, text)
	}
	for _, text := range []string{"", "1,5G", "512K", "-1G", "1.5"} {
		require.Contains(t, fail(t, 2, "-max-memory", text), "as in 512M")
	}
	require.Contains(t, fail(t, 2, "-max-memory", "63M"), "at least 64")
}

// No size overflows.
func FuzzSize(f *testing.F) {
	f.Add("99999999999999999999G")
	f.Add("9223372036854775807")
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := parseMiB(text); err == nil && n > 0 {
			require.Equal(t, n, n<<21>>21)
		}
	})
}

func TestEmptyFlagsWarn(t *testing.T) {
	require.Contains(t, start(t, "-data", "", "-verify", "", "-config", "").output, `
warning   -data is empty; without a file, messages are lost when memsqs stops
warning   -verify is empty; without a file, signatures are not checked
warning   -config is empty`)
}

func TestVersion(t *testing.T) {
	var stdout strings.Builder
	require.Zero(t, run(t.Context(), []string{"-version"}, &stdout, io.Discard))
	require.Regexp(t, `^memsqs \S+ go1\.`, stdout.String())
}

// In a container, the folder of a volume is an easy mistake, and its parent is not writable.
func TestDataIsAFolder(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.Mkdir(folder, 0o700))
	require.Regexp(t, `^memsqs: -data: .*it is a folder; name a file, as in .*data.queues\.db\n$`, fail(t, 1, "-addr", "127.0.0.1:0", "-data", folder))
	require.NoFileExists(t, folder+".lock")
}
