package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/page"
)

var errBadRequest = errors.New("bad request")

// handler returns the HTTP API of the service. It has no access control, so add your own before
// other people can reach it.
func (s *service) handler() http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, f func(*http.Request) (string, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			text, err := f(r)
			if _, refused := errors.AsType[*memsqs.Error](err); refused || errors.Is(err, errBadRequest) {
				http.Error(w, err.Error(), http.StatusBadRequest)
			} else if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			} else {
				fmt.Fprintln(w, text)
			}
		})
	}
	handle("POST /jobs", func(r *http.Request) (string, error) {
		// Read more than the queue's limit of 1 MiB, so that the queue refuses an oversized job
		// instead of getting a truncated one.
		body, err := io.ReadAll(io.LimitReader(r.Body, 2<<20))
		if err != nil {
			return "", err
		}
		sent, err := s.jobs.Send(r.Context(), memsqs.SendInput{Body: string(body)})
		return "accepted as " + sent.MessageID, err
	})
	handle("GET /{$}", func(r *http.Request) (string, error) {
		j, err1 := count(r.Context(), s.jobs)
		f, err2 := count(r.Context(), s.failed)
		// A job is in flight while a handler runs it, and while it waits for a retry.
		return fmt.Sprintf("%d waiting, %d in flight, %d failed", j.Visible, j.InFlight, f.Messages), errors.Join(err1, err2)
	})
	handle("POST /retry", func(r *http.Request) (string, error) {
		moved, err := redrive(r.Context(), s.failed)
		return fmt.Sprintf("%d moved back", moved), err
	})
	handle("POST /orders", func(r *http.Request) (string, error) {
		return s.order(r.Context(), r.FormValue("customer"))
	})
	handle("POST /orders/{id}/pay", func(r *http.Request) (string, error) {
		inTime, err := s.pay(r.Context(), r.PathValue("id"))
		return fmt.Sprint("paid; reminder cancelled: ", inTime), err
	})
	handle("GET /outbox", func(r *http.Request) (string, error) {
		stats, err1 := s.box.Stats(r.Context())
		refused, err2 := s.box.Refused(r.Context(), 10)
		text := fmt.Sprintf("%+v", stats["jobs"])
		for _, row := range refused {
			text += fmt.Sprintf("\nrow %d: %s", row.ID, row.Reason)
		}
		return text, errors.Join(err1, err2)
	})
	if jobs, ok := s.jobs.(memsqs.AnyQueue); ok {
		failed := s.failed.(memsqs.AnyQueue)
		page.Record(jobs) // Otherwise the dashboard's history would begin at the first visit.
		page.Record(failed)
		mux.Handle("/queues/", page.Handler{
			Queues:   []memsqs.AnyQueue{jobs, failed},
			Outboxes: map[string]page.Outbox{"shop": s.box},
		})
	}
	return mux
}
