package sqshttp

import (
	"context"
	"net/http"
	"strings"

	"github.com/memsqs/memsqs/internal/fault"
)

// RoundTrip makes a Server an [http.RoundTripper], for clients that need an [*http.Client], such
// as those of the AWS SDK for Go v1. It answers as [Server.Do] does, whatever host the request
// names.
//
//	client := &http.Client{Transport: server}
func (s *Server) RoundTrip(r *http.Request) (*http.Response, error) { return s.Do(r) }

// answerInProcess is answer for the requests of tests. It slows a busy loop in a bubble, and tells
// the queues of package memsqstest what the client does.
func (s *Server) answerInProcess(r *http.Request) (resp *http.Response, err error) {
	s.plan.Request(r.Context(), s.observers, func(ctx context.Context) {
		resp, err = s.answer(r.WithContext(ctx))
	})
	resp.Request = r
	return resp, err
}

// record notes the result of a call for answerInProcess.
func (c *call) record(out any, refused *apiError) {
	result := fault.CallOf(c.Context())
	if result == nil {
		return
	}
	result.Operation = c.operation
	if refused != nil {
		result.Error, result.Fruitless = refused.Error(), refused.Error()
		if c.service == "sqs" && isInvalid(refused.code) {
			result.Invalid = result.Error
		}
		return
	}
	var entries []failedEntry
	switch out := out.(type) {
	case sendBatchOutput:
		entries = out.Failed
	case receiptBatchOutput:
		entries = out.Failed
	}
	for _, e := range entries {
		result.Fruitless = e.Code + ": " + e.Message
		if isInvalid(e.Code) {
			result.Invalid = result.Fruitless
		}
	}
	// A loop can create its queue again in each turn. After EndReceives, receives do not wait.
	for _, prefix := range []string{"Get", "List", "Create", "Receive"} {
		if strings.HasPrefix(c.operation, prefix) {
			result.Fruitless, result.Input = fault.NoChange, string(c.body)
		}
	}
}

// isInvalid reports whether an error code blames the input, whatever the state of the server.
func isInvalid(code string) bool {
	return strings.HasPrefix(code, "Invalid") || strings.Contains(code, "Batch") || code == missingParameter.code || code == serialization.code
}
