package main

import (
	"bufio"
	"io"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestConnectionLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipes := make(pipeListener)
		l, h := limitConnections(pipes, http.NotFoundHandler(), 2)
		server := &http.Server{Handler: h}
		go server.Serve(l)
		defer server.Close()
		first, second := pipes.dial("GET"), pipes.dial("GET")
		defer second.Close()
		accepted := make(chan bool, 1)
		go func() {
			pipes.dial("GET").Close()
			accepted <- true
		}()
		synctest.Wait()
		require.Empty(t, accepted)

		io.WriteString(first, " / HTTP/1.1\r\nHost: localhost\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(first), nil)
		require.NoError(t, err)
		require.True(t, resp.Close)
		synctest.Wait()
		require.Len(t, accepted, 1)
	})
}
