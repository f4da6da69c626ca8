package segment

import "bytes"

// Fold is the merge operator. It combines version i of a row with the next older version, which has
// the given op and count. Only an Add changes: it takes over the older count, and becomes a Put or a
// Delete once it has met one of them. The counts are in the first column of r.
//
// An Add whose count ends at zero has no effect. An Add with no older version is the whole row.
func (r *Rows) Fold(i int, older Op, count int64) {
	if r.Ops[i] != Add {
		return
	}
	counts := r.Cols[0].Ints
	if older != Delete {
		counts[i] += count
	}
	switch {
	case older == Add:
		// An even older version may follow.
	case counts[i] == 0:
		r.Ops[i] = Delete
	default:
		r.Ops[i] = Put
	}
}

// Consolidate folds the versions of each row of r, which must have been appended oldest first. It
// returns the rows whose count is not zero, in key order. The counts are in the first column.
func Consolidate(r *Rows) (live []uint32) {
	if r.Len() == 0 {
		return nil
	}
	order := Sort(r)
	counts := r.Cols[0].Ints
	live = order.Rows[:0] // overwrites only positions that have been read
	for from, to := 0, 1; from < len(order.Rows); from, to = to, to+1 {
		for to < len(order.Rows) && bytes.Equal(order.Key(to), order.Key(from)) {
			to++
		}
		newest := order.Rows[to-1]
		for k := to - 2; k >= from; k-- {
			r.Fold(int(newest), r.Ops[order.Rows[k]], counts[order.Rows[k]])
		}
		if r.Ops[newest] != Delete && counts[newest] != 0 {
			live = append(live, newest)
		}
	}
	return live
}
