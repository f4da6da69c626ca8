package segment

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Op is the effect of a row on its key.
type Op uint8

// A Put holds a complete row, and a Delete is a tombstone. An Add is a merge operand, for tables
// whose first column is a count: it adds to the count of the older version, and replaces its other
// values. See Fold.
const (
	Put    Op = 0
	Delete Op = 1
	Add    Op = 2
)

// Rows is a columnar batch of keyed rows: the input of writers and the output of readers.
type Rows struct {
	KeyOffsets []uint32 // key i is KeyBytes[KeyOffsets[i]:KeyOffsets[i+1]]
	KeyBytes   []byte   // each key is a big-endian hash32 followed by order-preserving bytes
	Ops        []Op
	Cols       []Column
	// If Packing is set, the last element of Cols holds the remaining columns as packed rows. Only
	// Encode and Writer support this.
	Packing *Packing
}

// columns returns the number of logical columns.
func (r *Rows) columns() int {
	if r.Packing != nil {
		return len(r.Cols) - 1 + len(r.Packing.layouts)
	}
	return len(r.Cols)
}

// Len returns the number of rows.
func (r *Rows) Len() int { return len(r.Ops) }

// Bytes estimates the size of the rows in bytes.
func (r *Rows) Bytes() int64 {
	n := len(r.KeyBytes) + r.Len()
	for i := range r.Cols {
		c := &r.Cols[i]
		n += 8*(len(c.Ints)+len(c.Floats)) + len(c.Bools) + 4*(len(c.Offsets)+len(c.Strings)) + len(c.Bytes)
		for _, s := range c.Strings {
			n += len(s)
		}
	}
	return int64(n)
}

// Reset removes all rows but keeps their memory.
func (r *Rows) Reset() {
	r.KeyOffsets, r.KeyBytes, r.Ops = r.KeyOffsets[:1], r.KeyBytes[:0], r.Ops[:0]
	for i := range r.Cols {
		r.Cols[i].Reset()
		r.Cols[i].Valid = nil
	}
}

// Reserve allocates capacity for n more rows whose keys have about keyBytes each.
func (r *Rows) Reserve(n, keyBytes int) {
	r.KeyBytes = reserve(r.KeyBytes, n*keyBytes)
	r.KeyOffsets = reserve(r.KeyOffsets, n)
	r.Ops = reserve(r.Ops, n)
	for i := range r.Cols {
		switch c := &r.Cols[i]; {
		case c.Ints != nil:
			c.Ints = reserve(c.Ints, n)
		case c.Floats != nil:
			c.Floats = reserve(c.Floats, n)
		case c.Bools != nil:
			c.Bools = reserve(c.Bools, n)
		case c.Strings != nil:
			c.Strings = slices.Grow(c.Strings, n)
		}
	}
}

// Key returns the key of row i. It aliases r.
func (r *Rows) Key(i int) []byte {
	return r.KeyBytes[r.KeyOffsets[i]:r.KeyOffsets[i+1]:r.KeyOffsets[i+1]]
}

// Schema lists the value columns of a table. Names must be unique, and "key" and "op" are reserved.
type Schema []arrow.Field

// New returns an empty Rows with the given schema.
func New(schema Schema) *Rows {
	r := &Rows{KeyOffsets: []uint32{0}, Cols: make([]Column, len(schema))}
	for i, f := range schema {
		r.Cols[i].init(types.LayoutOf(f.Type))
	}
	return r
}

// Append appends row i of from, which must have the same columns as r.
func (r *Rows) Append(from *Rows, i int) {
	n := r.Len()
	r.KeyBytes = append(r.KeyBytes, from.Key(i)...)
	r.KeyOffsets = append(r.KeyOffsets, uint32(len(r.KeyBytes)))
	r.Ops = append(r.Ops, from.Ops[i])
	for k := range r.Cols {
		c, f := &r.Cols[k], &from.Cols[k]
		if f.IsNull(i) {
			c.AppendNull(n)
			continue
		}
		switch {
		case c.Floats != nil:
			c.Floats = append(c.Floats, f.Floats[i])
		case c.Bools != nil:
			c.Bools = append(c.Bools, f.Bools[i])
		case c.Offsets != nil:
			c.Bytes = append(c.Bytes, f.Bytes[f.Offsets[i]:f.Offsets[i+1]]...)
			c.Offsets = append(c.Offsets, uint32(len(c.Bytes)))
		default:
			c.Ints = append(c.Ints, f.Ints[i])
		}
		if c.Valid != nil {
			c.Valid = append(c.Valid, true)
		}
	}
}

// AppendRows appends rows [i,j) of from, which must have the same columns as r.
func (r *Rows) AppendRows(from *Rows, i, j int) {
	n, at := r.Len(), uint32(len(r.KeyBytes))-from.KeyOffsets[i]
	r.KeyBytes = append(r.KeyBytes, from.KeyBytes[from.KeyOffsets[i]:from.KeyOffsets[j]]...)
	for _, o := range from.KeyOffsets[i+1 : j+1] {
		r.KeyOffsets = append(r.KeyOffsets, o+at)
	}
	r.Ops = append(r.Ops, from.Ops[i:j]...)
	for k := range r.Cols {
		r.Cols[k].appendRows(n, &from.Cols[k], i, j)
	}
}

// within returns the rows whose hash32 is in [lo,hi). The rows must be sorted.
func (r *Rows) within(lo, hi uint64) *Rows {
	from, to := 0, r.Len()
	for from < to && uint64(hash32(r.Key(from))) < lo {
		from++
	}
	for to > from && uint64(hash32(r.Key(to-1))) >= hi {
		to--
	}
	if from == 0 && to == r.Len() {
		return r
	}
	c := &Rows{
		KeyOffsets: r.KeyOffsets[from : to+1],
		KeyBytes:   r.KeyBytes,
		Ops:        r.Ops[from:to],
		Cols:       make([]Column, len(r.Cols)),
	}
	for i, col := range r.Cols {
		c.Cols[i] = col.slice(from, to)
	}
	return c
}
