package window

import (
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/arrow/calendar"
)

// maxDenseSlices is the widest range of slices that assignDense handles.
const maxDenseSlices = 256

// assignDense is the fast path of assign for batches that span few adjacent slices of one length.
// It returns false, without assigning any row, for other batches.
func (w *window) assignDense(times []int64, rows []int32) bool {
	w.ordered = false
	if len(rows) == 0 {
		return true
	}
	lo, hi := times[rows[0]], times[rows[0]]
	before, disorder := lo, int64(0) // disorder turns negative at the first out-of-order row
	for _, r := range rows {
		t := times[r]
		disorder |= t - before
		lo, hi, before = min(lo, t), max(hi, t), t
	}
	if !calendar.InRange(lo) || !calendar.InRange(hi) || !w.bounds.Uniform(lo, hi) {
		return false
	}
	first, _ := w.bounds.Slice(lo)
	// assignUnordered divides in floating point, which matches integer division below 2^52.
	if span := uint64(hi) - uint64(first); span >= 1<<52 || span/uint64(w.bounds.Slide()) >= maxDenseSlices {
		return false
	}
	w.rows = append(w.rows, rows...)
	w.sliceOf = slices.Grow(w.sliceOf, len(rows))[:len(rows)]
	w.ordered = disorder >= 0
	late := false
	if w.ordered {
		late = w.assignOrdered(times)
	} else {
		late = w.assignUnordered(times, first)
	}
	if late {
		w.removeLate()
	}
	return true
}

// assignOrdered finds slice boundaries in time-ordered rows by binary search. It reports whether
// any slice has no open window.
func (w *window) assignOrdered(times []int64) (late bool) {
	for from, slice := 0, 0; from < len(w.rows); slice++ {
		start, end := w.bounds.Slice(times[w.rows[from]])
		rest := w.rows[from:]
		n := sort.Search(len(rest), func(k int) bool { return times[rest[k]] >= end })
		w.openSlice(slice, start, end)
		late = late || len(w.windows[slice]) == 0
		for k := range n {
			w.sliceOf[from+k] = int32(slice)
		}
		from += n
	}
	return late
}

// assignUnordered is like assignOrdered for unordered rows; first is the start of the earliest
// slice. It computes each row's slice by division, because a test for a change of slice would often
// be mispredicted.
func (w *window) assignUnordered(times []int64, first int64) (late bool) {
	var numbers [maxDenseSlices]int32 // slice number plus one; 0 until the slice is opened
	width := w.bounds.Slide()
	opened, slide, in := int32(0), float64(width), w.sliceOf
	for k, r := range w.rows {
		at := int64(float64(times[r]-first)/slide) & (maxDenseSlices - 1)
		if numbers[at] == 0 {
			w.openSlice(int(opened), first+at*width, first+(at+1)*width)
			late = late || len(w.windows[opened]) == 0
			opened++
			numbers[at] = opened
		}
		in[k] = numbers[at] - 1
	}
	return late
}

// removeLate moves rows without an open window from w.rows to w.late.
func (w *window) removeLate() {
	n := 0
	for k, r := range w.rows {
		if len(w.windows[w.sliceOf[k]]) == 0 {
			w.late = append(w.late, r)
			continue
		}
		w.rows[n], w.sliceOf[n] = r, w.sliceOf[k]
		n++
	}
	w.rows, w.sliceOf = w.rows[:n], w.sliceOf[:n]
}

// scatterSingle distributes rows that have exactly one target each.
func (w *window) scatterSingle() {
	switch {
	case w.ordered:
		w.scatterOrdered()
	case w.dense && len(w.targets) <= fewTargets:
		w.scatterFew()
	default:
		for k, r := range w.rows {
			x := &w.targets[w.windows[w.sliceOf[k]][0]]
			x.rows = append(x.rows, r)
		}
	}
}

// scatterOrdered copies the contiguous rows of each slice to its target.
func (w *window) scatterOrdered() {
	for from := 0; from < len(w.rows); {
		slice, rest := w.sliceOf[from], w.sliceOf[from:]
		n := sort.Search(len(rest), func(k int) bool { return rest[k] > slice })
		x := &w.targets[w.windows[slice][0]]
		x.rows = append(x.rows, w.rows[from:from+n]...)
		from += n
	}
}

// fewTargets bounds the memory of scatterFew, which reserves a whole batch for each target.
const fewTargets = 16

// scatterFew writes to preallocated buffers, which avoids a capacity check per row.
func (w *window) scatterFew() {
	var only [maxDenseSlices]uint8 // target of each slice
	for slice := range min(len(w.windows), maxDenseSlices) {
		if of := w.windows[slice]; len(of) > 0 {
			only[slice] = uint8(of[0])
		}
	}
	var rows [fewTargets][]int32
	var n [fewTargets]int32
	for i := range w.targets {
		rows[i] = slices.Grow(w.targets[i].rows, len(w.rows))[:len(w.rows)]
	}
	for k, r := range w.rows {
		i := only[w.sliceOf[k]&(maxDenseSlices-1)] & (fewTargets - 1)
		rows[i][n[i]] = r
		n[i]++
	}
	for i := range w.targets {
		w.targets[i].rows = rows[i][:n[i]]
	}
}
