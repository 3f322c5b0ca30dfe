package snshttp

import (
	"encoding/base64"
	"net/url"
	"path"
	"slices"
	"strings"
)

// isWord reports whether s consists of one or more ASCII letters, digits, hyphens and underscores.
func isWord(s string) bool { return s != "" && strings.Trim(s, wordCharacters) == "" }

const wordCharacters = "-_0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// isName reports whether name is a valid topic or queue name of at most maxLength bytes.
func isName(name string, maxLength int) bool {
	return len(name) <= maxLength && isWord(strings.TrimSuffix(name, ".fifo"))
}

func isFIFO(name string) bool { return strings.HasSuffix(name, ".fifo") }

// arn returns the ARN of a topic or a subscription, in the region of the client.
func (c *call) arn(resource string) string {
	return "arn:aws:sns:" + c.Region + ":" + c.host.Account + ":" + resource
}

// queueARN returns the ARN of a queue, in the region of the client.
func (c *call) queueARN(name string) string {
	return "arn:aws:sqs:" + c.Region + ":" + c.host.Account + ":" + name
}

// parseARN parses the ARN of a topic or a subscription, ignoring the account. The first argument
// names the request parameter that holds the ARN, for use in error messages.
func parseARN(parameter, arn string) (region, resource string, err error) {
	part := strings.SplitN(arn, ":", 6)
	if len(part) < 6 {
		return "", "", invalid("%s Reason: An ARN must have at least 6 elements, not %d", parameter, len(part))
	}
	if part[0] != "arn" || part[2] != "sns" {
		return "", "", invalid("%s Reason: %.200s is not an ARN of SNS", parameter, arn)
	}
	return part[3], part[5], nil
}

// queueInARN returns the queue name in arn, or "" if arn is not a valid queue ARN.
func queueInARN(arn string) string {
	part := strings.SplitN(arn, ":", 6)
	isSQS := len(part) == 6 && part[0] == "arn" && part[2] == "sqs"
	if len(arn) > 256 || !isSQS || !isName(part[5], 80) {
		return ""
	}
	return part[5]
}

// queueInURL returns the queue name at the end of a queue URL, or "" if address is not such a URL.
func queueInURL(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || !isName(path.Base(u.Path), 80) {
		return ""
	}
	return path.Base(u.Path)
}

// page returns the next page of the sorted names, with at most 100 names. The token for the
// following page encodes the last name returned, so the token stays valid when names are added or
// removed between calls.
func page(names []string, token string) (part []string, next string, err error) {
	const (
		size   = 100
		prefix = "after:" // tells the server's tokens from invented ones
	)
	decoded, err := base64.URLEncoding.DecodeString(token)
	last, hasPrefix := strings.CutPrefix(string(decoded), prefix)
	isOurs := err == nil && hasPrefix
	if token != "" && !isOurs {
		return nil, "", invalid("NextToken")
	}
	start, found := slices.BinarySearch(names, last)
	if found {
		start++
	}
	part = names[start:]
	if len(part) > size {
		return part[:size], base64.URLEncoding.EncodeToString([]byte(prefix + part[size-1])), nil
	}
	return part, "", nil
}
