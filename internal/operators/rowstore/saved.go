package rowstore

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Buffer holds copies of rows of a table, until an operator has emitted what has changed since. Text
// is shared with the table.
type Buffer struct {
	Cols []objstate.Column
	N    int
}

func NewBuffer(schema segment.Schema) *Buffer {
	s := &Buffer{Cols: make([]objstate.Column, len(schema))}
	for i, f := range schema {
		s.Cols[i].Field = f
	}
	return s
}

// Add copies the rows in the given slots. They get numbers from n on, which serve as their slots.
func (s *Buffer) Add(cols []objstate.Column, slots []uint32) {
	s.N += len(slots)
	for i := range s.Cols {
		to, from := &s.Cols[i], &cols[i]
		switch {
		case from.Floats != nil:
			to.Floats = Gather(to.Floats, from.Floats, slots)
		case from.Bools != nil:
			to.Bools = Gather(to.Bools, from.Bools, slots)
		case from.Strings != nil:
			to.Strings = Gather(to.Strings, from.Strings, slots)
		default:
			to.Ints = Gather(to.Ints, from.Ints, slots)
		}
		if from.Valid != nil {
			to.Valid = Gather(to.Valid, from.Valid, slots)
		}
	}
}

func Gather[T any](to, from []T, slots []uint32) []T {
	for _, slot := range slots {
		to = append(to, from[slot])
	}
	return to
}

// Reset removes all rows, but keeps their memory.
func (s *Buffer) Reset() {
	s.N = 0
	for i := range s.Cols {
		c := &s.Cols[i]
		clear(c.Strings) // so that the text can be freed
		c.DropObjects()
		c.Ints, c.Floats, c.Bools, c.Strings, c.Valid = c.Ints[:0], c.Floats[:0], c.Bools[:0], c.Strings[:0], c.Valid[:0]
	}
}

// Blank replaces all rows by n rows of zeros and nulls.
func (s *Buffer) Blank(n int) {
	s.Reset()
	s.Extend(n)
}

// Extend adds n rows of zeros and nulls.
func (s *Buffer) Extend(n int) {
	s.N += n
	for i := range s.Cols {
		c := &s.Cols[i]
		switch c.Field.Type.ID() {
		case arrow.FLOAT64:
			c.Floats = append(c.Floats, make([]float64, n)...)
		case arrow.BOOL:
			c.Bools = append(c.Bools, make([]bool, n)...)
		case arrow.STRING, arrow.BINARY:
			c.Strings = append(c.Strings, make([]string, n)...)
		default:
			c.Ints = append(c.Ints, make([]int64, n)...)
		}
		if c.Field.Nullable {
			c.Valid = append(c.Valid, make([]bool, n)...)
		}
	}
}

// SameRow reports whether two rows of tables are equal in the columns from first on.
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
