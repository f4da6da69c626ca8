package join

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// meet tests the pairs found so far, and emits those that match.
func (j *join) meet(out operator.Collector) error {
	matches, err := j.match(j.tries, out)
	if err != nil {
		return err
	}
	j.tries = j.tries[:0]
	other := j.state[1-j.in]
	matches = other.barren.without(matches, other.table.Cols)
	for i := range matches {
		p := &matches[i]
		j.visits[p.visit].found++
		if other.counted {
			j.count(other, *p)
		}
		if !j.exists() {
			j.Add(p)
		}
	}
	return j.flush(out)
}

// Add adds a pair to the output.
func (j *join) Add(p *pair) {
	j.ready = append(j.ready, *p)
	if j.timed {
		j.ready[len(j.ready)-1].time = j.timeOf(p)
	}
}

// timeOf returns the event time of a pair. That is the later one of its rows, or the last moment of their
// window.
func (j *join) timeOf(p *pair) int64 {
	other := j.state[1-j.in]
	switch {
	case j.spec.Window != nil:
		return p.end - 1
	case p.row >= 0 && (p.stored == objstate.NoSlot || j.sides[j.in].latest):
		return j.b.Times[p.row]
	case p.row >= 0:
		return max(j.b.Times[p.row], int64(other.timeOf(p.stored)))
	}
	return int64(other.timeOf(p.stored))
}

func (j *join) flush(out operator.Collector) error {
	ready := j.ready
	j.ready = j.ready[:0]
	return j.emitter.Emit(j, ready, out)
}

// count counts a match of a stored row. With its first match, or the loss of its last one, the row itself may
// enter or leave the output.
func (j *join) count(s *joinState, p pair) {
	n := &s.table.Cols[s.matches].Ints[p.stored]
	was := *n
	if was > 0 && !j.names.in[j.in].Changelog {
		return // it is enough to know that there is a match
	}
	s.table.Touch(p.stored)
	*n += int64(p.sign)
	if was > 0 && *n > 0 {
		return
	}
	p.row = -1
	switch {
	case j.spec.How == plan.SemiJoin:
		j.Add(&p)
	case s.alone && !j.waits:
		p.sign = -p.sign
		j.Add(&p)
	}
	if s.done {
		j.gone = append(j.gone, p.stored)
	}
}

// settle emits the rows of the batch that have no match, and stores those that others can still meet.
func (j *join) settle(out operator.Collector) error {
	me, other := j.state[j.in], j.state[1-j.in]
	me.Bind(j.b)
	for v := range j.visits {
		x := &j.visits[v]
		sign := j.sign(x.row)
		if other.once && x.met {
			j.release(other, x)
		}
		final := me.once && x.met                    // no other row can match
		waits := me.alone && j.waits && x.found == 0 // to be emitted by itself when it expires
		if me.alone && x.found == 0 && !j.waits || j.spec.How == plan.SemiJoin && j.in == 0 && x.found > 0 {
			j.Add(&pair{visit: int32(v), row: x.row, stored: objstate.NoSlot, sign: sign, end: int64(x.at)})
		}
		switch {
		case sign < 0:
			j.store(me)
			j.remove(me, x)
		case (x.null || final) && !waits || me.done && x.found > 0 || me.single && j.hasOne(me, x):
		case j.logs:
			j.logged = append(j.logged, x.row)
		default:
			j.keep(me, x)
		}
	}
	j.store(me)
	if err := j.flush(out); err != nil {
		return err
	}
	slices.Sort(j.gone)
	for _, e := range slices.Compact(j.gone) {
		other.table.Delete(e)
	}
	j.gone = j.gone[:0]
	return nil
}

// release drops the stored rows that have met the only row that they could, which is x.
func (j *join) release(other *joinState, x *visit) {
	for e := other.table.First(x.slot); e != objstate.NoSlot; e = other.table.Next(e) {
		if !other.alone || !j.waits || other.table.Cols[other.matches].Ints[e] > 0 {
			j.gone = append(j.gone, e)
		}
	}
}

// hasOne reports whether the key has a stored row in the same window.
func (j *join) hasOne(me *joinState, x *visit) bool {
	for e := me.table.First(x.slot); e != objstate.NoSlot; e = me.table.Next(e) {
		if !me.expiry.window || me.expires.Time(e) == x.at {
			return true
		}
	}
	return false
}

