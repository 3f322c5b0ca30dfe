package checker

import "time"

// A pace says how long the steps of a scenario take. Hours cost nothing in a bubble, but in real
// time each step must be short.
type pace struct {
	poll    time.Duration    // the longest pause between two looks at the state
	restart time.Duration    // the pause before a failed consumer is started again
	settle  time.Duration    // the time for the consumer to finish what it has begun
	backoff time.Duration    // a longer wait for a message's next attempt is cut short
	outages [2]time.Duration // the two parts of the scenario "outage"
	idle    time.Duration    // the time without messages in the scenario "idle"
	stop    time.Duration    // a stop that takes longer hangs
	stuck   time.Duration    // a queue without progress for so long is stuck
	seeds   int              // the default of Options.Seeds
}

// tick is the shortest pause between two looks at the state.
const tick = 5 * time.Millisecond

func (p *profile) pace() pace {
	if p.realTime {
		return pace{
			poll:    tick,
			restart: 100 * time.Millisecond,
			settle:  50 * time.Millisecond,
			backoff: 50 * time.Millisecond,
			outages: [2]time.Duration{time.Second, 300 * time.Millisecond},
			idle:    400 * time.Millisecond,
			stop:    25 * time.Second, // the SDKs pause for up to 20 seconds
			stuck:   50 * time.Second,
			seeds:   2,
		}
	}
	return pace{
		poll:    time.Second,
		restart: time.Second,
		settle:  time.Minute,
		backoff: time.Minute,
		outages: [2]time.Duration{2 * time.Minute, 2 * time.Minute},
		idle:    2 * time.Hour,
		stop:    2 * time.Minute,
		stuck:   time.Hour,
		seeds:   20,
	}
}
