package join

import (
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// applyTTL makes the rows of side i expire after a TTL, unless they expire anyway. As with any
// expiry, neither input may be a changelog.
func (j *joinPlan) applyTTL(i int, ttl time.Duration) {
	s, in := &j.sides[i], j.names.in
	if ttl == 0 || s.expiry.ends() || !s.isOrdered || in[0].Changelog || in[1].Changelog {
		return
	}
	s.expiry.ttl = base.Time(ttl.Microseconds())
	s.existenceOnly = false // the first row of a key would take the later ones with it
}

// ttlClock is the time by which a join forgets rows.
type ttlClock struct {
	now   base.Time        // never decreases, and is never base.EndOfTime
	clock func() time.Time // nil if the time is the watermark
}

// newTTLClock returns nil if neither side has a TTL.
func newTTLClock(j *joinPlan, lane operator.Lane) *ttlClock {
	switch {
	case j.sides[0].expiry.ttl == 0 && j.sides[1].expiry.ttl == 0:
		return nil
	case operator.TTLClock(j.names.in[:]) == plan.ByProcessingTime:
		return &ttlClock{now: base.NoTime, clock: lane.Now}
	}
	// Rows that were forgotten before the input ended must not come back at a lower watermark.
	return &ttlClock{now: lane.ClosedAt()}
}

// expiryOf returns the time at which a row of b is forgotten. A late row counts from its arrival.
func (c *ttlClock) expiryOf(b *batch.Batch, row int32, ttl base.Time) base.Time {
	at := c.now
	if c.clock == nil {
		at = max(at, base.Time(b.Times[row]))
	}
	return min(operator.AddSaturating(at, ttl+1), operator.LastDue)
}

// forget drops the rows whose TTL has ended. It needs no timer, because an idle join does not grow.
func (j *join) forget() {
	c := j.ttl
	switch {
	case c == nil:
		return
	case c.clock != nil:
		c.now = max(c.now, base.TimeOf(c.clock()))
	case j.watermark != base.EndOfTime: // the input may resume
		c.now = max(c.now, j.watermark)
	}
	for _, s := range j.state {
		if s.expiry.ttl > 0 {
			s.expires.Expire(c.now)
		}
	}
}
