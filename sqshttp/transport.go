package sqshttp

import "net/http"

// RoundTrip makes a Server an [http.RoundTripper], for clients that need an [*http.Client], such
// as those of the AWS SDK for Go v1. It answers as [Server.Do] does, whatever host the request
// names.
//
//	client := &http.Client{Transport: server}
func (s *Server) RoundTrip(r *http.Request) (*http.Response, error) { return s.Do(r) }
