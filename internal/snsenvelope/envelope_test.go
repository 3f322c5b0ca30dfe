package snsenvelope

import (
	"testing"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/stretchr/testify/assert"
)

func TestBody(t *testing.T) {
	n := Notification{
		MessageID: "id", TopicARN: "topic", Subject: "news", Message: "<a>\"\n\x00",
		Time: time.Date(2030, 1, 2, 4, 4, 5, 0, time.FixedZone("", 3600)),
		Attributes: map[string]memsqs.Attribute{
			"n": {DataType: "Number", StringValue: "1"},
			"b": {DataType: "Binary", BinaryValue: []byte{2, 3, 4}},
		},
		Endpoint: "http://localhost", SubscriptionID: "s",
	}
	assert.JSONEq(t, `{
		"Type": "Notification", "MessageId": "id", "TopicArn": "topic", "Subject": "news",
		"Message": "<a>\"\n\u0000", "Timestamp": "2030-01-02T03:04:05.000Z",
		"SignatureVersion": "1", "Signature": "bWVtc3FzIGRvZXMgbm90IHNpZ24gbWVzc2FnZXM=",
		"SigningCertURL": "http://localhost/SimpleNotificationService-unsigned.pem",
		"UnsubscribeURL": "http://localhost/?Action=Unsubscribe&SubscriptionArn=topic:s",
		"MessageAttributes": {"n": {"Type": "Number", "Value": "1"}, "b": {"Type": "Binary", "Value": "AgME"}}
	}`, n.Body())
	assert.Contains(t, n.Body(), "<a>")

	n.SequenceNumber, n.Subject, n.Attributes = "7", "", nil
	assert.JSONEq(t, `{
		"Type": "Notification", "MessageId": "id", "SequenceNumber": "7", "TopicArn": "topic",
		"Message": "<a>\"\n\u0000", "Timestamp": "2030-01-02T03:04:05.000Z",
		"UnsubscribeURL": "http://localhost/?Action=Unsubscribe&SubscriptionArn=topic:s"
	}`, n.Body())
}
