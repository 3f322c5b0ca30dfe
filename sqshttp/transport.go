package sqshttp

import (
	"context"
	"net/http"
	"strings"

	"github.com/memsqs/memsqs/internal/fault"
)

// RoundTrip implements [http.RoundTripper], for clients that need an [*http.Client], such as those
// of the AWS SDK for Go v1. Like [Server.Do], it answers every request itself, whatever host the
// request names.
//
//	client := &http.Client{Transport: server}
func (s *Server) RoundTrip(r *http.Request) (*http.Response, error) { return s.Do(r) }

// answerInProcess answers a request from [Server.Do]. It is like Server.answer, with two additions
// for tests:
//
//   - In a synctest bubble, it slows down a client that calls in a busy loop, because such a loop
//     would stop the bubble's clock.
//   - Some requests reach no queue, for example because the queue's name is wrong. If one of them
//     fails or is slowed down, answerInProcess tells the queues of package memsqstest.
func (s *Server) answerInProcess(r *http.Request) (resp *http.Response, err error) {
	s.plan.Request(r.Context(), s.observers, func(ctx context.Context) {
		resp, err = s.answer(r.WithContext(ctx))
	})
	resp.Request = r
	return resp, err
}

// record stores the result of a call in the fault.Call that answerInProcess has put into the
// context. It does nothing for a request from the network. A call that achieves nothing is marked
// as Fruitless, and a long run of such calls counts as a busy loop.
func (c *call) record(out any, refused *apiError) {
	result := fault.CallOf(c.Context())
	if result == nil {
		return
	}
	result.Operation = c.operation
	if refused != nil {
		result.Error = refused.Error()
		result.Fruitless = result.Error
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
	// These operations can succeed in a busy loop without making progress. For example, a loop may
	// create the same queue in each iteration, and receives no longer wait after EndReceives.
	for _, prefix := range []string{"Get", "List", "Create", "Receive"} {
		if strings.HasPrefix(c.operation, prefix) {
			result.Fruitless = fault.NoChange
			result.Input = string(c.body)
		}
	}
}

// isInvalid reports whether an error code means that the input is invalid, regardless of the
// server's state.
func isInvalid(code string) bool {
	switch code {
	case emptyValue.code, missingParameter.code, serialization.code:
		return true
	}
	return strings.HasPrefix(code, "Invalid") || strings.Contains(code, "Batch")
}
