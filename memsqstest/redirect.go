package memsqstest

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
)

var (
	// sdkVariable matches the variables that could give an SDK other credentials or another
	// endpoint. Programs have variables of their own that start with AWS_, too.
	sdkVariable = regexp.MustCompile(`^AWS_((DEFAULT_)?PROFILE|(ACCESS|SECRET)_KEY|(SESSION|SECURITY)_TOKEN|CA_BUNDLE|` +
		`IGNORE_CONFIGURED_ENDPOINT_URLS|USE_\w+_ENDPOINT|(ENDPOINT_URL|ROLE|WEB_IDENTITY|CONTAINER|BEARER_TOKEN)_\w+)$`)

	awsHost      = regexp.MustCompile(`(?i)\.(amazonaws\.(com|com\.cn|eu)|api\.aws|amazonwebservices\.com\.cn)\.?$`)
	ourSignature = regexp.MustCompile(`/(sqs|sns)/aws4_request`)
	ourHost      = regexp.MustCompile(`(?i)(^|\.)(sqs|sns|queue)(-fips)?\.`)
)

// setEnv points the environment of the AWS SDKs at the endpoint until the test ends.
func (e *Endpoint) setEnv(t testing.TB) {
	e.earlier.Store(fakeAt(os.Getenv("AWS_ENDPOINT_URL")))
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if sdkVariable.MatchString(name) && (!strings.HasPrefix(name, "AWS_ENDPOINT_URL_") || fakeAt(value) == nil) {
			t.Setenv(name, "") // restores it later
			os.Unsetenv(name)
		}
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL":            e.URL,
		"AWS_ENDPOINT_URL_SQS":        e.URL,
		"AWS_ENDPOINT_URL_SNS":        e.URL,
		"AWS_REGION":                  region,
		"AWS_DEFAULT_REGION":          region,
		"AWS_ACCESS_KEY_ID":           "memsqs",
		"AWS_SECRET_ACCESS_KEY":       "memsqs",
		"AWS_CONFIG_FILE":             os.DevNull,
		"AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AWS_EC2_METADATA_DISABLED":   "true",
	} {
		t.Setenv(name, value)
	}
}

// guarded is our replacement for http.DefaultTransport. It is global, as that is: a consumer that
// never stops reads the variable for ever, so later endpoints and tests must not write it again.
var guarded struct {
	transport *http.Transport
	by        atomic.Pointer[redirector] // nil between tests, when the transport refuses nothing
}

// redirect replaces the defaults of package http until the test ends. If the program never stops,
// the default transport stays replaced.
func (e *Endpoint) redirect(t testing.TB, neverStops bool) {
	// A session of the SDK v1 keeps the pointer to the default client. So a consumer that outlives
	// the test stays with this endpoint.
	client := *http.DefaultClient
	d := &redirector{e, client.Transport}
	client.Transport = d
	replace(t, &http.DefaultClient, &client)
	if other := d.endpointAt(e.earlier.Load()); other != nil {
		e.earlier.Store(other.earlier.Load()) // the other endpoint can close first
	}

	before := guarded.by.Swap(d)
	t.Cleanup(func() { guarded.by.Store(before) })
	if original, ok := http.DefaultTransport.(*http.Transport); ok && original != guarded.transport {
		if guarded.transport = refuseAWS(original); neverStops {
			http.DefaultTransport = guarded.transport
		} else {
			replace[http.RoundTripper](t, &http.DefaultTransport, guarded.transport)
		}
	}
	t.Cleanup(e.close) // the consumer makes its last calls before the defaults return
}

// refuseAWS returns a transport that keeps the calls of a test from AWS. It has the type of the
// original, which programs assert in order to clone it.
func refuseAWS(original *http.Transport) *http.Transport {
	clone := original.Clone()
	clone.Proxy = func(r *http.Request) (*url.URL, error) {
		switch d := guarded.by.Load(); {
		case d.endpointAt(r.URL) != nil:
		case d != nil && (isForUs(r) || awsHost.MatchString(r.URL.Hostname())):
			return nil, fmt.Errorf("memsqstest: the test refuses a call to %s; give this client the endpoint %s", r.URL.Host, d.endpoint.URL)
		case original.Proxy != nil:
			return original.Proxy(r)
		}
		return nil, nil
	}
	return clone
}

// replace replaces a value until the test ends, or until the test replaces it again.
func replace[T comparable](t testing.TB, place *T, with T) {
	before := *place
	*place = with
	t.Cleanup(func() {
		if *place == with {
			*place = before
		}
	})
}

// fakeAt parses the URL of an endpoint. It returns nil unless the URL has a host outside of AWS.
func fakeAt(endpoint string) *url.URL {
	if u, err := url.Parse(endpoint); err == nil && u.Host != "" && !awsHost.MatchString(u.Hostname()) {
		return u
	}
	return nil
}

func isSigned(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Authorization"), "/aws4_request")
}

// isForUs reports whether a request is for SQS or SNS.
func isForUs(r *http.Request) bool {
	if isSigned(r) {
		return ourSignature.MatchString(r.Header.Get("Authorization"))
	}
	return awsHost.MatchString(r.URL.Hostname()) && ourHost.MatchString(r.URL.Hostname())
}

// A redirector separates the requests for AWS from the others.
type redirector struct {
	endpoint *Endpoint
	next     http.RoundTripper // nil means http.DefaultTransport at the time of the request
}

// endpointAt returns the endpoint with the host of u, or nil. A test can have several.
func (d *redirector) endpointAt(u *url.URL) *Endpoint {
	for ; d != nil && u != nil; d, _ = d.next.(*redirector) {
		if d.endpoint.URL == "http://"+u.Host {
			return d.endpoint
		}
	}
	return nil
}

func (d *redirector) RoundTrip(r *http.Request) (*http.Response, error) {
	if isForUs(r) {
		return cmp.Or(d.endpointAt(r.URL), d.endpoint).Server.RoundTrip(r)
	}
	// A call of another service of AWS may go to a mock, but not to the network.
	next := cmp.Or(d.next, http.DefaultTransport)
	if _, isReal := next.(*http.Transport); isReal && awsHost.MatchString(r.URL.Hostname()) {
		next = d.endpoint.Server
	}
	return next.RoundTrip(r)
}

func (d *redirector) CloseIdleConnections() { (&http.Client{Transport: d.next}).CloseIdleConnections() }
