package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	requestTime  = 50 * time.Second // for a request with its reply; a receive waits up to 20 seconds
	shutdownTime = 3 * time.Second  // for the last requests
)

// serve serves until ctx is done and the last requests have been answered. Some of them wait for messages, until endReceives is
// called.
func serve(ctx context.Context, l net.Listener, handler http.Handler, endReceives func(), manualClock bool, log *slog.Logger) error {
	h := &http.Server{
		Handler:           handler,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
	}
	if !manualClock { // there, a receive can wait forever
		h.ReadTimeout, h.WriteTimeout = requestTime, requestTime
	}
	h.RegisterOnShutdown(endReceives)
	stopped := make(chan struct{})
	defer context.AfterFunc(ctx, func() {
		defer close(stopped)
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTime)
		defer cancel()
		if h.Shutdown(ctx) != nil {
			h.Close() // clients that do not send their request or do not read their reply
		}
	})()
	if err := h.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	<-stopped
	return nil
}

// connectionsPerMiB is how many connections can be open for each MiB of -max-memory. At most a third
// of them are idle and about half wait for messages, so other requests still get a connection.
const connectionsPerMiB = 10

// limitConnections keeps up to n connections open. Further clients wait in the backlog of the
// operating system. While more than a third are open, a connection ends after its next reply.
func limitConnections(l net.Listener, h http.Handler, n int) (net.Listener, http.Handler) {
	limited := &limitedListener{Listener: l, open: make(chan struct{}, n)}
	limited.closed, limited.close = context.WithCancel(context.Background())
	return limited, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(limited.open) > n/3 {
			w.Header().Set("Connection", "close")
		}
		h.ServeHTTP(w, r)
	})
}

type limitedListener struct {
	net.Listener
	open   chan struct{} // has an element for each connection
	closed context.Context
	close  context.CancelFunc
}

func (l *limitedListener) Accept() (net.Conn, error) {
	select {
	case l.open <- struct{}{}:
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
	conn, err := l.Listener.Accept()
	if err != nil {
		<-l.open
		return nil, err
	}
	return &limitedConn{conn, sync.OnceFunc(func() { <-l.open })}, nil
}

func (l *limitedListener) Close() error {
	l.close()
	return l.Listener.Close()
}

type limitedConn struct {
	net.Conn
	release func()
}

func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// CloseWrite lets package http deliver a reply to a client that is still sending.
func (c *limitedConn) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return nil
}
