package objstate

import (
	"iter"
	"slices"
)

// recentLoads counts the rows that an Ordered table has loaded during the lane's current event.
// Memory is reclaimed only between events, so an event that reads many keys must bound its own. A wide row
// counts as several.
type recentLoads struct {
	rows       int64    // since the last Shed
	slots      []uint32 // their keys; may contain duplicates
	last       int64    // the rows of the last read
	total      int64    // never reset
	unweighted int64    // like total, but each row counts once
}

func (l *recentLoads) add(windows []keyWindow, rows int64) {
	l.rows, l.last = l.rows+rows, rows
	l.total += rows
	for _, w := range windows {
		l.slots = append(l.slots, w.slot)
	}
}

func (l *recentLoads) reset() { l.rows, l.last, l.slots = 0, 0, l.slots[:0] }

// Steps is Prefetch for more keys than may be in memory at once. It divides slots into consecutive
// ranges [from, to), and prefetches each before it yields it. The body of the loop should end with
// Shed. A table that has no memory limit takes one step.
//
// The size of a step adapts to the rows that the previous one has loaded, as in Store.Admit.
func (o *Ordered) Steps(slots []uint32, at func(i int) []byte) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		budget, all := o.k.s.RowBudget(), int64(len(slots))
		step := all
		if o.k.partial {
			step = min(all, budget/rowsPerBlock)
		}
		for from := 0; from < len(slots); {
			to, before := min(len(slots), from+int(max(1, step))), o.recent.total
			o.prefetchFrom(slots[:to], from, at)
			if !yield(from, to) {
				return
			}
			perKey := 1 + (o.recent.total-before)/int64(to-from)
			step = min(4*int64(to-from), budget/perKey)
			from = to
		}
	}
}

func (o *Ordered) prefetchFrom(slots []uint32, from int, at func(i int) []byte) {
	if at == nil {
		o.Prefetch(slots[from:], nil)
	} else {
		o.Prefetch(slots[from:], func(i int) []byte { return at(from + i) })
	}
}

// Overflows reports whether the table has loaded more rows than one step of work may keep in memory.
// The last read does not count, or a range that exceeds the budget would be loaded for each of its rows.
func (o *Ordered) Overflows() bool { return o.recent.rows-o.recent.last > o.k.s.RowBudget() }

// Loaded returns the number of rows that the table has ever loaded on demand.
func (o *Ordered) Loaded() int64 { return o.recent.unweighted }

// Evict drops the clean rows of a key from a partial table, unless they are held. Unlike Shed, it is
// for rows that the operator has written and spilled. Only cursors at held rows stay valid.
func (o *Ordered) Evict(slot uint32) {
	if o.k.partial {
		o.k.s.stats.Evicted += int64(o.evict(slot, NoSlot))
	}
}

// Shed bounds the memory of many short reads. If the table Overflows, it evicts the clean rows of the
// keys that it has read during this event, unless they are held. The numbers of evicted
// rows become invalid, and so do all cursors.
func (o *Ordered) Shed() {
	if o.Overflows() {
		o.shed()
	}
}

func (o *Ordered) shed() {
	slices.Sort(o.recent.slots)
	for _, slot := range slices.Compact(o.recent.slots) {
		o.k.s.stats.Evicted += int64(o.evict(slot, NoSlot))
	}
	o.recent.reset()
}
