package join

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// probe pairs each probe row with the build entries of its key, and emits the matches.
func (j *join) probe(out operator.Collector) error {
	other := j.state[1-j.in]
	bounded := j.spec.Window != nil || j.bounded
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
			if bounded && !j.inTimeBounds(x, e) {
				continue
			}
			j.candidates = append(j.candidates, pair{})
			p := &j.candidates[len(j.candidates)-1] // filled in place; see addProbe
			p.probe, p.row, p.stored, p.sign, p.end = int32(v), x.row, e, j.sign(x.row), int64(x.at)
			// Emit in chunks, so that a key with many rows cannot exhaust memory.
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
		if other.tracksDegree {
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
// their window.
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
	return j.emitter.emit(j, ready, out)
}

// updateDegree adds a match, or its retraction, to a build entry. When the degree changes between
// zero and one, the entry's outer or semi-join row is emitted or retracted.
func (j *join) updateDegree(s *joinState, p pair) {
	n := &s.table.Cols[s.degree].Ints[p.stored]
	was := *n
	if was > 0 && !j.names.in[j.in].Changelog {
		return // matches are never retracted, so the exact degree is not worth a write
	}
	s.table.Touch(p.stored)
	*n += int64(p.sign)
	if was > 0 && *n > 0 {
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
	me.bind(j.b)
	for v := range j.probes {
		x := &j.probes[v]
		sign := j.sign(x.row)
		if other.uniquePartner && x.keyFound {
			j.release(other, x)
		}
		final := me.uniquePartner && x.keyFound                // no other row can match
		deferred := me.outer && j.defersOuter && x.degree == 0 // emitted on expiry, unless it matches by then
		padded := me.outer && x.degree == 0 && !j.defersOuter
		semiMatched := j.spec.How == plan.SemiJoin && j.in == 0 && x.degree > 0
		if padded || semiMatched {
			j.add(&pair{probe: int32(v), row: x.row, stored: objstate.NoSlot, sign: sign, end: int64(x.at)})
		}
		switch {
		// the retracted row may be in this batch, so write pending values first
		case sign < 0:
			j.writeValues(me)
			j.remove(me, x)
		// no future result depends on this row
		case (x.null || final) && !deferred,
			me.dropOnMatch && x.degree > 0,
			me.existenceOnly && j.hasOne(me, x):
		case x.filtered:
			if me.unique {
				me.insertMarker(x)
			}
		case j.logs:
			j.logged = append(j.logged, x.row)
		default:
			j.insert(me, x)
		}
	}
	j.writeValues(me)
	j.removals = removalIndex{}
	if err := j.flush(out); err != nil {
		return err
	}
	j.deleteObsolete()
	return nil
}

// deleteObsolete must come last, because the pairs of the batch refer to these entries.
func (j *join) deleteObsolete() {
	slices.Sort(j.obsolete)
	for _, e := range slices.Compact(j.obsolete) {
		j.state[1-j.in].table.Delete(e)
	}
	j.obsolete = j.obsolete[:0]
}

// release marks the build entries of x's key for deletion, because x was their only possible
// partner. A deferred outer row stays until it is emitted.
func (j *join) release(other *joinState, x *probeRow) {
	for e := other.table.First(x.slot); e != objstate.NoSlot; e = other.table.Next(e) {
		if !other.outer || !j.defersOuter || other.table.Cols[other.degree].Ints[e] > 0 {
			j.obsolete = append(j.obsolete, e)
		}
	}
}

// hasOne reports whether the key has a stored row in the same window.
func (j *join) hasOne(me *joinState, x *probeRow) bool {
	for e := me.table.First(x.slot); e != objstate.NoSlot; e = me.table.Next(e) {
		if !me.expiry.window || me.expires.Time(e) == x.at {
			return true
		}
	}
	return false
}

// insert creates the entry of a probe row. Its values are written later, by writeValues.
func (j *join) insert(me *joinState, x *probeRow) {
	var e uint32
	if me.expires != nil {
		e = me.expires.Add(x.slot, x.at)
	} else {
		e = me.table.Add(x.slot)
	}
	if me.time >= 0 {
		me.table.Cols[me.time].Ints[e] = j.b.Times[x.row]
	}
	if me.degree >= 0 {
		me.table.Cols[me.degree].Ints[e] = int64(x.degree)
	}
	me.newRows, me.newEntries = append(me.newRows, x.row), append(me.newEntries, e)
}

// writeValues copies the values of the inserted rows, column by column.
func (j *join) writeValues(me *joinState) {
	me.rows.Put(me.table.Cols, me.newRows, me.newEntries)
	me.newRows, me.newEntries = me.newRows[:0], me.newEntries[:0]
}

// probeOnly joins a batch of the second input, and stores nothing.
func (j *join) probeOnly(out operator.Collector) error {
	j.slots = j.keys.Find(j.b.Hashes, j.b.Keys, j.b.Sel, j.slots)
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

// A retraction searches the list of its key. Many retractions from a long list, such as the only one of a
// cross join, would take quadratic time, so a batch indexes the list after some searches.
const (
	longList        = 64
	searchesPerList = 16
)

// removalIndex finds the entries that the retractions of one batch refer to. It lacks the entries that
// the batch adds after their list was indexed. These are at the front of the list.
type removalIndex struct {
	searches map[uint32]int // by key slot
	hashes   []uint64       // by batch row
	entries  map[rowOfKey][]uint32
}

type rowOfKey struct {
	slot uint32
	hash uint64
}

// remove deletes the entry that a retraction refers to, if it was stored.
func (j *join) remove(me *joinState, x *probeRow) {
	same := func(e uint32) bool {
		if me.expires != nil && me.expires.Time(e) != x.at {
			return false
		}
		sameTime := me.time < 0 || me.timeOf(e) == base.Time(j.b.Times[x.row])
		return sameTime && me.rows.Same(me.table.Cols, e, x.row)
	}
	r := &j.removals
	if j.indexForRemoval(me, x.slot) {
		key := rowOfKey{x.slot, r.hashes[x.row]}
		list := r.entries[key]
		if i := slices.IndexFunc(list, same); i >= 0 {
			me.table.Delete(list[i])
			list[i], r.entries[key] = list[0], list[1:]
			return
		}
	}
	for e := me.table.First(x.slot); e != objstate.NoSlot; e = me.table.Next(e) {
		if same(e) {
			me.table.Delete(e)
			return
		}
	}
}

// indexForRemoval counts a search in the list of a key, and reports whether j.removals covers that list.
func (j *join) indexForRemoval(me *joinState, slot uint32) bool {
	r := &j.removals
	switch {
	case r.searches[slot] == searchesPerList:
		return true
	case me.table.Count(slot) < longList:
		return false
	case r.searches == nil:
		r.searches = map[uint32]int{}
	}
	if r.searches[slot]++; r.searches[slot] < searchesPerList {
		return false
	}
	if r.entries == nil {
		r.entries, r.hashes = map[rowOfKey][]uint32{}, me.rows.Hashes(operator.Iota(j.b.N), nil)
		for _, x := range j.probes {
			r.entries[rowOfKey{x.slot, r.hashes[x.row]}] = nil
		}
	}
	stored := rowstore.NewColumnar(me.rows.Fields, me.rows.First) // me.rows stays bound to the batch
	for chunk := range slices.Chunk(slices.Collect(me.table.Of(slot)), 1024) {
		cols := stored.Take(me.table.Cols, chunk)
		stored.Bind(cols)
		for k, hash := range stored.Hashes(operator.Iota(len(chunk)), nil) {
			if list, wanted := r.entries[rowOfKey{slot, hash}]; wanted {
				r.entries[rowOfKey{slot, hash}] = append(list, chunk[k])
			}
		}
		release(cols)
	}
	return true
}
