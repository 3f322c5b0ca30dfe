package snshttp

import (
	"fmt"

	"github.com/memsqs/memsqs/internal/query"
)

// An errorCode is an SNS error code. The error messages in this package use the wording of AWS
// wherever it is known.
type errorCode string

const (
	batchEntryIDsNotDistinct  errorCode = "BatchEntryIdsNotDistinct"
	batchRequestTooLong       errorCode = "BatchRequestTooLong"
	emptyBatchRequest         errorCode = "EmptyBatchRequest"
	filterPolicyLimitExceeded errorCode = "FilterPolicyLimitExceeded"
	invalidBatchEntryID       errorCode = "InvalidBatchEntryId"
	invalidParameter          errorCode = "InvalidParameter"
	notFound                  errorCode = "NotFound"
	parameterValueInvalid     errorCode = "ParameterValueInvalid"
	resourceNotFound          errorCode = "ResourceNotFound"
	subscriptionLimitExceeded errorCode = "SubscriptionLimitExceeded"
	tagLimitExceeded          errorCode = "TagLimitExceeded"
	throttling                errorCode = "Throttling" // the SDKs retry after this code
	tooManyEntries            errorCode = "TooManyEntriesInBatchRequest"
	topicLimitExceeded        errorCode = "TopicLimitExceeded"
	validationError           errorCode = "ValidationError"
)

var (
	errNoTopic        = notFound.errorf("Topic does not exist")
	errNoSubscription = notFound.errorf("Subscription does not exist")
)

func (c errorCode) errorf(format string, args ...any) error {
	return &query.Error{Status: query.SNSStatus(string(c)), Code: string(c), Message: fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) error {
	return invalidParameter.errorf("Invalid parameter: "+format, args...)
}

// invalidAttribute returns the error for an invalid attribute of a topic or a subscription.
func (c *call) invalidAttribute(format string, args ...any) error {
	if c.creates() {
		return invalid("Attributes Reason: "+format, args...)
	}
	return invalid(format, args...)
}

func (c *call) unknownAttribute(name string) error {
	if c.creates() {
		return c.invalidAttribute("Unknown attribute %.100s", name)
	}
	return invalid("AttributeName")
}

// creates reports whether the call is CreateTopic or Subscribe. These two operations take a map of
// attributes instead of one AttributeName, and AWS uses different error messages for them.
func (c *call) creates() bool { return c.Operation == "CreateTopic" || c.Operation == "Subscribe" }

// notServed returns the error for a parameter that needs an SNS feature that memsqs lacks.
func notServed(parameter, feature string) error {
	return invalid("%s Reason: memsqs does not serve %s. It serves topics that deliver to SQS queues, with the protocol sqs.", parameter, feature)
}
