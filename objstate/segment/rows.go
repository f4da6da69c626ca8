package segment

import "github.com/apache/arrow-go/v18/arrow"

// Op is the effect of a row on its key.
type Op uint8

// A Put holds a complete row, and a Delete is a tombstone.
const (
	Put    Op = 0
	Delete Op = 1
)

// Rows is a columnar batch of keyed rows: the input of writers and the output of readers.
type Rows struct {
	KeyOffsets []uint32 // key i is KeyBytes[KeyOffsets[i]:KeyOffsets[i+1]]
	KeyBytes   []byte   // each key is a big-endian hash32 followed by order-preserving bytes
	Ops        []Op
	Cols       []Column
	// If Packing is set, the last element of Cols holds the remaining columns as packed rows. Only
	// Encode supports this.
	Packing *Packing
}

// columns returns the number of logical columns.
func (r *Rows) columns() int {
	if r.Packing != nil {
		return len(r.Cols) - 1 + len(r.Packing.kinds)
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
		for _, text := range c.Strings {
			n += len(text)
		}
	}
	return int64(n)
}

// Reset removes all rows but keeps their memory.
func (r *Rows) Reset() {
	r.KeyOffsets, r.KeyBytes, r.Ops = r.KeyOffsets[:1], r.KeyBytes[:0], r.Ops[:0]
	for i := range r.Cols {
		c := &r.Cols[i]
		c.Ints, c.Floats, c.Bools, c.Bytes, c.Valid = c.Ints[:0], c.Floats[:0], c.Bools[:0], c.Bytes[:0], nil
		clear(c.Strings) // others may own them
		c.Strings = c.Strings[:0]
		if c.Offsets != nil {
			c.Offsets = c.Offsets[:1]
		}
	}
}

// Key returns the key of row i. It aliases r.
func (r *Rows) Key(i int) []byte {
	return r.KeyBytes[r.KeyOffsets[i]:r.KeyOffsets[i+1]:r.KeyOffsets[i+1]]
}

// Column is a value column. The type of its field determines the slices in use: Ints for int64 and
// timestamp[us], Floats for float64, Bools for bool, Offsets and Bytes for utf8 and binary. The
// value of a null, and of a deleted row, is zero.
type Column struct {
	Ints    []int64
	Floats  []float64
	Bools   []bool
	Offsets []uint32
	Bytes   []byte
	// Strings may replace Offsets and Bytes in rows that are encoded, which saves a copy of the values.
	// Readers never return it.
	Strings []string
	Valid   []bool // nil: no nulls
}

// Schema lists the value columns of a table. Names must be unique, and "key" and "op" are reserved.
type Schema []arrow.Field

// New returns an empty Rows with the given schema.
func New(schema Schema) *Rows {
	r := &Rows{KeyOffsets: []uint32{0}, Cols: make([]Column, len(schema))}
	for i, f := range schema {
		r.Cols[i].init(kindOf(f.Type))
	}
	return r
}

// init prepares a column for values of kind k. A column of that kind keeps its memory.
func (c *Column) init(k kind) {
	switch {
	case k == kindInt && c.Ints == nil:
		c.Ints = []int64{}
	case k == kindFloat && c.Floats == nil:
		c.Floats = []float64{}
	case k == kindBool && c.Bools == nil:
		c.Bools = []bool{}
	case k == kindBytes && c.Offsets == nil:
		c.Offsets = []uint32{0}
	}
}

// AppendNull appends a null to a column that has n values so far.
func (c *Column) AppendNull(n int) {
	if c.Valid == nil {
		c.Valid = make([]bool, n, n+16)
		for i := range c.Valid {
			c.Valid[i] = true
		}
	}
	c.Valid = append(c.Valid, false)
	switch {
	case c.Floats != nil:
		c.Floats = append(c.Floats, 0)
	case c.Bools != nil:
		c.Bools = append(c.Bools, false)
	case c.Strings != nil:
		c.Strings = append(c.Strings, "")
	case c.Offsets != nil:
		c.Offsets = append(c.Offsets, uint32(len(c.Bytes)))
	default:
		c.Ints = append(c.Ints, 0)
	}
}

// Append appends row i of from, which must have the same columns as r.
func (r *Rows) Append(from *Rows, i int) {
	n := r.Len()
	r.KeyBytes = append(r.KeyBytes, from.Key(i)...)
	r.KeyOffsets = append(r.KeyOffsets, uint32(len(r.KeyBytes)))
	r.Ops = append(r.Ops, from.Ops[i])
	for k := range r.Cols {
		c, f := &r.Cols[k], &from.Cols[k]
		if f.Valid != nil && !f.Valid[i] {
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
