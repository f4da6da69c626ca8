package join

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// probe pairs each probe row with the build entries of its key, and emits the matches.
func (j *join) probe(out operator.Collector) error {
	other := j.state[1-j.in]
	if other.ordered == nil {
		return j.probeEntries(out)
	}
	if other.expires != nil {
		return j.probeByTime(out)
	}
	if m := j.readMatches(); m != nil {
		return j.probeMatches(m, out)
	}
	for v := range j.probes {
		switch x := &j.probes[v]; {
		case x.null || x.slot == objstate.NoSlot:
			// Nothing can match.
		case x.filtered:
			x.keyFound = other.hasRows(x.slot)
		case j.needsNoPairs():
			x.keyFound = other.hasRows(x.slot)
			if x.keyFound {
				x.degree = 1
			}
		default:
			if err := j.probeKey(v, out); err != nil {
				return err
			}
		}
	}
	return j.emitMatches(out)
}

// probeKey collects the candidates of probe v from an ordered side whose rows do not expire.
func (j *join) probeKey(v int, out operator.Collector) error {
	x, other := &j.probes[v], j.state[1-j.in]
	sole, ok := other.ordered.Sole(x.slot)
	switch {
	case !ok || j.bounded || j.readsRanges():
		for _, r := range j.rangesFor(x.row, x.slot) {
			if err := j.probeOrdered(v, r, out); err != nil {
				return err
			}
		}
	case !sole.Exists():
		return nil
	default:
		x.keyFound = true
		if err := j.pairWithCopies(v, sole.Row(), 1, out); err != nil {
			return err
		}
	}
	return j.shedBetweenKeys(out)
}

// probeEntries is probe for a build side that is not ordered. It is the hot loop of one-off queries, so it
// makes no call for each row.
func (j *join) probeEntries(out operator.Collector) error {
	other := j.state[1-j.in]
	for v := range j.probes {
		x := &j.probes[v]
		if x.null {
			continue
		}
		for e := other.table.First(x.slot); e != objstate.NoSlot; e = other.table.Next(e) {
			x.keyFound = true
			if x.filtered {
				break
			}
			j.addCandidate(v, x, e)
			if n := len(j.candidates); operator.EstimatesWidth(n) && operator.FullOfPairs(n, j.b, other.width(e)) {
				if err := j.emitMatches(out); err != nil {
					return err
				}
			}
			if other.unique {
				break // avoids a cache miss on the next link
			}
		}
	}
	return j.emitMatches(out)
}

// probeOrdered collects the candidates of probe v from a range of an ordered side, which may exceed the
// memory.
func (j *join) probeOrdered(v int, r keyRange, out operator.Collector) error {
	x, other := &j.probes[v], j.state[1-j.in]
	table := other.ordered
	read, checkAt := 0, firstCheck
	for c := table.Seek(x.slot, r.lo); c.Valid(); c.Next() {
		if r.hi != nil && !r.contains(c.Suffix()) {
			break
		}
		e := c.Row()
		x.keyFound = true
		if !j.bounded || j.inInterval(x, e) {
			if err := j.pairWithCopies(v, e, table.Count(e), out); err != nil {
				return err
			}
		}
		if c.Overflows() {
			if err := j.shed(&c, out); err != nil {
				return err
			}
		}
		if read++; read == checkAt && j.in == 0 && j.stopsAtMatch {
			if err := j.emitMatches(out); err != nil || x.degree > 0 {
				return err
			}
			checkAt *= 2
		}
	}
	return nil
}

// firstCheck is the number of candidates after which a probe that needs only one match first looks
// for it. The condition is too slow to evaluate for one pair at a time.
const firstCheck = 16

// pairWithCopies pairs probe v with each copy of an entry of an ordered side.
func (j *join) pairWithCopies(v int, e uint32, copies int64, out operator.Collector) error {
	x, other := &j.probes[v], j.state[1-j.in]
	for i := range copies {
		j.addCandidate(v, x, e).repeat = i > 0
		if n := len(j.candidates); operator.EstimatesWidth(n) && operator.FullOfPairs(n, j.b, other.width(e)) {
			if err := j.emitMatches(out); err != nil {
				return err
			}
		}
	}
	return nil
}

