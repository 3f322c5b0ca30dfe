package sqshttp

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A credential is the first part of a signature, as in AKIDEXAMPLE/20060102/us-east-1/sqs/aws4_request.
type credential string

// credentialOf returns the credential in a request, or "".
func credentialOf(r *http.Request) credential {
	if _, rest, ok := strings.Cut(r.Header.Get("Authorization"), "Credential="); ok {
		value, _, _ := strings.Cut(rest, ",")
		return credential(strings.TrimSpace(value))
	}
	if strings.Contains(r.URL.RawQuery, "X-Amz-Credential=") {
		return credential(r.URL.Query().Get("X-Amz-Credential"))
	}
	return ""
}

// scope returns the region and the service that the credential names, or empty strings if the
// credential is malformed.
func (c credential) scope() (region, service string) {
	if part := strings.SplitN(string(c), "/", 6); len(part) == 5 {
		return part[2], part[3]
	}
	return "", ""
}

const (
	algorithm  = "AWS4-HMAC-SHA256"
	dateFormat = "20060102T150405Z"
)

// verify refuses a request without a valid AWS Signature Version 4, unless Options.Verify is empty.
// The signature is in the Authorization header, or in the URL if the request is presigned.
func (c *call) verify() error {
	if len(c.server.opts.Verify) == 0 {
		return nil
	}
	query := c.URL.Query()
	header := c.Header.Get("Authorization")
	var date, signedHeaders, signature string
	expires := 15 * time.Minute
	switch {
	case header != "":
		scheme, rest, _ := strings.Cut(header, " ")
		if scheme != algorithm {
			return incompleteSignature.errorf("Authorization header must begin with %s.", algorithm)
		}
		date = c.Header.Get("X-Amz-Date")
		for part := range strings.SplitSeq(rest, ",") {
			switch name, value, _ := strings.Cut(strings.TrimSpace(part), "="); name {
			case "SignedHeaders":
				signedHeaders = value
			case "Signature":
				signature = value
			}
		}
	case query.Has("X-Amz-Signature"):
		date = query.Get("X-Amz-Date")
		signedHeaders = query.Get("X-Amz-SignedHeaders")
		signature = query.Get("X-Amz-Signature")
		if query.Has("X-Amz-Expires") { // the signer of the AWS SDK for Go adds none by itself
			seconds, _ := strconv.Atoi(query.Get("X-Amz-Expires"))
			expires = time.Duration(min(seconds, 7*24*3600)) * time.Second
		}
	default:
		return accessDenied.errorf("Access to the resource %s is denied: the request has no signature.", c.URL.Path)
	}

	scope := strings.Split(string(credentialOf(c.Request)), "/")
	signedAt, err := time.Parse(dateFormat, date)
	if len(scope) != 5 || err != nil || signedHeaders == "" || signature == "" {
		return incompleteSignature.errorf("The signature needs a Credential with 5 parts, SignedHeaders, a Signature, and an X-Amz-Date like %s.", dateFormat)
	}
	secret := c.server.opts.Verify[scope[0]]
	if secret == "" {
		return unrecognizedClient.errorf("The security token included in the request is invalid.")
	}
	if scope[1] != date[:8] || scope[3] != c.service || scope[4] != "aws4_request" {
		return invalidSignature.errorf("Credential should be scoped to %s/%s/%s/aws4_request.", date[:8], scope[2], c.service)
	}
	if now := c.server.now(); now.Sub(signedAt) > expires || signedAt.Sub(now) > 15*time.Minute {
		return invalidSignature.errorf("Signature expired or not yet current: it is of %s, and it is now %s.", date, now.UTC().Format(dateFormat))
	}
	names := strings.Split(signedHeaders, ";")
	hasRepeats := len(slices.Compact(slices.Clone(names))) != len(names)
	if !slices.Contains(names, "host") || !slices.IsSorted(names) || hasRepeats {
		return invalidSignature.errorf("The signed headers must be sorted, and 'host' must be one of them.")
	}
	for name := range c.Header {
		name = strings.ToLower(name)
		if strings.HasPrefix(name, "x-amz-") && !slices.Contains(names, name) {
			return invalidSignature.errorf("The header %s must be signed.", name)
		}
	}

	key := []byte("AWS4" + secret)
	for _, part := range append(scope[1:], algorithm+"\n"+date+"\n"+strings.Join(scope[1:], "/")+"\n"+hash(c.canonical(names))) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	if !hmac.Equal([]byte(hex.EncodeToString(key)), []byte(signature)) {
		return invalidSignature.errorf("The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details.")
	}
	return nil
}

func hash[Text string | []byte](s Text) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:])
}

// canonical returns the canonical request, which is the text that clients hash and sign. It
// includes the headers with the given names.
func (c *call) canonical(names []string) string {
	var query []string
	for pair := range strings.SplitSeq(c.URL.RawQuery, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if name != "" && name != "X-Amz-Signature" {
			query = append(query, escapeAgain(name)+"\x00"+escapeAgain(value))
		}
	}
	// The zero byte sorts before all other bytes, so this sorts by name and then by value.
	slices.Sort(query)
	lines := []string{
		cmp.Or(c.Method, http.MethodGet),
		cmp.Or(strings.ReplaceAll(escapeURL(c.URL.EscapedPath()), "%2F", "/"), "/"), // clients escape the path twice
		strings.ReplaceAll(strings.Join(query, "&"), "\x00", "="),
	}
	for _, name := range names {
		var values []string
		for _, value := range c.Header.Values(name) {
			values = append(values, strings.Join(strings.Fields(value), " "))
		}
		value := strings.Join(values, ",")
		switch {
		case name == "host":
			value = cmp.Or(c.Host, c.URL.Host)
		case name == "content-length" && value == "":
			value = strconv.FormatInt(c.ContentLength, 10)
		}
		lines = append(lines, name+":"+value)
	}
	return strings.Join(append(lines, "", strings.Join(names, ";"), hash(c.body)), "\n")
}

// escapeURL escapes all characters except letters, digits and "-_.~".
func escapeURL(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// escapeAgain unescapes a name or value of a query and escapes it again with escapeURL, so that the
// result does not depend on how the client escaped it.
func escapeAgain(s string) string {
	plain, err := url.QueryUnescape(s)
	if err != nil {
		return s
	}
	return escapeURL(plain)
}
