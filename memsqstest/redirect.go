package memsqstest

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
)

var (
	// sdkVariable matches the variables that could give an SDK other credentials or another
	// endpoint. Programs have variables of their own that start with AWS_, too.
	sdkVariable = regexp.MustCompile(`^AWS_((DEFAULT_)?PROFILE|(ACCESS|SECRET)_KEY|(SESSION|SECURITY)_TOKEN|CA_BUNDLE|` +
		`IGNORE_CONFIGURED_ENDPOINT_URLS|USE_\w+_ENDPOINT|(ENDPOINT_URL|ROLE|WEB_IDENTITY|CONTAINER|BEARER_TOKEN)_\w+)$`)

	awsHost      = regexp.MustCompile(`(?i)\.(amazonaws\.(com|com\.cn|eu)|api\.aws|amazonwebservices\.com\.cn)\.?$`)
	ourSignature = regexp.MustCompile(`/(sqs|sns)/aws4_request`)
)

// redirectSDKs points the AWS SDKs at an endpoint until the test ends.
func redirectSDKs(t testing.TB, e *Endpoint) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); sdkVariable.MatchString(name) {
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

	// A session of the SDK v1 keeps the pointer to the default client. So a consumer that outlives
	// the test stays with this endpoint.
	client, transport := http.DefaultClient, http.DefaultTransport
	t.Cleanup(func() { http.DefaultClient, http.DefaultTransport = client, transport })
	redirected := *client
	redirected.Transport = &redirector{aws: e.Server, other: cmp.Or(client.Transport, transport)}
	http.DefaultClient = &redirected

	// The default transport keeps its type, which programs assert in order to clone it.
	if original, ok := transport.(*http.Transport); ok {
		guarded := original.Clone()
		guarded.Proxy = func(r *http.Request) (*url.URL, error) {
			if isForAWS(r) && "http://"+r.URL.Host != e.URL {
				return nil, fmt.Errorf("memsqstest: the test refuses a call to %s; give this client the endpoint %s", r.URL.Host, e.URL)
			}
			if original.Proxy == nil {
				return nil, nil
			}
			return original.Proxy(r)
		}
		http.DefaultTransport = guarded
	}
}

// isForAWS reports whether a request is for a host of AWS, or for SQS or SNS at any host.
func isForAWS(r *http.Request) bool {
	return awsHost.MatchString(r.URL.Hostname()) || ourSignature.MatchString(r.Header.Get("Authorization"))
}

// A redirector separates the requests for AWS from the others.
type redirector struct{ aws, other http.RoundTripper }

func (d *redirector) RoundTrip(r *http.Request) (*http.Response, error) {
	if isForAWS(r) {
		return d.aws.RoundTrip(r)
	}
	return d.other.RoundTrip(r)
}
