package over

import "slices"

// hole is the part of a frame that EXCLUDE removes. The zero value removes nothing.
type hole struct {
	from, to int // positions within the frame
	spares   bool
	spared   int // if spares: the position of the current row, which stays in the frame
}

// frameRows is the positions [lo, hi) without a hole.
type frameRows struct {
	lo, hi int
	hole
}

func (f frameRows) contains(position int) bool {
	if position >= f.from && position < f.to {
		return f.spares && position == f.spared
	}
	return position >= f.lo && position < f.hi
}

// runs returns the consecutive parts of the frame in order. Some may be empty.
func (f frameRows) runs() [3][2]int {
	switch {
	case f.from == f.to:
		return [3][2]int{{f.lo, f.hi}}
	case f.spares:
		return [3][2]int{{f.lo, f.from}, {f.spared, f.spared + 1}, {f.to, f.hi}}
	}
	return [3][2]int{{f.lo, f.from}, {f.to, f.hi}}
}

func (f frameRows) size() int {
	n := f.hi - f.lo - (f.to - f.from)
	if f.spares {
		n++
	}
	return n
}

// nth returns the position of row n, counting from 0. If there is no such row, the result is
// outside [lo, hi).
func (f frameRows) nth(n int) int {
	if f.from == f.to || n < 0 {
		return f.lo + n
	}
	for _, run := range f.runs() {
		if n < run[1]-run[0] {
			return run[0] + n
		}
		n -= run[1] - run[0]
	}
	return f.hi
}

// diff calls change for each range of positions that is in only one of two frames. The sign is 1 if
// that frame is next, and otherwise -1.
func (f frameRows) diff(next frameRows, change func(from, to int, sign int8)) {
	edges := [...]int{
		f.lo, f.from, f.spared, f.spared + 1, f.to, f.hi,
		next.lo, next.from, next.spared, next.spared + 1, next.to, next.hi,
	}
	slices.Sort(edges[:])
	for i, to := range edges[1:] {
		from := edges[i]
		switch was, is := f.contains(from), next.contains(from); {
		case is && !was:
			change(from, to, 1)
		case was && !is:
			change(from, to, -1)
		}
	}
}
