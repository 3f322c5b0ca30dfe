package sqshttp

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// The signatures in this file were made with the AWS SDK for Go.
const (
	headerSignature    = "12ae63d18c4e9cf9229e119958f9f61f30e09444b5126840a8ba13ee1efb879d"
	presignedSignature = "0b965deb9d7281c295171168dbaade85bb1d4fe8f0addc386ebb9deb633a5aa5"
	noExpirySignature  = "ac49899792f0da6b35de7470d9563d5d0abeb215b2c7719d656fc521a4f1e868"
)

var signedAt = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// signedRequest returns a request with a signature in its header.
func signedRequest(t *testing.T) *http.Request {
	t.Helper()
	r := newRequest(t, "GetQueueUrl", `{"QueueName":"orders"}`)
	r.URL.Host, r.Host = "localhost:9324", "localhost:9324"
	r.Header.Set("X-Amz-Date", "20260102T030405Z")
	r.Header["X-Odd"] = []string{"  a   b ", "c"}
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20260102/eu-west-1/sqs/aws4_request, "+
		"SignedHeaders=content-length;content-type;host;x-amz-date;x-amz-target;x-odd, Signature="+headerSignature)
	return r
}

// presignedRequest returns a request with a signature in its URL. It is valid for a minute.
func presignedRequest(t *testing.T) *http.Request {
	t.Helper()
	r, err := http.NewRequest("GET", "http://localhost:9324/000000000000/a%2Fb%20c?Action=GetQueueUrl&QueueName=orders&Version=2012-11-05"+
		"&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIDEXAMPLE%2F20260102%2Feu-west-1%2Fsqs%2Faws4_request&X-Amz-Date=20260102T030405Z"+
		"&X-Amz-Expires=60&X-Amz-SignedHeaders=host&a-b=2&a=3&a=1&z=~%20x%2A%2F&X-Amz-Signature="+presignedSignature, nil)
	require.NoError(t, err)
	return r
}

// presignedWithoutExpiry is like presignedRequest, without X-Amz-Expires.
func presignedWithoutExpiry(t *testing.T) *http.Request {
	r := presignedRequest(t)
	r.URL.RawQuery = strings.NewReplacer("&X-Amz-Expires=60", "", presignedSignature, noExpirySignature).Replace(r.URL.RawQuery)
	return r
}

// errorAt returns the error code of a request that arrives some time after signedAt. If the signature is
// accepted, the error is that there is no queue.
func errorAt(t *testing.T, after time.Duration, r *http.Request) string {
	t.Helper()
	s := NewServer(Options{
		Clock:  memsqs.NewManualClock(signedAt.Add(after)),
		Verify: map[string]string{"AKIDEXAMPLE": "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", "EMPTY": ""},
	})
	_, header, body := do(t, s, r)
	if code, _, ok := strings.Cut(header.Get("X-Amzn-Query-Error"), ";"); ok {
		return code
	}
	_, rest, _ := strings.Cut(body, "<Code>")
	code, _, _ := strings.Cut(rest, "<")
	return code
}

const accepted = "AWS.SimpleQueueService.NonExistentQueue"

// A signature is valid for 15 minutes, or as long as a presigned URL says (rule 25.4).
func TestTimeOfASignature(t *testing.T) {
	for _, c := range []struct {
		request     func(*testing.T) *http.Request
		first, last time.Duration
	}{
		{signedRequest, -15 * time.Minute, 15 * time.Minute},
		{presignedRequest, -15 * time.Minute, time.Minute},
		{presignedWithoutExpiry, -15 * time.Minute, 15 * time.Minute},
	} {
		require.Equal(t, "SignatureDoesNotMatch", errorAt(t, c.first-time.Second, c.request(t)))
		require.Equal(t, accepted, errorAt(t, c.first, c.request(t)))
		require.Equal(t, accepted, errorAt(t, c.last, c.request(t)))
		require.Equal(t, "SignatureDoesNotMatch", errorAt(t, c.last+time.Second, c.request(t)))
	}
}

// authorization returns a change of the Authorization header.
func authorization(from, to string) func(*http.Request) {
	return func(r *http.Request) {
		r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), from, to, 1))
	}
}

func TestInvalidSignatures(t *testing.T) {
	for name, c := range map[string]struct {
		want   string
		change func(*http.Request)
	}{
		"body":                 {"SignatureDoesNotMatch", func(r *http.Request) { r.Body = http.NoBody }},
		"method":               {"SignatureDoesNotMatch", func(r *http.Request) { r.Method = "GET" }},
		"path":                 {"SignatureDoesNotMatch", func(r *http.Request) { r.URL.Path = "/a" }},
		"query":                {"SignatureDoesNotMatch", func(r *http.Request) { r.URL.RawQuery = "%zz=%" }},
		"host":                 {"SignatureDoesNotMatch", func(r *http.Request) { r.Host = "localhost" }},
		"signed header":        {"SignatureDoesNotMatch", func(r *http.Request) { r.Header.Set("X-Odd", "a b") }},
		"another header":       {"SignatureDoesNotMatch", func(r *http.Request) { r.Header.Set("X-Amz-Security-Token", "") }},
		"region":               {"SignatureDoesNotMatch", authorization("eu-west-1", "eu-west-2")},
		"service":              {"SignatureDoesNotMatch", authorization("/sqs/", "/sns/")},
		"day":                  {"SignatureDoesNotMatch", authorization("20260102/", "20260103/")},
		"signature":            {"SignatureDoesNotMatch", authorization("12ae", "22ae")},
		"unsigned host":        {"SignatureDoesNotMatch", authorization("host;", "")},
		"header twice":         {"SignatureDoesNotMatch", authorization("x-odd", "x-odd;x-odd")},
		"no signature":         {"AccessDenied", func(r *http.Request) { r.Header.Del("Authorization") }}, // rule 25.4
		"unknown key":          {"InvalidClientTokenId", authorization("AKIDEXAMPLE", "OTHER")},           // rule 25.4
		"key without a secret": {"InvalidClientTokenId", authorization("AKIDEXAMPLE", "EMPTY")},
		"scheme":               {"IncompleteSignature", authorization("AWS4-HMAC-SHA256", "Basic")}, // rule 25.4
		"no credential":        {"IncompleteSignature", authorization("Credential=", "X=")},
		"short credential":     {"IncompleteSignature", authorization("/aws4_request", "")},
		"no headers":           {"IncompleteSignature", authorization("SignedHeaders=", "X=")},
		"empty signature":      {"IncompleteSignature", authorization(headerSignature, "")},
		"no date":              {"IncompleteSignature", func(r *http.Request) { r.Header.Del("X-Amz-Date") }},
	} {
		t.Run(name, func(t *testing.T) {
			r := signedRequest(t)
			c.change(r)
			require.Equal(t, c.want, errorAt(t, 0, r))
		})
	}

	for _, change := range [][2]string{{"a=3", "a=4"}, {"X-Amz-Expires=60", "X-Amz-Expires=x"}, {"X-Amz-Expires=60", "X-Amz-Expires=-1"}, {"&X-Amz-Expires=60", ""}} {
		r := presignedRequest(t)
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, change[0], change[1], 1)
		require.Equal(t, "SignatureDoesNotMatch", errorAt(t, 0, r), change)
	}
}