// shedBetweenKeys frees the build entries that the batch has checked out, if they are many. Queued pairs refer
// to them, so it emits these first.
func (j *join) shedBetweenKeys(out operator.Collector) error {
	table := j.state[1-j.in].ordered
	if !table.HasManyRows() {
		return nil
	}
	err := j.emitMatches(out)
	table.ShedRows()
	return err
}

// shed frees the memory of the build entries that a long scan has passed. The candidates refer to them,
// so it emits these first. Entries whose degree has changed must be spilled.
func (j *join) shed(c *objstate.Cursor, out operator.Collector) error {
	if err := j.emitMatches(out); err != nil {
		return err
	}
	j.deleteObsolete()
	err := c.SpillWithin(j.slots)
	c.Shed()
	return err
}

// addCandidate pairs x, which is probe v, with build entry e. Its callers emit the candidates in chunks, so
// that a key with many rows cannot exhaust memory.
func (j *join) addCandidate(v int, x *probeRow, e uint32) *pair {
	j.candidates = append(j.candidates, pair{})
	p := &j.candidates[len(j.candidates)-1] // filled in place; see addProbe
	p.probe, p.row, p.stored, p.sign, p.end = int32(v), x.row, e, j.sign(x.row), int64(x.at)
	return p
}

// emitMatches applies the residual predicate to the candidates, updates the degrees of both sides,
// and emits the matches.
func (j *join) emitMatches(out operator.Collector) error {
	if err := j.limit.Check(0); err != nil { // the condition of a cross join may reject pairs for hours
		return err
	}
	other := j.state[1-j.in]
	if j.spec.How == plan.InnerJoin {
		j.candidates = other.withoutMarkers(j.candidates)
	}
	matches, err := j.applyCondition(j.candidates, out)
	if err != nil {
		return err
	}
	j.candidates = j.candidates[:0]
	for i := range matches {
		p := &matches[i]
		j.probes[p.probe].degree++
		if other.degree >= 0 {
			j.updateDegree(other, *p)
		}
		if !j.isExistence() {
			j.add(p)
		}
	}
	return j.flush(out)
}

// add queues a pair for output.
func (j *join) add(p *pair) {
	j.ready = append(j.ready, *p)
	if j.timed {
		j.ready[len(j.ready)-1].time = j.timeOf(p)
	}
}

