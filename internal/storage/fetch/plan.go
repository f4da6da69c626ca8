package fetch

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strings"
)

// Range is a range of bytes of an object.
type Range struct {
	Object string
	Off, N int64
	// Size is the exact size of the object, or 0 if unknown. Reads may be extended up to this size.
	Size int64
}

func (r Range) end() int64 { return r.Off + r.N }

// planner coalesces and splits ranges into GETs.
type planner struct {
	page     int64 // page size to which GETs are rounded; 0: no rounding
	gap      int64 // largest gap between two ranges that share a GET
	maxBytes int64 // maximum length of a GET; a multiple of page
	// If freeBytes is not 0, the gaps that one plan reads along are limited to that many bytes, or
	// to a quarter of the wanted bytes if that is more.
	freeBytes int64
	// held reports whether a gap has bytes that need not be downloaded again. It may be nil.
	held func(gap Range) bool
}

func compareRanges(a, b Range) int {
	return cmp.Or(strings.Compare(a.Object, b.Object), cmp.Compare(a.Off, b.Off), cmp.Compare(b.N, a.N))
}

// plan returns the GETs for the wanted ranges, without overlap, ordered by object and offset. Empty
// ranges need no GET.
func (p planner) plan(want []Range) []Range {
	spans := make([]Range, 0, len(want))
	for _, r := range want {
		if r.N > 0 {
			spans = append(spans, p.rounded(r))
		}
	}
	if !slices.IsSortedFunc(spans, compareRanges) {
		slices.SortFunc(spans, compareRanges)
	}
	runs := merge(spans, func(last Range, i int) bool { return spans[i].Off <= last.end() })
	bridged := p.bridges(runs)
	var gets []Range
	for _, run := range merge(runs, func(_ Range, i int) bool { return bridged[i] }) {
		gets = p.split(gets, run)
	}
	return gets
}

// merge joins each of the sorted ranges to the previous one of its object, if joins agrees. It
// works in place.
func merge(ranges []Range, joins func(last Range, i int) bool) []Range {
	out := ranges[:0]
	for i, r := range ranges {
		if n := len(out); n > 0 && out[n-1].Object == r.Object && joins(out[n-1], i) {
			last := &out[n-1]
			last.N = max(last.end(), r.end()) - last.Off
			last.Size = max(last.Size, r.Size)
		} else {
			out = append(out, r)
		}
	}
	return out
}

// bridges reports for each of the sorted and disjoint runs whether the gap before it is read along.
func (p planner) bridges(runs []Range) []bool {
	gap := func(i int) Range {
		from := runs[i-1].end()
		return Range{Object: runs[i].Object, Off: from, N: runs[i].Off - from}
	}
	var candidates []int
	wanted := int64(0)
	for i, r := range runs {
		wanted += r.N
		if i > 0 && runs[i-1].Object == r.Object && gap(i).N <= p.gap && (p.held == nil || !p.held(gap(i))) {
			candidates = append(candidates, i)
		}
	}
	left := int64(math.MaxInt64)
	if p.freeBytes > 0 {
		left = max(p.freeBytes, wanted/4)
		// Each gap saves one request, so the shortest are the best buy.
		slices.SortStableFunc(candidates, func(i, j int) int { return cmp.Compare(gap(i).N, gap(j).N) })
	}
	bridged := make([]bool, len(runs))
	for _, i := range candidates {
		left -= gap(i).N
		bridged[i] = left >= 0
	}
	return bridged
}

// rounded extends a range to page boundaries, but not beyond the known size of the object.
func (p planner) rounded(r Range) Range {
	if p.page == 0 {
		return r
	}
	end := r.end()
	if r.Size > 0 {
		end = max(end, min(r.Size, (end+p.page-1)/p.page*p.page))
	}
	r.Off = r.Off / p.page * p.page
	r.N = end - r.Off
	return r
}

// split appends a merged range as GETs of about equal length.
func (p planner) split(gets []Range, run Range) []Range {
	parts := (run.N + p.maxBytes - 1) / p.maxBytes
	step := (run.N + parts - 1) / parts
	if p.page > 0 {
		step = (step + p.page - 1) / p.page * p.page
	}
	for off, end := run.Off, run.end(); off < end; off += step {
		gets = append(gets, Range{Object: run.Object, Off: off, N: min(step, end-off), Size: run.Size})
	}
	return gets
}

// covering returns the indexes of the GETs that contain bytes of a range.
func covering(gets []Range, r Range) (from, to int) {
	from = sort.Search(len(gets), func(i int) bool {
		return gets[i].Object > r.Object || (gets[i].Object == r.Object && gets[i].end() > r.Off)
	})
	for to = from; to < len(gets) && gets[to].Object == r.Object && gets[to].Off < r.end(); {
		to++
	}
	return from, to
}
