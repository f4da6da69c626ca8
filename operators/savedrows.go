package operators

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// savedRows holds copies of rows of a table, until an operator has emitted what has changed since. Text
// is shared with the table.
type savedRows struct {
	cols []objstate.Column
	n    int
}

func newSavedRows(schema segment.Schema) *savedRows {
	s := &savedRows{cols: make([]objstate.Column, len(schema))}
	for i, f := range schema {
		s.cols[i].Field = f
	}
	return s
}

// add copies the rows in the given slots. They get numbers from n on, which serve as their slots.
func (s *savedRows) add(cols []objstate.Column, slots []uint32) {
	s.n += len(slots)
	for i := range s.cols {
		to, from := &s.cols[i], &cols[i]
		switch {
		case from.Floats != nil:
			to.Floats = appendAt(to.Floats, from.Floats, slots)
		case from.Bools != nil:
			to.Bools = appendAt(to.Bools, from.Bools, slots)
		case from.Texts != nil:
			to.Texts = appendAt(to.Texts, from.Texts, slots)
		default:
			to.Ints = appendAt(to.Ints, from.Ints, slots)
		}
		if from.Valid != nil {
			to.Valid = appendAt(to.Valid, from.Valid, slots)
		}
	}
}

func appendAt[T any](to, from []T, slots []uint32) []T {
	for _, slot := range slots {
		to = append(to, from[slot])
	}
	return to
}

// reset removes all rows, but keeps their memory.
func (s *savedRows) reset() {
	s.n = 0
	for i := range s.cols {
		c := &s.cols[i]
		clear(c.Texts) // so that the text can be freed
		c.DropObjects()
		c.Ints, c.Floats, c.Bools, c.Texts, c.Valid = c.Ints[:0], c.Floats[:0], c.Bools[:0], c.Texts[:0], c.Valid[:0]
	}
}

// blank replaces all rows by n rows of zeros and nulls.
func (s *savedRows) blank(n int) {
	s.reset()
	s.extend(n)
}

// extend adds n rows of zeros and nulls.
func (s *savedRows) extend(n int) {
	s.n += n
	for i := range s.cols {
		c := &s.cols[i]
		switch c.Field.Type.ID() {
		case arrow.FLOAT64:
			c.Floats = append(c.Floats, make([]float64, n)...)
		case arrow.BOOL:
			c.Bools = append(c.Bools, make([]bool, n)...)
		case arrow.STRING, arrow.BINARY:
			c.Texts = append(c.Texts, make([]string, n)...)
		default:
			c.Ints = append(c.Ints, make([]int64, n)...)
		}
		if c.Field.Nullable {
			c.Valid = append(c.Valid, make([]bool, n)...)
		}
	}
}

// sameRow reports whether two rows of tables are equal in the columns from first on.
func sameRow(a []objstate.Column, i uint32, b []objstate.Column, j uint32, first int) bool {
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
		case x.Texts != nil:
			same = x.Texts[i] == y.Texts[j]
		default:
			same = x.Ints[i] == y.Ints[j]
		}
		if !same {
			return false
		}
	}
	return true
}
