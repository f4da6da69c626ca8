package join

import (
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// probeByTime is probe for a build side whose rows expire. They are sorted by their expiry time, so each
// probe row reads only the range that it can match.
func (j *join) probeByTime(out operator.Collector) error {
	me, table := j.state[j.in], j.state[1-j.in].expires
	slots := make([]uint32, len(j.probes))
	for v := range j.probes {
		slots[v] = j.probes[v].slot
	}
	if me.existenceOnly && me.expiry.window { // for hasOne
		me.ordered.Prefetch(slots, func(v int) []byte { return me.expires.Start(j.probes[v].at) })
	}
	start := func(v int) []byte {
		first, _ := j.partnerTimes(&j.probes[v])
		return table.Start(first)
	}
	for from, to := range table.Steps(slots, start) {
		if err := j.probeTimes(from, to, out); err != nil {
			return err
		}
		if table.Overflows() {
			if err := j.emitMatches(out); err != nil {
				return err
			}
			table.Shed()
		}
	}
	return j.emitMatches(out)
}

// probeTimes collects the candidates of the probes [from, to).
func (j *join) probeTimes(from, to int, out operator.Collector) error {
	me, other := j.state[j.in], j.state[1-j.in]
	for v := from; v < to; v++ {
		x := &j.probes[v]
		if x.null || x.slot == objstate.NoSlot {
			continue
		}
		// Most keys have at most one row, which needs no cursor.
		if sole, ok := other.ordered.Sole(x.slot); ok {
			if !sole.Exists() {
				continue
			}
			at := objstate.SuffixTime(sole.Suffix())
			first, last := j.partnerTimes(x)
			matches := !x.filtered && at >= first && at <= last
			x.keyFound = x.keyFound || matches || me.uniquePartner || other.uniquePartner
			if !matches {
				continue
			}
			e := sole.Row()
			j.addCandidate(v, x, e)
			if n := len(j.candidates); operator.EstimatesWidth(n) && operator.FullOfPairs(n, j.b, other.width(e)) {
				if err := j.emitMatches(out); err != nil {
					return err
				}
			}
			continue
		}
		if !x.filtered {
			if err := j.probeTime(v, out); err != nil {
				return err
			}
		}
		// A row of a unique key is the only partner, whatever its time.
		if !x.keyFound && (me.uniquePartner || other.uniquePartner) {
			x.keyFound = other.hasRows(x.slot)
		}
	}
	return nil
}

// probeTime collects the candidates of probe v.
func (j *join) probeTime(v int, out operator.Collector) error {
	x, other := &j.probes[v], j.state[1-j.in]
	first, last := j.partnerTimes(x)
	for c := other.expires.From(x.slot, first); c.Valid() && c.Time() <= last; c.Next() {
		x.keyFound = true
		e := c.Row()
		if err := j.pairWithCopies(v, e, other.ordered.Count(e), out); err != nil {
			return err
		}
		if other.unique {
			break
		}
		if c.Overflows() {
			if err := j.shed(&c, out); err != nil {
				return err
			}
		}
	}
	return nil
}

// partnerTimes returns the first and the last expiry time of the build entries that a probe row can match.
func (j *join) partnerTimes(x *probeRow) (first, last base.Time) {
	other := &j.sides[1-j.in].expiry
	if other.ttl > 0 { // any row matches until it is forgotten
		return base.NoTime, base.EndOfTime
	}
	at := base.Time(j.b.Times[x.row])
	switch {
	case other.window:
		return x.at, x.at
	case j.bounded:
		return shift(at, other.after+1-j.reach[1-j.in]), shift(at, other.after+1+j.reach[j.in])
	case other.timed && j.sides[j.in].expiry.isProven():
		// The condition also bounds the time of the entry, by the time at which the probe row expires.
		return shift(at, 1), x.at
	}
	return shift(at, 1), base.EndOfTime
}

// shift returns t + d, and saturates in both directions.
func shift(t, d base.Time) base.Time {
	if d < 0 {
		return max(t, base.NoTime-d) + d
	}
	return operator.AddSaturating(t, d)
}
