package memsqstest

import (
	"fmt"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
)

// A scenario is a situation that a consumer meets in production. After play, the trial waits until
// the queue is empty, stops the consumer, and accounts for each message.
type scenario struct {
	name, about string
	first       bool // its outcome decides about the others
	needsHandle bool
	fifo        bool
	slow        bool // a handler outlasts the visibility timeout
	maxReceives int  // zero means 5, which AWS recommends
	cures       cures
	play        func(*trial)
}

// cures replace the usual cures of some faults.
type cures map[*kind]string

// busyTime is how long a handler takes when a stop must meet it. Ten of them fit into the default
// timeout of Lambda.
const busyTime = 200 * time.Millisecond

var scenarios = []scenario{{
	name:  "first message",
	about: "one good message, and nothing fails",
	first: true,
	play: func(r *trial) {
		r.put(1, task{})
		r.start()
	},
}, {
	name:        "poison message",
	about:       "the handler always fails for a message",
	needsHandle: true,
	cures:       cures{stuckQueue: "after a failure, leave the message to the queue and go on receiving"},
	play: func(r *trial) {
		r.put(1, task{failures: always})
		r.start()
	},
}, {
	name:        "one bad message",
	about:       "the handler always fails for one message among good ones",
	needsHandle: true,
	cures:       cures{healthyDeadLetter: "go on with a batch after a failure (in FIFO, with its other groups), and delete its good messages; in Lambda, use ReportBatchItemFailures"},
	play: func(r *trial) {
		r.put(2, task{})
		r.put(1, task{failures: always})
		r.put(2, task{})
		r.start()
	},
}, {
	name:        "failed batch",
	about:       "the handler fails once for each of twelve messages",
	needsHandle: true,
	maxReceives: 100,
	cures:       cures{stuckQueue: "free a worker's slot after a failure, too"},
	play: func(r *trial) {
		r.put(12, task{failures: 1}) // more than a batch can have
		r.start()
	},
}, {
	name:        "twenty failures",
	about:       "the handler fails twenty times for a message, and then succeeds",
	needsHandle: true,
	maxReceives: 100,
	cures:       cures{lostMessage: "do not delete a message after some attempts; the redrive policy moves it to the dead-letter queue"},
	play: func(r *trial) {
		r.put(1, task{failures: 20})
		r.start()
	},
}, {
	name:        "slow handler",
	about:       "the first attempt takes longer than the visibility timeout",
	needsHandle: true,
	slow:        true,
	maxReceives: 100,
	play: func(r *trial) {
		r.put(1, task{outlasts: true})
		r.start()
	},
}, {
	name:  "attributes",
	about: "messages have attributes of every type",
	cures: cures{healthyDeadLetter: "look at the DataType: it can have a label, and a Binary has no StringValue"},
	play: func(r *trial) {
		for _, a := range []memsqs.Attribute{
			{DataType: "String", StringValue: "grüße <&> 😀"},
			{DataType: "String.Array", StringValue: `["a", 1]`},
			{DataType: "Number", StringValue: "12345678901234567890123456789012345678"},
			{DataType: "Number.float", StringValue: "-1.5"},
			{DataType: "Binary", BinaryValue: []byte{0, 0xff}},
			{DataType: "Binary.gif", BinaryValue: []byte("GIF89a")},
		} {
			r.put(1, task{change: func(in *memsqs.SendInput) {
				if len(in.Attributes) < 10 {
					in.Attributes["example"] = a
				}
			}})
		}
		r.start()
	},
}, {
	name:  "large message",
	about: "a message has 1 MiB",
	cures: cures{healthyDeadLetter: "allow 1 MiB in each buffer; a bufio.Scanner stops at 64 KiB"},
	play: func(r *trial) {
		r.put(1, task{change: pad})
		r.start()
	},
}, {
	name:  "throttled call",
	about: "two receives are throttled, and a delete fails",
	play: func(r *trial) {
		r.queue.Fail(2, "ReceiveMessage", Code("RequestThrottled"))
		r.queue.Fail(1, "DeleteMessage", Code("InternalError"))
		r.put(2, task{})
		r.start()
	},
}, {
	name:  "lost answer",
	about: "a receive and a delete take effect, but their answers get lost",
	play: func(r *trial) {
		r.queue.Fail(1, "ReceiveMessage", LostAnswer)
		r.queue.Fail(1, "DeleteMessage", LostAnswer)
		r.put(1, task{})
		r.start()
		r.drain()
		r.put(1, task{})
	},
}, {
	name:  "duplicate delivery",
	about: "SQS delivers a message twice",
	play: func(r *trial) {
		r.queue.Fail(1, "ReceiveMessage", Duplicate)
		r.put(1, task{})
		r.start()
		r.drain()
		r.put(1, task{}) // comes after the duplicate
	},
}, {
	name:        "outage",
	about:       "all calls for messages fail for a while",
	maxReceives: 100,
	play: func(r *trial) {
		r.start()
		r.waitForPoll()
		// The SDKs do not retry the first error, so their pauses do not hide a busy loop.
		for _, code := range []string{"AccessDenied", "ServiceUnavailable"} {
			repair := r.queue.Fail(-1, "", Code(code))
			r.put(1, task{})
			r.sleep(r.pace.outage)
			repair()
		}
	},
}, {
	name:  "stop",
	about: "the consumer stops in the middle of its work, and starts again later",
	cures: cures{lostMessage: "on a stop, delete only the messages whose handlers have succeeded"},
	play: func(r *trial) {
		r.put(5, task{takes: busyTime})
		r.stopWhenBusy()
		r.sleep(r.pace.settle)
		r.start()
	},
}, {
	name:  "message during stop",
	about: "messages arrive just after the consumer is told to stop",
	play: func(r *trial) {
		r.start()
		r.waitForPoll()
		r.consumer.cancel()
		time.Sleep(time.Millisecond)
		r.put(3, task{takes: busyTime})
		r.interrupt()
		r.sleep(r.pace.settle)
		r.start()
	},
}, {
	name:        "quick restart",
	about:       "three times, the consumer stops in the middle of its work and starts again at once",
	maxReceives: 10,
	cures:       cures{stuckQueue: "release everything that the next start needs before returning"},
	play: func(r *trial) {
		for range 3 {
			r.put(2, task{takes: busyTime})
			r.stopWhenBusy()
		}
		r.start()
	},
}, {
	name:        "slow group",
	about:       "a message arrives while one of another group is being handled",
	needsHandle: true,
	fifo:        true,
	play: func(r *trial) {
		slow := r.put(1, task{takes: 2500 * time.Millisecond})
		r.start()
		r.wait(r.pace.stuck, func() bool { return r.stateOf(slow).attempts > 0 })
		r.put(1, task{overtakes: slow})
	},
}, {
	name:        "group order",
	about:       "the handler fails once for the second of four messages of a group",
	needsHandle: true,
	fifo:        true,
	maxReceives: 10,
	play: func(r *trial) {
		r.put(1, task{group: "customer"})
		r.put(1, task{group: "customer", failures: 1})
		r.put(2, task{group: "customer"})
		r.start()
	},
}}

// seedScenario returns a scenario with random failures.
func seedScenario(seed int, fifo bool) scenario {
	return scenario{
		name:        fmt.Sprint("seed ", seed),
		about:       "a fifth of all calls fail at random",
		fifo:        fifo,
		maxReceives: 1000,
		play: func(r *trial) {
			r.queue.FailRandomly(uint64(seed), 0.2, "", Any)
			r.start()
			for i := range 3 {
				r.put(2, task{group: fmt.Sprint("customer-", i%2)})
				r.sleep(r.pace.restart)
			}
		},
	}
}

// pad makes a message as large as it can be, without changing its meaning: with white space in
// JSON, and otherwise with an attribute.
func pad(in *memsqs.SendInput) {
	missing := max(0, 1<<20-in.Size())
	if rest, ok := strings.CutPrefix(in.Body, "{"); ok {
		in.Body = "{" + strings.Repeat(" ", missing) + rest
	} else if missing -= len("padding" + "String"); missing > 0 && len(in.Attributes) < 10 {
		in.Attributes["padding"] = memsqs.Attribute{DataType: "String", StringValue: strings.Repeat("x", missing)}
	}
}