// keep adds a row of the batch to the state.
func (j *join) keep(me *joinState, x *visit) {
	var e uint32
	if me.expires != nil {
		e = me.expires.Add(x.slot, x.at)
	} else {
		e = me.table.Add(x.slot)
	}
	if me.time >= 0 {
		me.table.Cols[me.time].Ints[e] = j.b.Times[x.row]
	}
	if me.matches >= 0 {
		me.table.Cols[me.matches].Ints[e] = int64(x.found)
	}
	me.newRows, me.newAt = append(me.newRows, x.row), append(me.newAt, e)
}

// store writes the columns of the rows that keep has added.
func (j *join) store(me *joinState) {
	me.newRows, me.newAt = me.barren.store(j.in, j.numbers, me.table.Cols, me.newRows, me.newAt)
	me.rows.Put(me.table.Cols, me.newRows, me.newAt)
	me.newRows, me.newAt = me.newRows[:0], me.newAt[:0]
}

// remove deletes the stored row that a retraction takes back. There is none if it was not kept.
func (j *join) remove(me *joinState, x *visit) {
	for e := me.table.First(x.slot); e != objstate.NoSlot; e = me.table.Next(e) {
		if me.expires != nil && me.expires.Time(e) != x.at || me.time >= 0 && me.timeOf(e) != base.Time(j.b.Times[x.row]) {
			continue
		}
		if me.rows.Same(me.table.Cols, e, x.row) {
			me.table.Delete(e)
			return
		}
	}
}

// Watermark implements Operator. It drops the rows that no later row can meet, and emits those that have
// waited for a match in vain.
func (j *join) Watermark(low base.Time, out operator.Collector) error {
	j.low = low
	for i, s := range j.state {
		if s.expires == nil {
			continue
		}
		if s.log != nil {
			s.log.advance(low)
		}
		err := s.expires.Advance(low, func(slot, e uint32) error {
			if !j.waits || !s.alone || s.table.Cols[s.matches].Ints[e] > 0 {
				return nil
			}
			s.unmatched.Add(s, e, j.keys.Hash(slot), j.keys.Key(slot))
			if operator.BatchFull(len(s.unmatched.ends), s.unmatched.columns.Text()) {
				return j.emitter.emitUnmatched(j, i, out)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := j.emitter.emitUnmatched(j, i, out); err != nil {
			return err
		}
	}
	return nil
}

// horizon returns the event time before which a row of the current input may have lost a partner.
// Stored rows expire with the watermark, and all of them expire at the end of the input.
func (j *join) horizon() base.Time {
	other := j.sides[1-j.in].expiry
	if !other.ends() {
		return base.NoTime
	}
	closed := operator.AddSaturating(j.closed, other.after+1)
	if other.window && j.closed != base.NoTime {
		slide := base.Time(j.spec.Window.Slide.Microseconds())
		closed = operator.AddSaturating(j.closed-(j.closed%slide+slide)%slide, base.Time(j.spec.Window.Size.Microseconds()))
	}
	return max(closed, objstate.ExpiredAt(j.low, 0))
}

// countMissed counts the rows of the batch that may have missed a match as late. It runs after the
// probe. These rows still join the partners that remain, but are never emitted as unmatched.
func (j *join) countMissed(out operator.Collector) {
	me, horizon := j.state[j.in], j.horizon()
	if j.retried || me.expires == nil && horizon == base.NoTime {
		return
	}
	latest, until, missed := j.latest, me.expiry.until != "", int64(0)
	for v := range j.visits {
		x := &j.visits[v]
		at := base.Time(j.b.Times[x.row])
		if latest = max(latest, at); until {
			latest = max(latest, x.at-1)
		}
		switch {
		case at >= horizon || x.null:
		case me.expiry.window: // visitWindows has left out the closed windows
		case me.once && x.met, me.done && x.found > 0: // no other partner could change the result
		default:
			missed++
			if me.alone {
				x.found = max(x.found, 1)
			}
		}
	}
	j.latest = latest
	out.CountLate(missed)
}

// Latest implements Closer.
func (j *join) Latest() base.Time { return j.latest }
