package sqshttp

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/text"
)

// A message is a message as clients send it.
type message struct {
	MessageBody             string
	DelaySeconds            *int
	MessageAttributes       map[string]attribute
	MessageSystemAttributes map[string]attribute
	MessageDeduplicationId  *string
	MessageGroupId          *string
}

// An attribute is a message attribute or a message system attribute.
type attribute struct {
	DataType         string
	StringValue      string   `json:",omitempty"`
	BinaryValue      []byte   `json:",omitempty"`
	StringListValues []string `json:",omitempty"`
	BinaryListValues [][]byte `json:",omitempty"`
}

// traceHeader is the only system attribute that clients can send.
const traceHeader = "AWSTraceHeader"

type sendMessageInput struct {
	QueueUrl string
	message
}

type sendMessageOutput struct {
	MessageId                    string
	MD5OfMessageBody             string
	MD5OfMessageAttributes       string `json:",omitempty"`
	MD5OfMessageSystemAttributes string `json:",omitempty"`
	SequenceNumber               string `json:",omitempty"`
}

func (c *call) sendMessage(in *sendMessageInput) (any, error) {
	q, err := c.findForMessages(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	if err := checkFIFOIDs(q, &in.message); err != nil {
		return nil, err
	}
	msg, err := c.sendInput(q, &in.message, "")
	if err != nil {
		return nil, err
	}
	sent, err := q.Send(c.Context(), msg)
	if err != nil {
		return nil, c.queueError(err)
	}
	return in.message.output(sent), nil
}

type sendBatchInput struct {
	QueueUrl string
	Entries  []sendEntry
}

type sendEntry struct {
	Id string
	message
}

type sendBatchOutput struct {
	Successful []sentEntry   `json:",omitempty"`
	Failed     []failedEntry `json:",omitempty"`
}

type sentEntry struct {
	Id string
	sendMessageOutput
}

// sendMessageBatch sends up to 10 messages. If a message breaks a rule, only that message fails,
// except for the rules of checkBatch, checkFIFOIDs and, in a FIFO queue, checkDelay.
func (c *call) sendMessageBatch(in *sendBatchInput) (any, error) {
	q, err := c.findForMessages(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	ids := make([]string, len(in.Entries))
	for i := range in.Entries {
		ids[i] = in.Entries[i].Id
	}
	if err := c.checkBatch(ids); err != nil {
		return nil, err
	}

	errs := make([]error, len(in.Entries))
	var messages []memsqs.SendInput
	var indexes []int // of the messages in in.Entries
	size := 0
	for i := range in.Entries {
		m := &in.Entries[i].message
		if err := checkFIFOIDs(q, m); err != nil { // rules 11.8, 13.1
			return nil, invalidParameterValue.errorf("%s", err.message)
		}
		if err := checkDelay(q, m); err != nil && q.FIFO() { // rule 11.9
			return nil, err
		}
		var msg memsqs.SendInput
		msg, errs[i] = c.sendInput(q, m, c.entryPrefix(i))
		size += msg.Size()
		if errs[i] == nil {
			messages, indexes = append(messages, msg), append(indexes, i)
		}
	}
	if size > 1<<20 {
		return nil, batchRequestTooLong.errorf("Batch requests cannot be longer than 1048576 bytes. You have sent %d bytes.", size)
	}
	results := make([]memsqs.SendResult, len(in.Entries))
	if len(messages) > 0 {
		sent, err := q.SendBatch(c.Context(), messages)
		refused, ok := errors.AsType[*memsqs.BatchError](err)
		if err != nil && !ok {
			return nil, c.queueError(err)
		}
		for i, index := range indexes {
			results[index] = sent[i]
			if ok {
				errs[index] = c.queueError(refused.Failed[i])
			}
		}
	}

	var out sendBatchOutput
	for i := range in.Entries {
		if e := &in.Entries[i]; errs[i] != nil {
			out.Failed = append(out.Failed, failed(e.Id, errs[i]))
		} else {
			out.Successful = append(out.Successful, sentEntry{e.Id, e.message.output(results[i])})
		}
	}
	return out, nil
}

// checkFIFOIDs refuses a message that lacks an id in a FIFO queue (rules 11.8, 12.1, 13.1).
func checkFIFOIDs(q memsqs.AnyQueue, m *message) *apiError {
	switch {
	case !q.FIFO():
	case m.MessageGroupId == nil:
		return missing("MessageGroupId")
	case m.MessageDeduplicationId == nil && !q.Config().ContentBasedDeduplication:
		return invalidParameterValue.errorf("The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly")
	}
	return nil
}

const notForThisType = "The request include parameter that is not valid for this queue type."

// checkDelay refuses a delay that a message cannot have.
func checkDelay(q memsqs.AnyQueue, m *message) error {
	switch delay := m.DelaySeconds; {
	case delay == nil:
	case *delay < 0 || *delay > 900: // rule 5.2
		return invalidValue("DelaySeconds", *delay, "DelaySeconds must be >= 0 and <= 900.")
	case *delay > 0 && q.FIFO(): // rule 5.3
		return invalidValue("DelaySeconds", *delay, notForThisType)
	}
	return nil
}

// sendInput returns a message as the queue takes it, or refuses it. It checks the rules that the
// queue does not know, and those for which SQS has an error text of its own. In a batch, prefix
// names the entry.
func (c *call) sendInput(q memsqs.AnyQueue, m *message, prefix string) (msg memsqs.SendInput, err error) {
	msg.Body = m.MessageBody
	for name, a := range m.MessageAttributes {
		if msg.Attributes == nil {
			msg.Attributes = make(map[string]memsqs.Attribute)
		}
		msg.Attributes[name] = memsqs.Attribute{DataType: a.DataType, StringValue: a.StringValue, BinaryValue: a.BinaryValue}
	}

	switch err := checkDelay(q, m); {
	case m.MessageBody == "": // rule 1.1
		return msg, missing(prefix + "MessageBody")
	case err != nil:
		return msg, err
	case m.MessageDeduplicationId != nil && !q.FIFO(): // rule 1.4
		return msg, invalidValue("MessageDeduplicationId", *m.MessageDeduplicationId, notForThisType)
	case m.DelaySeconds != nil:
		msg.Delay = new(time.Duration(*m.DelaySeconds) * time.Second)
	}
	if msg.GroupID, err = checkID("MessageGroupId", m.MessageGroupId); err != nil { // rules 1.5, 12.2
		return msg, err
	}
	if msg.DeduplicationID, err = checkID("MessageDeduplicationId", m.MessageDeduplicationId); err != nil {
		return msg, err
	}

	if limit := q.Config().MaxMessageSize; msg.Size() > limit { // rules 2.1, 11.2
		verb := "are invalid"
		if prefix != "" {
			verb = "cannot be validated"
		}
		return msg, invalidParameterValue.errorf("One or more parameters %s. Reason: Message must be shorter than %d bytes.", verb, limit)
	}
	if err := c.checkMessageAttributes(m); err != nil {
		return msg, err
	}
	msg.TraceHeader = cmp.Or(m.MessageSystemAttributes[traceHeader].StringValue, c.traceHeader())
	return msg, nil
}

// traceHeader returns the trace id of the request, if a message can contain it (rule 4.5).
func (c *call) traceHeader() string {
	if id := c.Header.Get("X-Amzn-Trace-Id"); text.IndexDisallowed(id) < 0 {
		return id
	}
	return ""
}

// checkID returns an id, or refuses one that is given and not valid. An empty one is not.
func checkID(parameter string, id *string) (string, error) {
	if id == nil {
		return "", nil
	}
	if !text.IsID(*id) {
		return "", invalidValue(parameter, *id, parameter+" can only include alphanumeric and punctuation characters. 1 to 128 in length.")
	}
	return *id, nil
}

// checkMessageAttributes refuses attributes for which SQS has an error text of its own.
func (c *call) checkMessageAttributes(m *message) error {
	if n := len(m.MessageAttributes); n > 10 {
		return invalidParameterValue.errorf("Number of message attributes [%d] exceeds the allowed maximum [10].", n)
	}
	for _, name := range slices.Sorted(maps.Keys(m.MessageAttributes)) {
		a := m.MessageAttributes[name]
		base, _, _ := strings.Cut(a.DataType, ".")
		switch {
		case name == "":
			return invalidParameterValue.errorf("The request must contain non-empty message attribute name.")
		case len(a.StringListValues)+len(a.BinaryListValues) > 0: // rule 3.7
			return unsupportedOperation.errorf("Message attribute list values in %s operation are not supported.", c.operation)
		case base != "String" && base != "Number" && base != "Binary":
			return invalidParameterValue.errorf("The type of message (user) attribute '%s' is invalid. You must use only the following supported type prefixes: Binary, Number, String.", name)
		case a.StringValue == "" && len(a.BinaryValue) == 0: // rule 3.6
			return invalidParameterValue.errorf("Message (user) attribute '%s' must contain a non-empty value of type '%s'.", name, a.DataType)
		case base == "Number" && !text.IsNumber(a.StringValue):
			return invalidParameterValue.errorf("Can't cast the value of message (user) attribute '%s' to a number.", name)
		}
	}
	for name, a := range m.MessageSystemAttributes {
		if name != traceHeader { // rule 4.4
			return invalidParameterValue.errorf("Message system attribute name '%s' is invalid.", name)
		}
		if a.DataType != "String" || a.StringValue == "" {
			return invalidParameterValue.errorf("Message system attribute '%s' must be a non-empty String.", name)
		}
	}
	return nil
}

// output returns the answer to the client that has sent m.
func (m *message) output(sent memsqs.SendResult) sendMessageOutput {
	return sendMessageOutput{
		MessageId:                    sent.MessageID,
		MD5OfMessageBody:             md5OfBody(m.MessageBody),
		MD5OfMessageAttributes:       md5OfAttributes(m.MessageAttributes),
		MD5OfMessageSystemAttributes: md5OfAttributes(m.MessageSystemAttributes),
		SequenceNumber:               sent.SequenceNumber,
	}
}

// md5OfBody returns the MD5 of a body in hexadecimal (rule 26.1).
func md5OfBody(body string) string { return fmt.Sprintf("%x", md5.Sum([]byte(body))) }

// md5OfAttributes returns the MD5 of attributes in hexadecimal, or "" if there are none (rules 26.2,
// 26.3, 26.4). SDKs compute it as well and compare.
func md5OfAttributes(attributes map[string]attribute) string {
	if len(attributes) == 0 {
		return ""
	}
	var b []byte
	add := func(s string) {
		b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
		b = append(b, s...)
	}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		a := attributes[name]
		add(name)
		add(a.DataType)
		if len(a.BinaryValue) > 0 {
			b = append(b, 2)
			add(string(a.BinaryValue))
		} else {
			b = append(b, 1)
			add(a.StringValue)
		}
	}
	return fmt.Sprintf("%x", md5.Sum(b))
}

// entryPrefix returns what errors have before the name of a parameter in an entry of a batch (rule 11.7).
func (c *call) entryPrefix(i int) string { return fmt.Sprintf("%sRequestEntry.%d.", c.operation, i+1) }

// checkBatch refuses a whole batch for its number of entries or their ids (rule 11.1).
func (c *call) checkBatch(ids []string) error {
	switch n := len(ids); {
	case n == 0:
		return emptyBatchRequest.errorf("There should be at least one %sRequestEntry in the request.", c.operation)
	case n > 10:
		return batchTooLarge(n)
	}
	for i, id := range ids {
		if !isWord(id) || len(id) > 80 {
			return invalidBatchEntryID.errorf("A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at most 80 letters long.")
		}
		if slices.Contains(ids[:i], id) {
			return batchEntryIDsNotDistinct.errorf("Id %s repeated.", id)
		}
	}
	return nil
}

// A failedEntry is an entry of a batch that failed (rule 11.6).
type failedEntry struct {
	Id          string
	SenderFault bool
	Code        string
	Message     string
}

func failed(id string, err error) failedEntry {
	e, ok := errors.AsType[*apiError](err)
	if !ok { // a test has asked for it
		e = unavailable.errorf("%v", err)
	}
	return failedEntry{id, e.faultType() == "Sender", e.code, e.message}
}
