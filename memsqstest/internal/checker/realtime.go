package checker

import (
	"testing"
	"time"
)

// A realTimeRunner plays trials without a bubble. They share one endpoint, because the consumer may
// keep its client.
type realTimeRunner struct {
	t    *testing.T // the test that has called CheckConsumer
	host Host

	endpoint Endpoint // nil before the first trial, and after a consumer has outlived its trial
	previous *handler // the handler of the latest trial at that endpoint

	// keepPorts keeps all ports open until the process ends, because a consumer may still run. A
	// refused connection could make it spin, or end the process.
	keepPorts bool
}

func (rt *realTimeRunner) play(t *testing.T, r *trial) {
	neverStops := r.profile.skips(stopDuringWork)
	if rt.endpoint == nil {
		rt.endpoint = rt.host.Serve(rt.t, r.profile.Loopback, neverStops)
	}
	rt.endpoint.Reset(handlerTime(r))
	r.endpoint = rt.endpoint
	if !r.setUp(t, rt.host) {
		return
	}
	if rt.previous != nil {
		rt.previous.next.Store(r.handler)
	}
	rt.previous = r.handler
	r.play()

	// A consumer can be alive without making calls: it has not returned, or it works in the background.
	mayRun := r.consumer.anyProcess(func(s processState) bool {
		return !s.returned || s.returnedEarly && neverStops
	})
	faultless := !r.findings.hasFaults() && len(r.profile.knownFaults) == 0
	stopIsChecked := r.seen.get().handles && !neverStops && faultless
	outlives := !stopIsChecked && stillCalls(r.queue, rt.endpoint)
	if mayRun || outlives {
		rt.keepPorts = true
	}
	rt.endpoint.KeepPort(rt.keepPorts)
	if outlives { // it must not take the messages of the next trial
		rt.close()
	}
}

func (rt *realTimeRunner) close() {
	if rt.endpoint != nil {
		rt.endpoint.Close()
		rt.endpoint = nil
		rt.previous = nil
	}
}

// handlerTime returns how long the consumer may keep a message outside of Env.Handle before the
// clock of the endpoint skips. The first scenario measures how much the consumer needs.
func handlerTime(r *trial) time.Duration {
	const least, most = 400 * time.Millisecond, 6 * time.Second
	if r.scenario.first {
		return most
	}
	return min(least+2*r.profile.took, most)
}

// stillCalls reports whether a consumer that was told to stop goes on calling the queue.
func stillCalls(q *Queue, e Endpoint) bool {
	const nextCall = 50 * time.Millisecond
	e.EndPolls()
	time.Sleep(nextCall)
	before := q.Log.CallSummary().Count
	time.Sleep(nextCall)
	return q.Stats().Waiting > 0 || q.Log.CallSummary().Count > before+1 // one call can be late
}
