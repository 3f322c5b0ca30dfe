package main

import (
	"crypto/rand"
	"log"
	"net/http"

	"github.com/memsqs/memsqs/pubsub"
)

// welcome sends a job for each request. Status 200 means that the job is on disk.
func welcome(jobs pubsub.Sender) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		to := r.FormValue("to")
		if to == "" {
			http.Error(w, `the form has no field "to", or is too large`, http.StatusBadRequest)
			return
		}
		mail := Mail{ID: rand.Text(), To: to, Text: "welcome"}
		if err := mailJob.Send(r.Context(), jobs, mail); err != nil {
			// The error can name files of this machine, so the client does not get it.
			log.Printf("cannot send the job for %q: %v", to, err)
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		}
	}
}
