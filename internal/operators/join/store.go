package join

import (
	"slices"

	"github.com/sabot-stream/sabot/objstate"
)

// suffixOf returns the suffix under which a probe row is stored, if that is not a serial number. It is
// valid until the next call.
func (j *join) suffixOf(me *joinState, x *probeRow) []byte {
	suffix := me.suffixes[0][:0]
	switch {
	case me.expires != nil:
		suffix = objstate.AppendTime(suffix, x.at)
	case j.isSorted(j.in):
		suffix = me.operands.appendPosition(suffix, x.row)
	}
	me.suffixes[0] = me.appendFingerprint(suffix, j.b, x.row)
	return me.suffixes[0]
}

// prefetchRetracted loads the rows that store will read.
func (j *join) prefetchRetracted(me *joinState) {
	if me.degree < 0 || !me.retracts || j.b.Signs == nil {
		return
	}
	var slots []uint32
	var probes []*probeRow
	for v := range j.probes {
		if x := &j.probes[v]; j.sign(x.row) < 0 {
			slots, probes = append(slots, x.slot), append(probes, x)
		}
	}
	me.ordered.Prefetch(slots, func(i int) []byte { return j.suffixOf(me, probes[i]) })
}

// store adds probe v to its table, or retracts it. Only the retraction of a row with a degree reads the
// table. The row's values are written later, by writeValues.
func (j *join) store(me *joinState, v int) {
	x := &j.probes[v]
	var e uint32
	fresh := true
	switch {
	case me.ordered == nil:
		e = me.table.Add(x.slot)
	case me.retracts || j.isSorted(j.in):
		e, fresh = me.add(j.b, x.row, x.slot, j.suffixOf(me, x), int64(j.sign(x.row)))
		if me.degree >= 0 && j.sign(x.row) < 0 { // if the row returns, it may have another degree
			me.ordered.Touch(e)
		}
	default:
		e, _ = me.add(j.b, x.row, x.slot, me.serialSuffix(x.at), 1)
	}
	// Cursors skip an entry without copies, so its degree may be outdated even if it is not fresh.
	if me.degree >= 0 {
		me.written[me.degree].Ints[e] = int64(x.degree)
	}
	if !fresh {
		return
	}
	if me.time >= 0 {
		me.written[me.time].Ints[e] = j.b.Times[x.row]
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

// keyWindow is the slot of a key, and the end of a window or 0. A struct with padding would be slower to hash.
type keyWindow [2]int64

// markRedundant flags the probes that an ordered side need not store, because it keeps one row per key and
// window. It runs before the batch is stored: reading a key that has just been written would seal a run each time.
func (j *join) markRedundant(me *joinState) {
	if !me.existenceOnly || me.ordered == nil {
		return
	}
	seen := make(map[keyWindow]struct{}, len(j.probes))
	for v := range j.probes {
		x := &j.probes[v]
		k := keyWindow{int64(x.slot)}
		if me.expiry.window {
			k[1] = int64(x.at)
		}
		before := len(seen)
		seen[k] = struct{}{}
		x.redundant = len(seen) == before || j.hasOne(me, x)
	}
}

// hasOne reports whether the key has a stored row in the same window.
func (j *join) hasOne(me *joinState, x *probeRow) bool {
	if !me.expiry.window {
		return me.hasRows(x.slot)
	}
	if sole, ok := me.ordered.Sole(x.slot); ok {
		return sole.Exists() && objstate.SuffixTime(sole.Suffix()) == x.at
	}
	c := me.expires.From(x.slot, x.at)
	return c.Valid() && c.Time() == x.at
}
