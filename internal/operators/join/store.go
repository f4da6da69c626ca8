package join

import (
	"slices"

	"github.com/sabot-stream/sabot/objstate"
)

// prepareStores computes the suffixes of some probes, and warms the places at which they will be
// stored. There are at most objstate.WarmRows.
//
// Appending rows unsorted would be faster at first, but the first changes would pay for the sort,
// and a checkpoint would have to find the duplicates.
func (j *join) prepareStores(me *joinState, probes []probeRow) {
	next, slots := &me.next, j.warm[:0]
	next.Bytes, next.Offsets = next.Bytes[:0], append(next.Offsets[:0], 0)
	for v := range probes {
		x := &probes[v]
		if me.sortKeys != nil {
			next.Bytes = me.sortKeys.append(next.Bytes, x.row)
		}
		next.Bytes = me.appendFingerprint(next.Bytes, j.b, x.row)
		next.Offsets, slots = append(next.Offsets, int32(len(next.Bytes))), append(slots, x.slot)
	}
	if me.ordered.IsLarge() {
		me.ordered.WarmWrites(slots, *next)
	}
}

// warmProbes warms the build entries of some probes. There are at most objstate.WarmRows.
func (j *join) warmProbes(probes []probeRow) {
	slots := j.warm[:0]
	for v := range probes {
		if slot := probes[v].slot; slot != objstate.NoSlot {
			slots = append(slots, slot)
		}
	}
	j.state[1-j.in].ordered.WarmReads(slots)
}

// groupAt returns the probes from v on that are warmed together.
func (j *join) groupAt(v int) []probeRow { return j.probes[v:min(len(j.probes), v+objstate.WarmRows)] }

// store adds probe v to its table, or retracts it. Neither reads the table. The row's values are
// written later, by writeValues.
func (j *join) store(me *joinState, v int) {
	x := &j.probes[v]
	var e uint32
	fresh := true
	switch {
	case me.expires != nil && me.retracts:
		me.suffixes[0] = me.appendFingerprint(objstate.AppendTime(me.suffixes[0][:0], x.at), j.b, x.row)
		e, fresh = me.ordered.Add(x.slot, me.suffixes[0], int64(j.sign(x.row)))
	case me.expires != nil:
		e = me.expires.AppendAt(x.slot, x.at)
	case me.ordered == nil:
		e = me.table.Add(x.slot)
	case me.retracts || me.sortKeys != nil:
		if v >= j.prepared.to {
			group := j.groupAt(v)
			j.prepareStores(me, group)
			j.prepared.from, j.prepared.to = v, v+len(group)
		}
		e, fresh = me.ordered.Add(x.slot, me.next.At(v-j.prepared.from), int64(j.sign(x.row)))
	default:
		e = me.ordered.Append(x.slot)
	}
	// Cursors skip an entry without copies, so its degree may be outdated even if it is not fresh.
	if me.degree >= 0 {
		me.cols[me.degree].Ints[e] = int64(x.degree)
	}
	if !fresh {
		return
	}
	if me.time >= 0 {
		me.cols[me.time].Ints[e] = j.b.Times[x.row]
	}
	me.newRows, me.newEntries = append(me.newRows, x.row), append(me.newEntries, e)
}

// dropUnchanged removes the probes of updates that change no column in use. Each would retract and
// insert all the matches of its row.
func (j *join) dropUnchanged(me *joinState) {
	kept := j.probes[:0]
	for v := 0; v < len(j.probes); v++ {
		if v+1 < len(j.probes) && j.cancelOut(me, &j.probes[v], &j.probes[v+1]) {
			v++
			continue
		}
		kept = append(kept, j.probes[v])
	}
	j.probes = kept
}

// cancelOut reports whether one probe row retracts what the other inserts.
func (j *join) cancelOut(me *joinState, x, y *probeRow) bool {
	if x.slot != y.slot || x.at != y.at || j.sign(x.row) == j.sign(y.row) {
		return false
	}
	me.suffixes[0] = me.appendFingerprint(me.suffixes[0][:0], j.b, x.row)
	me.suffixes[1] = me.appendFingerprint(me.suffixes[1][:0], j.b, y.row)
	return slices.Equal(me.suffixes[0], me.suffixes[1])
}
