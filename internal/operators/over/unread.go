package over

import (
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/plan"
)

// surveyUnread brings p.unread up to date for the next chunk. The reader is at the end of p, and stays there.
func (u *updating) surveyUnread(p *partition, r *reader, out operator.Collector) error {
	if p.total == 0 {
		if err := u.firstPass(p, r, out); err != nil {
			return err
		}
	}
	if p.lastPeersEnd >= p.end() || !u.calls(plan.CumeDistFunc) {
		return nil
	}
	last := p.at(p.end() - 1)
	p.lastPeersEnd = p.end()
	for ahead := *r; ahead.valid() && u.comparePeers(ahead.entry, last) == 0; ahead.next() {
		p.lastPeersEnd++
		if err := u.shedAhead(p, r, &ahead, out); err != nil {
			return err
		}
	}
	return nil
}

// firstPass counts the rows of a partition whose first chunk has been read. If the frame has no end, it also
// adds them to the accumulators, as if the previous frame had been the whole partition.
func (u *updating) firstPass(p *partition, r *reader, out operator.Collector) error {
	var pending []uint32
	accumulate := func() error { return nil }
	if u.framed && u.end.Unbounded && len(u.aggregates) > 0 {
		if err := u.drain(out); err != nil {
			return err
		}
		g := u.aggregates[0] // none is recomputed, or all rows would have been read
		acc := g.restart()
		pending = append(pending, p.rows...)
		accumulate = func() error { return g.accumulate(u.table, acc, pending, out) }
	}
	p.total = p.end()
	for ahead := *r; ahead.valid(); {
		for n := 0; n < u.chunk && ahead.valid(); n++ {
			p.last, pending = ahead.entry, append(pending, ahead.entry)
			p.total++
			ahead.next()
		}
		if err := accumulate(); err != nil {
			return err
		}
		pending = pending[:0]
		if err := u.shedAhead(p, r, &ahead, out); err != nil {
			return err
		}
	}
	u.sorted.Hold(p.last)
	u.held = append(u.held, p.last)
	if u.framed && u.end.Unbounded {
		p.hi = p.total
	}
	return nil
}

// shedAhead frees memory while a second reader runs ahead of r. Both readers and the rows of p stay valid.
func (u *updating) shedAhead(p *partition, r, ahead *reader, out operator.Collector) error {
	// Each new reader may load only a little, so the table must do the counting.
	if !u.sorted.Overflows() || !ahead.valid() {
		return nil
	}
	var current []uint32
	for _, x := range [...]*reader{r, ahead} {
		if x.cursor.Valid() {
			current = append(current, x.cursor.Row())
		}
	}
	return u.shedExcept(u.sorted.Shed, out, p.head, p.rows, current)
}
