package memsqstest_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// A mock is a transport that answers each request itself.
type mock struct{ closed bool }

func (*mock) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("mock"))}, nil
}

func (m *mock) CloseIdleConnections() { m.closed = true }

func setTransport(t *testing.T, place *http.RoundTripper, to http.RoundTripper) {
	before := *place
	*place = to
	t.Cleanup(func() { *place = before })
}

// otherServer starts a server on a loopback address, and returns its URL.
func otherServer(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "other") }))
	t.Cleanup(s.Close)
	return s.URL
}

// signed makes a request as an SDK does, and returns the answer or the error.
func signed(client *http.Client, service, url string) string {
	r, _ := http.NewRequest(http.MethodGet, url+"?Action=ListQueues", nil)
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/"+service+"/aws4_request")
	resp, err := client.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func serveQueue(t *testing.T, name string) *memsqstest.Endpoint {
	e := memsqstest.Serve(t, memsqstest.ServeOptions{})
	e.NewQueue(memsqs.Config{Name: name})
	return e
}

func TestServeKeepsMocks(t *testing.T) {
	other := otherServer(t)
	for _, when := range []string{"before", "in the client", "after"} {
		t.Run(when, func(t *testing.T) {
			m := new(mock)
			switch when {
			case "before":
				setTransport(t, &http.DefaultTransport, m)
			case "in the client":
				setTransport(t, &http.DefaultClient.Transport, m)
			}
			e := serveQueue(t, "orders")
			if when == "after" {
				setTransport(t, &http.DefaultTransport, m)
			}
			require.Equal(t, "mock", get(t.Context(), http.DefaultClient, other))
			// Without a scheme, no real transport could send this request.
			require.Equal(t, "mock", signed(http.DefaultClient, "s3", "//s3.amazonaws.com"))
			require.Contains(t, signed(http.DefaultClient, "sqs", other), "/orders")
			require.Contains(t, signed(http.DefaultClient, "sqs", e.URL), "/orders")
			http.DefaultClient.CloseIdleConnections()
			require.True(t, m.closed)
		})
	}
}

func TestServeKeepsEndpoints(t *testing.T) {
	other := otherServer(t)
	t.Setenv("AWS_ENDPOINT_URL", other)
	t.Setenv("AWS_ENDPOINT_URL_S3", other)
	t.Setenv("AWS_ENDPOINT_URL_KMS", "https://kms.us-east-1.amazonaws.com")
	first, second := serveQueue(t, "first"), serveQueue(t, "second")
	require.Equal(t, other, os.ExpandEnv("$AWS_ENDPOINT_URL_S3$AWS_ENDPOINT_URL_KMS"))
	for _, client := range []*http.Client{http.DefaultClient, {}} {
		require.Equal(t, "other", signed(client, "dynamodb", second.URL))
		require.Contains(t, signed(client, "sqs", first.URL), "/first")
		require.Contains(t, signed(client, "sqs", second.URL), "/second")
	}
}

func TestServeGuardsReplacedTransport(t *testing.T) {
	other := otherServer(t)
	setTransport(t, &http.DefaultTransport, &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("dialled")
	}})
	serveQueue(t, "orders")
	require.Contains(t, signed(new(http.Client), "sqs", other), "the test refuses a call")
	require.Contains(t, signed(new(http.Client), "s3", other), "dialled")
}

func TestConsumerStaysWithItsEndpoint(t *testing.T) {
	other := otherServer(t)
	var kept *http.Client // as by a session of the SDK v1
	t.Run("first", func(t *testing.T) {
		serveQueue(t, "first")
		kept = http.DefaultClient
		require.Equal(t, "memsqs", os.Getenv("AWS_ACCESS_KEY_ID"))
	})
	require.Equal(t, "other", signed(http.DefaultClient, "sqs", other))
	serveQueue(t, "second")
	require.Contains(t, signed(kept, "sqs", other), "/first")
	require.Contains(t, signed(http.DefaultClient, "sqs", other), "/second")
}

func TestNothingChangesWithoutServe(t *testing.T) {
	for range 2 {
		require.Zero(t, *http.DefaultClient)
		proxy := http.DefaultTransport.(*http.Transport).Proxy
		require.Equal(t, reflect.ValueOf(http.ProxyFromEnvironment).Pointer(), reflect.ValueOf(proxy).Pointer())
		t.Run("", func(t *testing.T) { serveQueue(t, "orders") })
	}
}

func TestEnvOnlyDoesNotRace(t *testing.T) {
	other, client, transport := otherServer(t), http.DefaultClient, http.DefaultTransport
	var requests sync.WaitGroup
	t.Cleanup(requests.Wait)
	requests.Go(func() {
		for t.Context().Err() == nil {
			get(t.Context(), http.DefaultClient, other)
		}
	})
	for range 10 {
		t.Run("", func(t *testing.T) {
			e := memsqstest.Serve(t, memsqstest.ServeOptions{EnvOnly: true})
			require.Equal(t, e.URL, os.Getenv("AWS_ENDPOINT_URL"))
			require.Same(t, client, http.DefaultClient)
			require.Same(t, transport, http.DefaultTransport)
		})
	}
}
