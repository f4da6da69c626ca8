package join

import (
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// Watermark implements Operator. It deletes expired entries, and emits the deferred outer rows
// among them.
func (j *join) Watermark(watermark base.Time, out operator.Collector) error {
	j.watermark = watermark
	j.forget()
	for i, s := range j.state {
		if !s.expiry.isProven() {
			continue
		}
		if s.log != nil {
			s.log.advance(watermark)
		}
		if !j.defersOuter || !s.outer {
			s.expires.Expire(watermark)
			continue
		}
		err := s.expires.Advance(watermark, func(slot, e uint32) error { return j.addUnmatched(i, slot, e, out) })
		if err != nil {
			return err
		}
		if err := j.emitter.emitUnmatched(j, i, out); err != nil {
			return err
		}
	}
	return nil
}

// addUnmatched buffers entry e of an outer side unless it has matched, and emits the buffer if it is full.
func (j *join) addUnmatched(side int, slot, e uint32, out operator.Collector) error {
	s := j.state[side]
	if s.cols[s.degree].Ints[e] > 0 {
		return nil
	}
	s.unmatched.add(s, e, j.keys.Hash(slot), j.keys.Key(slot))
	if operator.BatchFull(len(s.unmatched.ends), s.unmatched.columns.StringBytes()) {
		return j.emitter.emitUnmatched(j, side, out)
	}
	return nil
}

// horizon returns the event time before which a row of the current input may have lost a partner.
// Stored rows expire with the watermark, and all of them expire at the end of the input.
func (j *join) horizon() base.Time {
	other := j.sides[1-j.in].expiry
	if !other.isProven() {
		return base.NoTime
	}
	closed := operator.AddSaturating(j.closed, other.after+1)
	if other.window && calendar.InRange(int64(j.closed)) {
		closed = base.Time(j.windows.LastEnd(int64(j.closed)))
	}
	return max(closed, objstate.ExpiredAt(j.watermark, 0))
}

// handleMissedPartners reports the rows of the batch that may have missed a match as late. It runs after the
// probe. These rows still join the partners that remain, but are never emitted as unmatched.
func (j *join) handleMissedPartners(out operator.Collector) error {
	me, horizon := j.state[j.in], j.horizon()
	if j.replaying || (!me.expiry.isProven() && horizon == base.NoTime) {
		return nil
	}
	latest, until := j.latest, me.expiry.until != ""
	for v := range j.probes {
		x := &j.probes[v]
		at := base.Time(j.b.Times[x.row])
		latest = max(latest, at)
		if until {
			latest = max(latest, x.at-1)
		}
		switch {
		case at >= horizon || x.null:
		case me.expiry.window: // addWindowProbes has skipped the closed windows
		case me.uniquePartner && x.keyFound, me.dropOnMatch && x.degree > 0: // no other partner could change the result
		default:
			if err := out.Missed(j.b, int(x.row), true); err != nil {
				return err
			}
			if me.outer {
				x.degree = max(x.degree, 1) // suppresses the outer row
			}
		}
	}
	j.latest = latest
	return nil
}

// Latest implements operator.Finalizer.
func (j *join) Latest() base.Time {
	if j.ttl != nil && j.ttl.clock == nil {
		return max(j.latest, j.ttl.now)
	}
	return j.latest
}
