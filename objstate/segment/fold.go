package segment

// plus is the merge operator. It returns the version that results if an Add of n follows v: that
// stays an Add until it has met a Put or a Delete.
func (v version) plus(n int64) version {
	if v.op != Delete {
		n += v.count
	}
	switch {
	case v.op == Add: // an even older version may follow
		return version{Add, n}
	case n == 0:
		return version{Delete, 0}
	}
	return version{Put, n}
}

// Fold combines version i of a row with the next older version, which has the given op and count.
// Only an Add changes: it takes over the older count, and becomes a Put or a Delete once it has met
// one of them. The counts are in the first column of r.
//
// An Add whose count ends at zero has no effect. An Add with no older version is the whole row.
func (r *Rows) Fold(i int, older Op, count int64) {
	if r.Ops[i] == Add {
		v := version{older, count}.plus(r.Cols[0].Ints[i])
		r.Ops[i], r.Cols[0].Ints[i] = v.op, v.count
	}
}

// Consolidate folds the versions of each row of r, which must have been appended oldest first. It
// returns the rows whose count is not zero, in key order. The counts are in the first column.
func Consolidate(r *Rows) (live []uint32) {
	var m Merger
	m.AddLog(r)
	for _, p := range m.Result(true) {
		if p.sum > 0 {
			m.writeBack(p)
		}
		if m.Count(p) != 0 {
			live = append(live, p.Row)
		}
	}
	return live
}
