package join

import (
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// acceptsTTL reports whether a TTL applies to side i. As with any expiry, neither input may be a
// changelog. Rows of an input that ends, and those that are looked up, would never be renewed.
func (j *joinPlan) acceptsTTL(i int) bool {
	s, in := &j.sides[i], j.names.in
	if in[0].Changelog || in[1].Changelog || in[i].Size() == plan.BoundedByEnd {
		return false
	}
	return s.isOrdered && !s.expiry.ends() && !j.spec.Current
}

// applyTTL makes the rows of side i expire after a TTL, if that is not 0.
func (j *joinPlan) applyTTL(i int, ttl time.Duration) {
	if ttl == 0 || !j.acceptsTTL(i) {
		return
	}
	s := &j.sides[i]
	s.expiry.ttl = base.Time(ttl.Microseconds())
	s.existenceOnly = false // the first row of a key would take the later rows with it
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
