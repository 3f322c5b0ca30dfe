// Package query implements the AWS Query protocol for packages sqshttp and snshttp. A request is a
// URL-encoded form, and a reply is XML.
//
// The input and the output of an operation are structs. Their fields can be strings, ints, bools,
// byte slices, lists, maps with string keys, structs, and pointers to these types. The tag
// `query:"name"` renames a field.
package query

import (
	"net/http"
	"reflect"
	"strings"
)

// A Protocol is the variant of the Query protocol that a service uses.
type Protocol int

const (
	SQS Protocol = iota // lists and maps are flat, as in Tag.1.Key
	SNS                 // lists have members and maps have entries, as in Tags.member.1.Key
	STS                 // implemented only for replies that have no lists or maps
)

func (p Protocol) namespace() string {
	switch p {
	case SNS:
		return "http://sns.amazonaws.com/doc/2010-03-31/"
	case STS:
		return "https://sts.amazonaws.com/doc/2011-06-15/"
	}
	return "http://queue.amazonaws.com/doc/2012-11-05/"
}

// An Error is the error response to a refused call.
type Error struct {
	Status  int // the HTTP status code
	Code    string
	Message string
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// SNSStatus returns the HTTP status of an error of SNS that the client has caused. The statuses come
// from the model of SNS in the AWS SDK.
func SNSStatus(code string) int {
	switch code {
	case "AuthorizationError", "FilterPolicyLimitExceeded", "InvalidSecurity", "KMSOptInRequired",
		"ReplayLimitExceeded", "SubscriptionLimitExceeded", "TopicLimitExceeded":
		return http.StatusForbidden
	case "NotFound", "ResourceNotFound":
		return http.StatusNotFound
	case "Throttled":
		return http.StatusTooManyRequests
	}
	return http.StatusBadRequest
}

// FaultType returns "Receiver" if an HTTP status means a server error, and otherwise "Sender".
func FaultType(status int) string {
	if status >= http.StatusInternalServerError {
		return "Receiver"
	}
	return "Sender"
}

// A codec reads the input and writes the output of an operation.
type codec struct {
	protocol  Protocol
	operation string
}

// name returns the name that a struct field has in requests and replies. SQS repeats the singular
// name for each element of a list or a map, so the field Tags becomes Tag (rule 24.3).
func (c codec) name(f reflect.StructField) string {
	switch k := f.Type.Kind(); {
	case f.Tag.Get("query") != "":
		return f.Tag.Get("query")
	case c.protocol == SNS:
	case f.Name == "Entries":
		return c.operation + "RequestEntry"
	case f.Name == "Successful" || f.Name == "Results":
		return c.operation + "ResultEntry"
	case f.Name == "Failed":
		return "BatchResultErrorEntry"
	case f.Name == "Actions":
		return "ActionName"
	case k == reflect.Map || k == reflect.Slice:
		return strings.TrimSuffix(f.Name, "s")
	}
	return f.Name
}

// mapNames returns the names that the protocol uses for the key and the value of a map entry. They
// depend on the map's name: for example, SQS tags use "Key" and "Value".
func (c codec) mapNames(name string) (key, value string) {
	switch {
	case c.protocol == SNS && name != "MessageAttributes":
		return "key", "value"
	case strings.HasPrefix(name, "Tag"):
		return "Key", "Value"
	}
	return "Name", "Value"
}
