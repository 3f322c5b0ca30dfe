// Package service connects package snshttp to a server of package sqshttp.
//
// The server reads each request, checks its origin, its signature and the memory limit, and writes
// the reply. The service implements only the operations.
package service

import (
	"context"
	"log/slog"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
)

// A Service implements the operations of Amazon SNS. The server holds no lock while it calls a
// method of the Service.
type Service interface {
	// Start gives the service its Host. The server calls it before any other method.
	Start(Host)

	// Restore gives the service the texts that it saved with Host.Save in an earlier run, each
	// under its key. The server opens the stored queues before it calls Restore.
	Restore(saved map[string]string) error

	// Has reports whether the service supports an operation.
	Has(operation string) bool

	// Do performs an operation. The output is a struct that package query can encode, or nil if the
	// reply has no result element. To refuse the call, return a *query.Error, an injected failure,
	// or an error from Decode, Reserve or CheckMemory. The server answers any other error with
	// status 503.
	Do(context.Context, *Call) (output any, err error)

	// Expire frees the memory of expired data, such as deduplication ids. Host.CheckMemory may call
	// it.
	Expire()

	// Reset removes all the data of the service, from memory and from the store.
	Reset()
}

// A Call is a request that has passed the server's checks.
type Call struct {
	Operation   string
	Region      string // the client's region
	Endpoint    string // the server's address as the client sees it, such as http://localhost:9324
	TraceHeader string // the header X-Amzn-Trace-Id, or "" if a message cannot carry its value

	// Decode decodes the request's parameters into input, which must be a pointer to a struct. See
	// query.Protocol.Decode.
	Decode func(input any) error

	// EntryFailed reports the error of a batch entry, so that the log of a failed test can show it.
	EntryFailed func(err error)

	// Reserve is like Host.CheckMemory, but it keeps the memory reserved until the request ends.
	// Use it if the operation allocates much more than the size of the request. Pass the total
	// number of bytes that the request needs, including those that it has already reserved.
	Reserve func(total int) error
}

// A Host is the part of a server that a Service can use. The service may hold its own locks while
// it calls the Host's functions.
type Host struct {
	Region  string
	Account string
	Relaxed bool
	Logger  *slog.Logger
	Now     func() time.Time
	Plan    *fault.Plan // the injected failures, which the service must apply to its operations

	// Queue returns the named queue, or nil if there is none. The failures in Plan do not apply to
	// calls on the returned queue.
	Queue func(name string) memsqs.AnyQueue

	// Save saves a text under a key in the server's store, if the server has a store. An empty text
	// removes the key.
	Save func(key, text string) error

	// MaxResources is the maximum number of queues on the server. The same limit applies to topics
	// and to subscriptions. Zero means no limit.
	MaxResources int

	// CheckMemory returns an error if the server has too little memory for the given number of
	// additional bytes. Call it before an operation stores something, and return its error from Do.
	CheckMemory func(bytes int) error
}
