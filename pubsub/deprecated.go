package pubsub

import (
	"time"

	"github.com/memsqs/memsqs"
)

// deadLetterQueue returns DeadLetterQueue, or the field that it replaces.
func (c *Consumer) deadLetterQueue() Sender {
	if c.DeadLetterQueue != nil {
		return c.DeadLetterQueue
	}
	return c.DeadLetter
}

// checkDeprecated refuses deprecated fields that are out of range.
func (c *Consumer) checkDeprecated() error {
	bad := memsqs.ErrInvalidParameterValue
	switch least := max(c.VisibilityTimeout, time.Second); {
	case c.MaxMessages < 0 || c.MaxMessages > maxBatchEntries:
		return refuse(bad, "MaxMessages is %d; it must be 1 to 10, or 0 for 10", c.MaxMessages)
	case c.WaitTime < 0 || c.WaitTime > maxWaitTime:
		return refuse(bad, "WaitTime is %v; it must be 0 to %v", c.WaitTime, maxWaitTime)
	case c.MaxVisibility != 0 && c.MaxVisibility < least || c.MaxVisibility > maxVisibility:
		return refuse(bad, "MaxVisibility is %v; it must be %v to %v, or 0 for the most", c.MaxVisibility, least, maxVisibility)
	}
	return nil
}
