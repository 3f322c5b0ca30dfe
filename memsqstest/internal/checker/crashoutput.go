package checker

import (
	"io"
	"os"
	"os/exec"
)

// crashOutput returns a writer whose text appears if the process ends before discard is called.
//
// Without -v, package testing holds its output back, and no code of ours runs after os.Exit or after
// a panic in another goroutine. So the text goes to tail, which prints it when the pipe closes.
// Where there is no tail, the text appears at once.
func crashOutput() (w io.Writer, discard func()) {
	tail := exec.Command("tail", "-n", "1000")
	tail.Stdout = os.Stderr
	w, err := tail.StdinPipe()
	if err != nil || tail.Start() != nil {
		return os.Stderr, func() {}
	}
	return w, func() {
		tail.Process.Kill()
		tail.Wait()
	}
}
