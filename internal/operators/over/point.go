package over

import (
	"bytes"
	"cmp"
	"math"
)

// point is a place in the order of a key's rows: just before a copy of the row with a suffix. Unlike
// a position, it means the same before and after a change. The row need not exist.
type point struct {
	suffix []byte // nil at either end
	copy   int64
}

// endPoint follows all rows. The zero point precedes them.
func endPoint() point { return point{copy: math.MaxInt64} }

func (p point) isEnd() bool { return p.suffix == nil && p.copy > 0 }

func (p point) before(q point) bool {
	if p.isEnd() || q.isEnd() {
		return !p.isEnd()
	}
	return cmp.Or(bytes.Compare(p.suffix, q.suffix), cmp.Compare(p.copy, q.copy)) < 0
}
