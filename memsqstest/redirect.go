package memsqstest

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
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

// The transports of http.DefaultClient and http.DefaultTransport with the hooks for Serve. The hooks
// are set when the process starts, because a later change would race with each goroutine that makes
// a request. They pass all requests on until a test calls Serve.
var redirected, guarded *http.Transport

func init() {
	if redirected = redirect(nil); http.DefaultClient.Transport == nil {
		http.DefaultClient.Transport = redirected
	}
	if guarded, _ = http.DefaultTransport.(*http.Transport); guarded != nil {
		refuseAWS(guarded)
	}
}

// routes decides which endpoint gets a request.
var routes = struct {
	sync.Mutex
	active []*Endpoint          // of running tests, the latest last
	byKey  map[string]*Endpoint // where an access key was last used
}{byKey: make(map[string]*Endpoint)}

// endpointFor returns the endpoint that must get a request in place of the network, or nil. If the
// request would go to a mock instead, the endpoint takes only what is clearly its own.
func endpointFor(r *http.Request, mocked bool) *Endpoint {
	isAWS, key := awsHost.MatchString(r.URL.Hostname()), accessKeyOf(r)
	if !isForUs(r) && (mocked || !isAWS) {
		return nil
	}
	routes.Lock()
	defer routes.Unlock()
	if e := activeAt("http://" + r.URL.Host); e != nil {
		return e
	}
	// A consumer that outlives its test must reach neither AWS nor, if we can tell, the next test.
	e := routes.byKey[key]
	switch n := len(routes.active); {
	case e != nil && key == e.accessKey():
	case n > 0:
		e = routes.active[n-1]
		routes.byKey[key] = e
	case mocked || !isAWS || key == "" && !isForUs(r):
		return nil
	}
	return e
}

// activeAt returns the endpoint of a running test with the given URL, or nil. routes must be locked.
func activeAt(url string) *Endpoint {
	for _, e := range slices.Backward(routes.active) {
		if e.URL == url {
			return e
		}
	}
	return nil
}

// redirectSDKs points the AWS SDKs at an endpoint until the test ends.
func redirectSDKs(t testing.TB, e *Endpoint) {
	earlier := os.Getenv("AWS_ENDPOINT_URL")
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
		"AWS_ACCESS_KEY_ID":           e.accessKey(),
		"AWS_SECRET_ACCESS_KEY":       "memsqs",
		"AWS_CONFIG_FILE":             os.DevNull,
		"AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AWS_EC2_METADATA_DISABLED":   "true",
	} {
		t.Setenv(name, value)
	}

	routes.Lock()
	defer routes.Unlock()
	e.earlier.Store(fakeAt(earlier))
	if other := activeAt(earlier); other != nil {
		e.earlier.Store(other.earlier.Load())
	}
	routes.active = append(routes.active, e)
	routes.byKey[e.accessKey()] = e
	t.Cleanup(func() {
		routes.Lock()
		defer routes.Unlock()
		routes.active = slices.DeleteFunc(routes.active, func(other *Endpoint) bool { return other == e })
	})

	// The test may have replaced a hook with a transport of its own.
	if own := *http.DefaultClient; own.Transport != redirected {
		own.Transport = redirect(own.Transport)
		replace(t, &http.DefaultClient, &own)
	}
	if own, ok := http.DefaultTransport.(*http.Transport); ok && own != guarded {
		replace[http.RoundTripper](t, &http.DefaultTransport, refuseAWS(own.Clone()))
	}
}

func (e *Endpoint) accessKey() string { return "memsqs" + e.URL[strings.LastIndex(e.URL, ":")+1:] }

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

// accessKeyOf returns the access key of a request, or "" if it is not signed.
func accessKeyOf(r *http.Request) string {
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	key, _, _ := strings.Cut(credential, "/")
	return key
}

// isForUs reports whether a request is for SQS or SNS.
func isForUs(r *http.Request) bool {
	if accessKeyOf(r) != "" {
		return ourSignature.MatchString(r.Header.Get("Authorization"))
	}
	return awsHost.MatchString(r.URL.Hostname()) && ourHost.MatchString(r.URL.Hostname())
}

// refuseAWS makes t and its clones refuse the requests that belong to an endpoint, and returns t.
func refuseAWS(t *http.Transport) *http.Transport {
	proxy := t.Proxy
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		if e := endpointFor(r, false); e != nil && e.URL != "http://"+r.URL.Host {
			return nil, fmt.Errorf("memsqstest: the test refuses a call to %s; give this client the endpoint %s", r.URL.Host, e.URL)
		}
		if proxy == nil {
			return nil, nil
		}
		return proxy(r)
	}
	return t
}

// redirect returns a transport that gives the endpoints their requests, and next all others. Nil
// means http.DefaultTransport at the time of the request. With a CA bundle, the SDK v1 accepts no
// other type than this.
func redirect(next http.RoundTripper) *http.Transport {
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: new(tls.Config)}
	for _, scheme := range []string{"http", "https", "file", ""} {
		// In a struct with one field, the redirector also gets CloseIdleConnections.
		t.RegisterProtocol(scheme, struct{ http.RoundTripper }{&redirector{t, next}})
	}
	return t
}

type redirector struct {
	outer *http.Transport
	next  http.RoundTripper
}

func (d *redirector) RoundTrip(r *http.Request) (*http.Response, error) {
	next := cmp.Or(d.next, http.DefaultTransport)
	_, isReal := next.(*http.Transport)
	if e := endpointFor(r, !isReal); e != nil {
		return e.Server.RoundTrip(r)
	}
	if c := d.outer.TLSClientConfig; isReal && c != nil && (c.RootCAs != nil || c.Certificates != nil || c.InsecureSkipVerify) {
		return nil, http.ErrSkipAltProtocol // the program has configured outer, as the SDK v1 does
	}
	return next.RoundTrip(r)
}

func (d *redirector) CloseIdleConnections() { (&http.Client{Transport: d.next}).CloseIdleConnections() }
