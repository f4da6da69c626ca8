package timers

import "github.com/sabot-stream/sabot/internal/base"

// Pending holds the watermarks of rows that were ahead of the clock when they were read. Such a row
// may come from one wrong clock, so it says nothing about other rows until its time has come.
//
// Only the range of these watermarks is kept. The zero value is empty.
type Pending struct {
	First, Last base.Time
	Any         bool
}

// PendingAt returns the Pending of one watermark.
func PendingAt(watermark base.Time) Pending { return Pending{watermark, watermark, true} }

// With returns the union of two ranges.
func (p Pending) With(other Pending) Pending {
	switch {
	case !p.Any:
		return other
	case !other.Any:
		return p
	}
	return Pending{min(p.First, other.First), max(p.Last, other.Last), true}
}

// pendingStep is how far the clock must advance within a range before the watermark follows it. Each
// step costs a commit.
const pendingStep = base.Time(1_000_000)

// Take removes the part of the range up to limit, which is the watermark of a row that has the time of
// the clock. It returns the end of that part, or base.NoTime if the clock has not reached the range.
func (p *Pending) Take(limit base.Time) base.Time {
	if !p.Any || limit < p.First {
		return base.NoTime
	}
	if last := p.Last; last <= limit {
		*p = Pending{}
		return last
	}
	p.First = min(limit+pendingStep, p.Last)
	return limit
}
