// Package service connects package snshttp to a server of package sqshttp.
//
// The server reads each request, checks its origin, its signature and the memory limit, and writes
// the reply. The service only has the operations.
package service

import (
	"context"
	"log/slog"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
)

// A Service has the operations of Amazon SNS. The server holds no lock while it calls a method.
type Service interface {
	// Start is the first call.
	Start(Host)

	// Restore gives the service the texts that Host.Save has saved in an earlier run, by key. The
	// queues of the store are open by then.
	Restore(saved map[string]string) error

	// Has reports whether the service has an operation.
	Has(operation string) bool

	// Do returns the output of an operation, a struct for package query, or nil if the reply has
	// no result element. A *query.Error or a failure on demand refuses the call. After any other
	// error, the client gets status 503.
	Do(context.Context, *Call) (output any, err error)

	// Expire frees the memory of expired things. Host.CheckMemory can call it.
	Expire()

	// Reset removes everything, from the store too.
	Reset()
}

// A Call is a request that has passed the checks of the server.
type Call struct {
	Operation   string
	Region      string // of the client
	Endpoint    string // the address of the server as the client knows it, as in http://localhost:9324
	TraceHeader string // X-Amzn-Trace-Id, if a message can contain it

	// Decode reads the parameters into a pointer to a struct. See query.Protocol.Decode.
	Decode func(input any) error

	// Reserve is Host.CheckMemory for a call that allocates much more than its request has. It
	// keeps the room until the call ends. The total includes what the call has reserved before.
	Reserve func(total int) error
}

// A Host is the part of a server that a Service can use. The service can hold its own locks while
// it calls the functions.
type Host struct {
	Region  string
	Account string
	Relaxed bool
	Logger  *slog.Logger
	Now     func() time.Time
	Plan    *fault.Plan // the service applies it to its operations

	// Queue returns the queue with a name, or nil. Plan does not apply to its calls.
	Queue func(name string) memsqs.AnyQueue

	// Save saves a text in the server's store, if it has one. An empty text removes the key.
	Save func(key, text string) error

	// MaxResources is the number of queues that the server can have, and so of topics and of
	// subscriptions. Zero means no limit.
	MaxResources int

	// CheckMemory returns an error for Do to return, unless the server has room for so many bytes
	// more. Call it before an operation stores something.
	CheckMemory func(bytes int) error
}
