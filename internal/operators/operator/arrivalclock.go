package operator

import (
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

// ArrivalClock lets an operator that orders rows by event time order them by arrival instead. It gives each row a time
// after all earlier ones, so the operator may act as if its watermark had passed each batch at once. These times
// only define an order. They never leave the operator, and it must set no timer for them.
type ArrivalClock struct {
	now  func() time.Time
	next base.Time
}

// NewArrivalClock returns a clock whose times follow the times of earlier runs.
func NewArrivalClock(lane Lane) *ArrivalClock {
	return &ArrivalClock{now: lane.Now, next: lane.ClosedAt() + 1}
}

// Stamp returns the rows of b with new event times, and takes ownership of b. The times are in [from, to), and no earlier
// than notBefore, which the operator takes from the state of their keys: a fast lane may have run ahead of the clock.
func (c *ArrivalClock) Stamp(b *batch.Batch, notBefore base.Time) (_ *batch.Batch, from, to base.Time) {
	from = max(c.next, notBefore, base.TimeOf(c.now()))
	b = batch.Select(b, b.Sel) // other consumers share the input
	b.Times = make([]int64, b.N)
	for row := range b.Times {
		b.Times[row] = int64(from) + int64(row)
	}
	c.next = from + base.Time(b.N)
	return b, from, c.next
}

// ByArrival returns the type of rows that an ArrivalClock has stamped.
func (t RowType) ByArrival() RowType {
	t.Timed, t.Time, t.TimeKeys, t.TimeOrder = true, nil, nil, nil
	return t
}
