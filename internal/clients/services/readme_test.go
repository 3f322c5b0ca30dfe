// This file runs the FIFO sample of README.md.

package services_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fifoProgram takes statements that declare q, and prints the messages that they have left there.
const fifoProgram = `package main

import (
	"context"
	"fmt"
	"log"

	"github.com/memsqs/memsqs"
)

func run(ctx context.Context) error {
	%s
	for _, m := range q.Peek(10) {
		fmt.Println(m.GroupID, m.Body)
	}
	return nil
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
`

func TestFIFOSampleKeepsASecondOrder(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program")
	}
	sample := codeBlock(t, "../README.md", "q, err := memsqs.NewFIFOQueue")
	sends, _, _ := strings.Cut(sample, "msgs, err :=")
	loop := regexp.MustCompile(`(?ms)^for .*`).FindString(sends)
	secondOrder := replaceEach(t, loop, map[string]string{`"order-17"`: `"order-18"`})

	source := filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(source, fmt.Appendf(nil, fifoProgram, sends+secondOrder), 0o666))
	out, err := exec.Command("go", "run", source).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Equal(t, "order-17 created\norder-17 paid\norder-18 created\norder-18 paid\n", string(out))
}
