package main

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"time"
)

// maxRequest limits the header of any request and the body of a request to -addr, in bytes. It
// keeps a job well below the 1 MiB that a queue accepts.
const maxRequest = 64 << 10

// serve starts an HTTP server in the background.
func serve(listener net.Listener, handler http.Handler) *http.Server {
	server := &http.Server{
		Handler:        handler,
		MaxHeaderBytes: maxRequest,
		ReadTimeout:    time.Minute, // Ends slow requests and idle connections.
	}
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()
	return server
}

// shutDown stops the servers. Their running requests get requestGrace in total.
func shutDown(servers ...*http.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), requestGrace)
	defer cancel()
	for _, server := range servers {
		if server.Shutdown(ctx) != nil {
			server.Close()
		}
	}
}
