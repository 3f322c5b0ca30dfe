package main

import (
	"debug/buildinfo"
	"encoding/json"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const composeFolder = "../../examples/compose"

// findInFile returns the first group of each match of a pattern. The file must have a match.
func findInFile(t *testing.T, file, pattern string) (groups []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(string(text), -1) {
		groups = append(groups, match[1])
	}
	require.NotEmpty(t, groups, "%s has no match of %s", file, pattern)
	return groups
}

// The test needs no Docker. It starts the server with the flags that it has in the container, and
// with the flags that the example has commented out.
func TestDockerfileAndComposeExample(t *testing.T) {
	dockerfile := func(pattern string) string { return findInFile(t, "../../Dockerfile", pattern)[0] }
	compose := func(pattern string) []string { return findInFile(t, composeFolder+"/compose.yaml", pattern) }

	var entryPoint []string
	require.NoError(t, json.Unmarshal([]byte(dockerfile(`^ENTRYPOINT (.*)`)), &entryPoint))
	flags := compose(`^ +- (-\S+)`)
	require.NotContains(t, strings.Join(flags, " "), "-data", "the file would keep settings that queues.json no longer has")
	optionalFlags := compose(`^ +# - (-\S+)`)
	args := slices.Concat(entryPoint[1:], flags, optionalFlags)
	var cfg config
	require.NoError(t, cfg.flags().Parse(args))

	host, port, err := net.SplitHostPort(cfg.addr)
	require.NoError(t, err)
	require.Empty(t, host, "other containers must reach the server")
	health, err := url.Parse(dockerfile(`CMD \["wget".* "(http:.*)"\]`))
	require.NoError(t, err)
	require.Equal(t, port, health.Port())
	require.Equal(t, port, dockerfile(`^EXPOSE (.*)`))
	for _, used := range compose(`(?:- 127\.0\.0\.1:\d+|http://memsqs):(\d+)`) {
		require.Equal(t, port, used)
	}

	limit, err := parseMiB(compose(`mem_limit: (\S+)`)[0])
	require.NoError(t, err)
	require.GreaterOrEqual(t, limit, cfg.maxMemory*3/2)

	// Local paths take the place of the mounts.
	require.Equal(t, dockerfile(`--chown=.* (\S+)$`), path.Dir(cfg.dataFile), "the server can only write there")
	require.Equal(t, compose(`- queues:(\S+)`)[0], path.Dir(cfg.dataFile))
	local := strings.NewReplacer(
		cfg.addr, "127.0.0.1:0",
		cfg.dataFile, filepath.Join(t.TempDir(), "queues.db"),
		compose(`- \./queues\.json:(\S+):ro`)[0], composeFolder+"/queues.json",
	)
	for i, arg := range args {
		args[i] = local.Replace(arg)
	}
	c := start(t, args...)
	require.NotContains(t, c.output, "warning")

	publish := compose(`"http://memsqs:\d+(/.*)"`)[0]
	for _, target := range []string{health.Path, pagePath, publish} {
		r, err := http.NewRequest("GET", c.endpoint+target, nil)
		require.NoError(t, err)
		r.Host = "memsqs:" + port
		resp, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		resp.Body.Close()
		require.Equal(t, http.StatusOK, resp.StatusCode, target)
	}
	_, body := c.call(t, "ReceiveMessage", `{"QueueUrl": "orders"}`)
	require.Contains(t, body, `"Body":"hello"`)
}

// The test runs that step of the Dockerfile outside Docker, and compares its result with the modules
// that the binary names.
func TestDockerfileCollectsTheLicences(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the test needs sh")
	}
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	require.NoError(t, err)
	_, err = os.Stat(filepath.Join(strings.TrimSpace(string(goroot)), "LICENSE"))
	if err != nil {
		t.Skip("the test needs a Go that has its LICENSE where the official one has it")
	}
	script := findInFile(t, "../../Dockerfile", `^RUN (set -e;(?:.*\\\n)+.*)`)[0]
	out := t.TempDir()
	cmd := exec.Command("sh", "-c", strings.ReplaceAll(script, "/out/", "$OUT/"))
	cmd.Dir = "../.."
	cmd.Env = append(cmd.Environ(), "OUT="+out)
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", output)

	collected := filepath.Join(out, findInFile(t, "../../Dockerfile", `^COPY --from=build /out/(\S+) /usr/share/licenses$`)[0])
	info, err := buildinfo.ReadFile(build(t))
	require.NoError(t, err)
	names := []string{"memsqs", "go"}
	for _, module := range info.Deps {
		if !strings.HasPrefix(module.Path, "github.com/memsqs/memsqs") {
			names = append(names, module.Path)
		}
	}
	require.Contains(t, names, "github.com/google/btree")
	for _, name := range names {
		require.FileExists(t, filepath.Join(collected, name, "LICENSE"))
	}
	require.FileExists(t, filepath.Join(collected, "modernc.org/libc/LICENSE-3RD-PARTY.md"))
}
