package join

import "slices"

// store adds a probe row to its table, or retracts it. Neither reads the table. The row's values are
// written later, by writeValues.
func (j *join) store(me *joinState, x *probeRow) {
	var e uint32
	fresh := true
	switch {
	case me.expires != nil:
		e = me.expires.AppendAt(x.slot, x.at)
	case me.ordered == nil:
		e = me.table.Add(x.slot)
	case me.retracts || me.sortKeys != nil:
		suffix := me.suffixes[0][:0]
		if me.sortKeys != nil {
			suffix = me.sortKeys.append(suffix, x.row)
		}
		me.suffixes[0] = me.appendFingerprint(suffix, j.b, x.row)
		e, fresh = me.ordered.Add(x.slot, me.suffixes[0], int64(j.sign(x.row)))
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
	if x.slot != y.slot || j.sign(x.row) == j.sign(y.row) {
		return false
	}
	me.suffixes[0] = me.appendFingerprint(me.suffixes[0][:0], j.b, x.row)
	me.suffixes[1] = me.appendFingerprint(me.suffixes[1][:0], j.b, y.row)
	return slices.Equal(me.suffixes[0], me.suffixes[1])
}