// timeOf returns the event time of a pair: the later of its rows' times, or the last microsecond of
// their window. If the join settles, a row without a partner has the last time at which a match can change it.
func (j *join) timeOf(p *pair) int64 {
	other := j.state[1-j.in]
	switch {
	case j.spec.Window != nil:
		return p.end - 1
	case j.isSettling && p.stored == objstate.NoSlot:
		return p.end - 1
	case j.isSettling && p.row < 0:
		return int64(other.expires.Time(p.stored)) - 1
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
	return j.emitter.emit(j, ready, out)
}

// updateDegree adds a match, or its retraction, to a build entry. When the degree changes between
// zero and one, the entry's outer or semi-join row is emitted or retracted.
func (j *join) updateDegree(s *joinState, p pair) {
	// All copies of an entry share one degree, and each has its own output row.
	if !p.repeat {
		n := &s.cols[s.degree].Ints[p.stored]
		was := *n
		// If matches are never retracted, the exact degree is not worth a write.
		if was == 0 || j.sides[j.in].retracts {
			s.touch(p.stored)
			*n += int64(p.sign)
		}
		j.flipped = was == 0 || *n == 0
	}
	if !j.flipped {
		return
	}
	p.row = -1
	switch {
	case j.spec.How == plan.SemiJoin:
		j.add(&p)
	case s.outer && !j.defersOuter:
		p.sign = -p.sign
		j.add(&p)
	}
	if s.dropOnMatch {
		j.obsolete = append(j.obsolete, p.stored)
	}
}

// emitAndStore runs after the probe. It emits the batch's outer and semi-join rows, and inserts the rows
// that may still match into their own table.
func (j *join) emitAndStore(out operator.Collector) error {
	me, other := j.state[j.in], j.state[1-j.in]
	j.prefetchRetracted(me)
	j.markRedundant(me)
	for v := range j.probes {
		x := &j.probes[v]
		sign := j.sign(x.row)
		final := me.uniquePartner && x.keyFound                // no other row can match
		deferred := me.outer && j.defersOuter && x.degree == 0 // emitted on expiry, unless it matches by then
		padded := me.outer && x.degree == 0 && !j.defersOuter
		semiMatched := j.spec.How == plan.SemiJoin && j.in == 0 && x.degree > 0
		if padded || semiMatched {
			j.add(&pair{probe: int32(v), row: x.row, stored: objstate.NoSlot, sign: sign, end: int64(x.at)})
		}
		switch {
		// No future result depends on this row. If it is a retraction, its row is not stored either: it
		// never was, or the same match has deleted it.
		case (x.null || final) && !deferred,
			me.dropOnMatch && x.degree > 0,
			x.redundant,
			me.existenceOnly && me.ordered == nil && me.hasRows(x.slot):
		case x.filtered:
			if me.unique {
				me.insertMarker(j.b, x)
			}
		case j.logs:
			j.logged = append(j.logged, x.row)
		default:
			j.store(me, v)
		}
	}
	me.writeValues()
	if j.watchesPresence() {
		if err := j.emitPresenceChanges(out); err != nil {
			return err
		}
	}
	if err := j.flush(out); err != nil {
		return err
	}
	j.deleteObsolete()
	for v := 0; other.uniquePartner && v < len(j.probes); v++ {
		if x := &j.probes[v]; x.keyFound {
			if err := j.release(other, x, out); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteObsolete must not be called while a pair refers to these entries.
func (j *join) deleteObsolete() {
	slices.Sort(j.obsolete)
	for _, e := range slices.Compact(j.obsolete) {
		j.state[1-j.in].delete(e)
	}
	j.obsolete = j.obsolete[:0]
}

// release deletes the build entries of x's key, because x was their only possible partner. A deferred outer
// row stays until it is emitted.
func (j *join) release(other *joinState, x *probeRow, out operator.Collector) error {
	for c := other.first(x.slot); c.Valid(); c.Next() {
		if e := c.Row(); !other.outer || !j.defersOuter || other.cols[other.degree].Ints[e] > 0 {
			other.delete(e)
		}
		if c.Overflows() {
			if err := j.shed(&c, out); err != nil {
				return err
			}
		}
	}
	return j.shedBetweenKeys(out)
}

// probeOnly joins a batch whose keys are in j.slots, and stores nothing.
func (j *join) probeOnly(out operator.Collector) error {
	if err := j.prepareProbes(out); err != nil {
		return err
	}
	if err := j.probe(out); err != nil {
		return err
	}
	semi := j.in == 0 && j.isExistence() && !j.sides[0].outer
	if !semi && !j.sides[j.in].outer {
		j.deleteObsolete()
		return nil
	}
	for v := range j.probes {
		if x := &j.probes[v]; semi == (x.degree > 0) {
			j.add(&pair{probe: int32(v), row: x.row, stored: objstate.NoSlot, sign: 1})
		}
	}
	return j.flush(out)
}

// processCurrent takes the place of process.
func (j *join) processCurrent(out operator.Collector) error {
	if j.in == 0 {
		j.slots = j.state[1].ordered.Find(j.b.Hashes, j.b.Keys, j.b.Sel, j.slots)
		j.prefetch()
		return j.probeOnly(out)
	}
	j.slots = j.keys.Slots(j.b.Hashes, j.b.Keys, j.b.Sel, j.slots)
	if err := j.prepareProbes(out); err != nil {
		return err
	}
	table := j.state[1]
	table.bind(j.b)
	for v := range j.probes {
		if !j.probes[v].null {
			j.store(table, v)
		}
	}
	table.writeValues()
	return nil
}
