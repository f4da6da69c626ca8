package window

import (
	"slices"
	"sort"
)

// nearCells is the number of cells up to which those of a batch are found by division.
const nearCells = 256

// divideNear is divide for rows whose times lie in few neighbouring cells. It reports whether they do.
func (w *window) divideNear(times []int64, rows []int32, last int64) bool {
	if w.ordered = false; len(rows) == 0 {
		return true
	}
	lo, hi := times[rows[0]], times[rows[0]]
	before, disorder := lo, int64(0) // negative once a row is earlier than the one before it
	for _, r := range rows {
		t := times[r]
		disorder |= t - before
		lo, hi, before = min(lo, t), max(hi, t), t
	}
	first := w.cell(lo)
	// Below 2^52, the quotient of two floats is rounded down to that of the integers.
	if span := uint64(hi) - uint64(first); hi > last || span >= 1<<52 || span/uint64(w.slide) >= nearCells {
		return false
	}
	w.rows = append(w.rows, rows...)
	w.in = slices.Grow(w.in, len(rows))[:len(rows)]
	w.ordered = disorder >= 0
	late := false
	if w.ordered {
		late = w.divideOrdered(times)
	} else {
		late = w.divideUnordered(times, first)
	}
	if late {
		w.removeLate()
	}
	return true
}

// divideOrdered finds the cells of w.rows, which are in order of time, by a search for the end of each cell. It reports
// whether some cell has no open window.
func (w *window) divideOrdered(times []int64) (late bool) {
	for from, cell := 0, 0; from < len(w.rows); cell++ {
		start := w.cell(times[w.rows[from]])
		rest := w.rows[from:]
		n := sort.Search(len(rest), func(k int) bool { return times[rest[k]] >= start+w.slide })
		w.open(cell, start)
		late = late || len(w.windows[cell]) == 0
		for k := range n {
			w.in[from+k] = int32(cell)
		}
		from += n
	}
	return late
}

// divideUnordered is divideOrdered for rows in any order, given the first cell.
//
// Such rows alternate between cells, so that a branch for each change would often be predicted wrong. Here a row's cell
// follows from its time without one.
func (w *window) divideUnordered(times []int64, first int64) (late bool) {
	var numbers [nearCells]int32 // by cell: its number plus one, or 0 before its first row
	opened, slide, in := int32(0), float64(w.slide), w.in
	for k, r := range w.rows {
		at := int64(float64(times[r]-first)/slide) & (nearCells - 1)
		if numbers[at] == 0 {
			w.open(int(opened), first+at*w.slide)
			late = late || len(w.windows[opened]) == 0
			opened++
			numbers[at] = opened
		}
		in[k] = numbers[at] - 1
	}
	return late
}

// removeLate moves the rows of cells without an open window to the late ones.
func (w *window) removeLate() {
	n := 0
	for k, r := range w.rows {
		if len(w.windows[w.in[k]]) == 0 {
			w.late = append(w.late, r)
			continue
		}
		w.rows[n], w.in[n] = r, w.in[k]
		n++
	}
	w.rows, w.in = w.rows[:n], w.in[:n]
}

// dealSingle gives each target its rows, if each row belongs to one.
func (w *window) dealSingle() {
	switch {
	case w.ordered:
		w.dealOrdered()
	case w.near && len(w.targets) <= fewTargets:
		w.dealFew()
	default:
		for k, r := range w.rows {
			x := &w.targets[w.windows[w.in[k]][0]]
			x.rows = append(x.rows, r)
		}
	}
}

// dealOrdered is dealSingle for rows in order of time: those of a cell are together.
func (w *window) dealOrdered() {
	for from := 0; from < len(w.rows); {
		cell, rest := w.in[from], w.in[from:]
		n := sort.Search(len(rest), func(k int) bool { return rest[k] > cell })
		x := &w.targets[w.windows[cell][0]]
		x.rows = append(x.rows, w.rows[from:from+n]...)
		from += n
	}
}

// fewTargets is the number of targets up to which each has room for all rows.
const fewTargets = 16

// dealFew is dealSingle for few cells and targets.
func (w *window) dealFew() {
	var only [nearCells]uint8 // by cell: its target
	for cell := range min(len(w.windows), nearCells) {
		if of := w.windows[cell]; len(of) > 0 {
			only[cell] = uint8(of[0])
		}
	}
	var rows [fewTargets][]int32
	var n [fewTargets]int32
	for i := range w.targets {
		rows[i] = slices.Grow(w.targets[i].rows, len(w.rows))[:len(w.rows)]
	}
	for k, r := range w.rows {
		i := only[w.in[k]&(nearCells-1)] & (fewTargets - 1)
		rows[i][n[i]] = r
		n[i]++
	}
	for i := range w.targets {
		w.targets[i].rows = rows[i][:n[i]]
	}
}
