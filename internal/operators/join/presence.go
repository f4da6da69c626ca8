package join

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// keyPresence records whether the probe side had rows of a key before the current batch. If all rows of
// a key match each other, that takes the place of their degrees; see joinPlan.matchesByKey.
type keyPresence struct {
	slot  uint32
	probe int32 // a probe row with that key
	had   bool
}

// notePresence fills j.presence with the distinct keys of the batch, before its rows are stored.
func (j *join) notePresence() {
	j.presence = j.presence[:0]
	for v := range j.probes {
		if x := &j.probes[v]; !x.null {
			j.presence = append(j.presence, keyPresence{slot: x.slot, probe: int32(v)})
		}
	}
	slices.SortFunc(j.presence, func(a, b keyPresence) int { return int(a.slot) - int(b.slot) })
	j.presence = slices.CompactFunc(j.presence, func(a, b keyPresence) bool { return a.slot == b.slot })
	for i := range j.presence {
		j.presence[i].had = j.state[j.in].hasRows(j.presence[i].slot)
	}
}

// emitPresenceChanges emits or retracts the outer or semi-join rows of the build side, for each key
// that has gained its first probe row or lost its last. An update of a row changes neither.
func (j *join) emitPresenceChanges(out operator.Collector) error {
	me, other := j.state[j.in], j.state[1-j.in]
	changed, slots := j.presence[:0], j.stored[:0]
	me.prefetchFirst(j.slots)
	for _, k := range j.presence {
		if me.hasRows(k.slot) != k.had {
			changed, slots = append(changed, k), append(slots, k.slot)
		}
	}
	other.ordered.PrefetchAll(slots)
	for _, k := range changed {
		p := pair{probe: k.probe, row: -1, sign: 1}
		if k.had == (j.spec.How == plan.SemiJoin) {
			p.sign = -1
		}
		for c := other.ordered.First(k.slot); c.Valid(); c.Next() {
			p.stored = c.Row()
			if err := j.addCopies(&p, &c, out); err != nil {
				return err
			}
			if other.dropOnMatch {
				other.ordered.Delete(p.stored)
			}
		}
		if err := j.shedBetweenKeys(out); err != nil {
			return err
		}
	}
	return nil
}

// addCopies queues p once for each copy of the build entry at the cursor.
func (j *join) addCopies(p *pair, c *objstate.Cursor, out operator.Collector) error {
	other := j.state[1-j.in]
	for range other.ordered.Count(p.stored) {
		j.add(p)
		n := len(j.ready)
		if c.Overflows() || (operator.EstimatesWidth(n) && operator.FullOfPairs(n, j.b, other.width(p.stored))) {
			if err := j.flush(out); err != nil {
				return err
			}
			c.Shed()
		}
	}
	return nil
}
