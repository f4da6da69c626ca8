package rowstore

import (
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/objstate"
)

// Equal reports whether two rows of the bound batch are equal.
func (s *Rows) Equal(a, b int32) bool {
	for i := range s.Fields {
		if v := s.Input(i); !equalAt(v, int(a), v, int(b)) {
			return false
		}
	}
	return true
}

// Unchanged reports whether each row i in now equals row was[i] in old. The columns must have the
// same types. If was[i] is negative, the row counts as changed.
func Unchanged(was []int32, old, now []arrow.Array) []bool {
	equal := make([]bool, len(was))
	for i, row := range was {
		equal[i] = row >= 0
	}
	var a, b vector.Vector
	for c := 0; c < len(now) && slices.Contains(equal, true); c++ {
		a.Reset(old[c])
		b.Reset(now[c])
		for i, row := range was {
			equal[i] = equal[i] && equalAt(&a, int(row), &b, i)
		}
	}
	return equal
}

func equalAt(a *vector.Vector, i int, b *vector.Vector, j int) bool {
	if a.IsNull(i) || b.IsNull(j) {
		return a.IsNull(i) == b.IsNull(j)
	}
	switch a.Layout {
	case types.Int, types.Uint:
		return a.Ints[i] == b.Ints[j]
	case types.Bytes:
		return a.String(i) == b.String(j)
	case types.Float:
		return floatBits(a.Floats[i]) == floatBits(b.Floats[j])
	}
	return a.Value(i) == b.Value(j)
}

// Same reports whether the row in a slot equals a row of the bound batch.
func (s *Rows) Same(cols []objstate.Column, slot uint32, row int32) bool {
	for w := range s.in.words {
		in := &s.in.words[w]
		if in.unused {
			continue
		}
		// Even a field that is not nullable is null in rows that were stored before it was added.
		v, null := s.layout.word(cols, w, slot)
		if (in.nullable || null) && null != in.isNull(row) {
			return false
		}
		if !in.isNull(row) && in.canonical(v) != in.canonical(in.values[row]) {
			return false
		}
	}
	if len(s.in.strings) == 0 {
		return true
	}
	encoded := s.storedStrings(cols, slot)
	for _, f := range s.in.strings {
		v, null, rest := nextString(encoded)
		if f.column >= 0 && (null != f.IsNull(int(row)) || (!null && v != f.String(int(row)))) {
			return false
		}
		encoded = rest
	}
	return true
}

// Identical reports whether two stored rows have the same bits in all fields that stand for a column. Their tables
// are as for AppendRow.
func (s *Rows) Identical(a, b Ref) bool {
	for w := range s.in.words {
		if s.in.words[w].unused {
			continue
		}
		x, xIsNull := s.layout.word(a.Cols, w, a.At)
		y, yIsNull := s.layout.word(b.Cols, w, b.At)
		if xIsNull != yIsNull || (!xIsNull && x != y) {
			return false
		}
	}
	if len(s.in.strings) == 0 {
		return true
	}
	left, right := s.storedStrings(a.Cols, a.At), s.storedStrings(b.Cols, b.At)
	for _, f := range s.in.strings {
		x, xIsNull, xRest := nextString(left)
		y, yIsNull, yRest := nextString(right)
		if f.column >= 0 && (xIsNull != yIsNull || x != y) {
			return false
		}
		left, right = xRest, yRest
	}
	return true
}

// canonical maps equal values to the same word.
func (w *wordVector) canonical(v int64) uint64 {
	if w.float {
		return floatBits(math.Float64frombits(uint64(v)))
	}
	return uint64(v)
}

// SameRow reports whether slot i of a equals slot j of b, ignoring the columns before first. Packed
// rows are compared bytewise, so floats with different bits count as different.
func SameRow(a []objstate.Column, i uint32, b []objstate.Column, j uint32, first int) bool {
	for c := first; c < len(a); c++ {
		x, y := &a[c], &b[c]
		same := true
		switch {
		case x.Valid != nil && x.Valid[i] != y.Valid[j]:
			return false
		case x.Valid != nil && !x.Valid[i]: // both are null, and the values under them are arbitrary
		case x.Floats != nil:
			same = floatBits(x.Floats[i]) == floatBits(y.Floats[j])
		case x.Bools != nil:
			same = x.Bools[i] == y.Bools[j]
		case x.Strings != nil:
			same = x.Strings[i] == y.Strings[j]
		default:
			same = x.Ints[i] == y.Ints[j]
		}
		if !same {
			return false
		}
	}
	return true
}
