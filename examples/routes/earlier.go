package main

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// resumeEarlier lets buckets from earlier versions of this job resume. Earlier versions sorted
// flights with a map and timers, so pending timers must still pass their flights to next.
func resumeEarlier(p *sabot.Proc[route, flight, spell], next func(at time.Time) (first bool)) {
	pending := sabot.NewMap[time.Time, int64](p, "pending")
	p.Timer("release", sabot.ByEventTime, func(at time.Time) error {
		pending.Remove(at)
		next(at)
		return nil
	})
}
