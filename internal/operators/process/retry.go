package process

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/timers"
)

// A failed call is repeated as a call for its key now. In time order, its row is behind the
// watermark. It therefore bypasses the reorder buffer and takes the current event time, so that the
// calls of a key never go back in time.

// RetryRows implements operator.Retrier.
func (p *process) RetryRows(b *batch.Batch, out operator.Collector) (err error) {
	if p.order == nil {
		return p.Batch(0, b, out)
	}
	if p.batched != nil {
		if b, err = p.batched.withTimes(b, out); err != nil {
			return err
		}
		p.batched.work.IsRetimed = true
		defer func() { p.batched.work.IsRetimed = false }()
	}
	b = batch.Select(p.order.project(b), p.order.rows(b))
	defer b.Release()
	if len(b.Sel) == 0 {
		return nil
	}
	times := make([]int64, b.N)
	for _, i := range b.Sel {
		times[i] = int64(p.order.notBeforeNow(base.Time(b.Times[i])))
	}
	b.Times = times
	p.readClock()
	if err := p.call(b, p.order.sorter.sort(times, b.Sel, spanOf(times, b.Sel)), out); err != nil {
		return err
	}
	return p.finishRetry(out)
}

// RetryTimers implements operator.Retrier. A timer that the key has set since takes the place of the
// failed one, as it would have if that were still pending.
func (p *process) RetryTimers(b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	x := p.batched
	p.readClock()
	err := operator.Each(b, func(i int32) error {
		x.slots = p.keys.Slots(b.Hashes, b.Keys, []int32{i}, x.slots)
		slot, now := x.slots[0], base.TimeOf(p.cfg.Now())
		if x.timer.has(slot) {
			return nil
		}
		if p.order != nil {
			now = p.order.notBeforeNow(base.Time(b.Times[i]))
		}
		x.timer.set(slot, int64(now), 0)
		x.timers.Set(timers.Timer{At: now, Slot: slot})
		return x.firePopped(now+1, out)
	})
	if err != nil {
		return err
	}
	return p.finishRetry(out)
}

// finishRetry fires the timers that the calls have set in the past, since no further watermark may come.
func (p *process) finishRetry(out operator.Collector) error {
	if err := p.fireBefore(p.watermark, out); err != nil {
		return err
	}
	return p.finish(out)
}

// notBeforeNow returns t, or the event time that the operator has reached if that is later.
func (o *timeOrder) notBeforeNow(t base.Time) base.Time {
	now := o.p.watermark
	if now == base.EndOfTime {
		now = o.latest
	}
	return max(t, now, o.closed)
}
