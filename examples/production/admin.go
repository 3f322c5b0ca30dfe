package main

import (
	"crypto/subtle"
	"fmt"
	"net/http"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/page"
)

// ready is the readiness probe. It fails during a shutdown, and while calls to any queue fail.
func ready(queues queueList) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		for _, q := range queues {
			h := q.consumer.Health()
			// A call to Amazon SQS can hang for a while before it fails.
			awaitsSQS := q.local == nil && h.LastAnswer.IsZero() && !h.Paused
			if !h.Running || h.Err != nil || awaitsSQS {
				http.Error(w, "not ready", http.StatusServiceUnavailable)
				return
			}
		}
		fmt.Fprintln(w, "ok")
	}
}

// live is the liveness probe; pass it the Err method of the store. It fails after a disk error,
// which only a restart clears. A nearly full disk does not fail it, because the Consumers must keep
// running to make room.
func live(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if check() != nil {
			http.Error(w, "the store has failed", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

// dashboard returns the dashboard behind a login, because its visitors can read and delete jobs.
// The login accepts any user name.
func dashboard(password string, queues ...memsqs.AnyQueue) http.HandlerFunc {
	for _, q := range queues {
		page.Record(q) // Otherwise the history of a job would begin at the first visit.
	}
	pages := page.Handler{Queues: queues} // Behind a proxy on this machine, set AllowedHosts too.
	return func(w http.ResponseWriter, r *http.Request) {
		_, given, ok := r.BasicAuth()
		if !ok || subtle.ConstantTimeCompare([]byte(given), []byte(password)) != 1 {
			w.Header().Set("WWW-Authenticate", `Basic realm="queues", charset="UTF-8"`)
			http.Error(w, "log in with the dashboard's password", http.StatusUnauthorized)
			return
		}
		pages.ServeHTTP(w, r)
	}
}
