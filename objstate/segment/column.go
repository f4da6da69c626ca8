package segment

import (
	"slices"
	"strings"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// Column is the mutable vector that holds state, in memtables as well as in the blocks of segments.
// Only the slices for its physical layout are non-nil. The value under a null is unspecified.
//
// Byte strings have two representations, and String reads either. Memtables use Strings, which
// allows updates in place. Decoded blocks use Offsets and Bytes, which needs no allocation per
// value.
type Column struct {
	Ints    []int64
	Floats  []float64
	Bools   []bool
	Strings []string
	Valid   []bool // nil if there are no nulls; memtables always set it for nullable fields

	Offsets []uint32 // value i is Bytes[Offsets[i]:Offsets[i+1]]
	Bytes   []byte

	Field arrow.Field // required by Extend; not set in Rows

	objects []Object  // a non-nil element overrides Strings; may be shorter than the column
	arena   *rowArena // nil unless Strings holds packed rows
}

// NewColumns returns an empty memtable column for each field.
func NewColumns(schema Schema) []Column {
	cols := make([]Column, len(schema))
	for i, f := range schema {
		cols[i].Field = f
		if f.Nullable {
			cols[i].Valid = []bool{}
		}
	}
	return cols
}

// init prepares a block column for a layout. It keeps the buffers if the layout is unchanged.
func (c *Column) init(layout types.Layout) {
	switch {
	case layout == types.Int && c.Ints == nil:
		*c = Column{Ints: []int64{}}
	case layout == types.Float && c.Floats == nil:
		*c = Column{Floats: []float64{}}
	case layout == types.Bool && c.Bools == nil:
		*c = Column{Bools: []bool{}}
	case layout == types.Bytes && c.Offsets == nil:
		*c = Column{Offsets: []uint32{0}}
	}
}

// IsNull reports whether value i is null.
func (c *Column) IsNull(i int) bool { return c.Valid != nil && !c.Valid[i] }

// String returns value i of a column of byte strings, ignoring any Object. For a decoded block, the
// result aliases the decoder's buffer and must be cloned to be kept.
func (c *Column) String(i int) string {
	if c.Offsets == nil {
		return c.Strings[i]
	}
	return asString(c.Bytes[c.Offsets[i]:c.Offsets[i+1]])
}

func asString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// Extend grows a memtable column to n values, which start out zero or null. If it must reallocate,
// it reserves the given capacity. It panics if segments cannot store the field's layout.
func (c *Column) Extend(n, capacity int) {
	switch types.LayoutOf(c.Field.Type) {
	case types.Int:
		c.Ints = extend(c.Ints, n, capacity)
	case types.Float:
		c.Floats = extend(c.Floats, n, capacity)
	case types.Bool:
		c.Bools = extend(c.Bools, n, capacity)
	case types.Bytes:
		if n > cap(c.Strings) { // memory that holds pointers cannot be left uninitialized
			c.Strings = append(make([]string, 0, max(n, capacity)), c.Strings...)
		}
		clear(c.Strings[len(c.Strings):n])
		c.Strings = c.Strings[:n]
	default:
		panic("segment: unsupported column type " + c.Field.Type.String())
	}
	if c.Field.Nullable {
		c.Valid = extend(c.Valid, n, capacity)
	}
}

func extend[T uncleared.Value](s []T, n, capacity int) []T {
	if n > cap(s) {
		s = reserve(s, max(n, capacity)-len(s))
	}
	clear(s[len(s):n])
	return s[:n]
}

// reserve is like slices.Grow, but does not zero the new capacity, which would fault in its pages.
func reserve[T uncleared.Value](s []T, n int) []T {
	if cap(s)-len(s) >= n {
		return s
	}
	return append(uncleared.WithCap[T](len(s)+n), s...)
}

// Clear sets a memtable value to zero, and to null if the column is nullable.
func (c *Column) Clear(slot uint32) {
	switch {
	case c.Ints != nil:
		c.Ints[slot] = 0
	case c.Floats != nil:
		c.Floats[slot] = 0
	case c.Bools != nil:
		c.Bools[slot] = false
	default:
		c.setString(slot, "")
	}
	if c.Valid != nil {
		c.Valid[slot] = false
	}
}

// Set copies value i of from, which must have the same layout, into a memtable slot. The source may
// be a decoded block, another memtable column or c itself. An Object is shared, not cloned.
func (c *Column) Set(slot uint32, from *Column, i int) {
	switch {
	case c.Ints != nil:
		c.Ints[slot] = from.Ints[i]
	case c.Floats != nil:
		c.Floats[slot] = from.Floats[i]
	case c.Bools != nil:
		c.Bools[slot] = from.Bools[i]
	case from.Offsets != nil && c.arena != nil:
		s := from.String(i)
		c.SetRow(slot, append(c.AllocRow(len(s))[:0], s...))
	case from.Offsets != nil:
		c.setString(slot, strings.Clone(from.String(i)))
	case from.Object(uint32(i)) != nil:
		c.SetObject(slot, from.objects[i])
	default:
		c.setString(slot, from.Strings[i])
	}
	if c.Valid != nil {
		c.Valid[slot] = !from.IsNull(i)
	}
}

// Share is like Set, but never copies a string. The slot then refers to the memory of from, which
// must not be overwritten.
func (c *Column) Share(slot uint32, from *Column, i int) {
	if from.Offsets == nil {
		c.Set(slot, from, i)
		return
	}
	c.setString(slot, from.String(i))
	if c.Valid != nil {
		c.Valid[slot] = !from.IsNull(i)
	}
}

func (c *Column) setString(slot uint32, s string) {
	if c.arena != nil {
		c.arena.live += len(s) - len(c.Strings[slot])
	} else if int(slot) < len(c.objects) {
		c.objects[slot] = nil
	}
	c.Strings[slot] = s
}

// Reset removes all values. It keeps the column's buffers, but releases its strings and objects.
func (c *Column) Reset() {
	clear(c.Strings)
	c.DropObjects()
	if c.arena != nil {
		*c.arena = rowArena{free: c.arena.free, allocated: len(c.arena.free)} // a small step needs no new block
	}
	c.Ints, c.Floats, c.Bools, c.Valid = c.Ints[:0], c.Floats[:0], c.Bools[:0], c.Valid[:0]
	c.Strings, c.Bytes, c.Offsets = c.Strings[:0], c.Bytes[:0], c.Offsets[:min(1, len(c.Offsets))]
}

// Release removes all values of a memtable column, and frees its buffers.
func (c *Column) Release() {
	usesArena := c.arena != nil
	*c = NewColumns(Schema{c.Field})[0]
	if usesArena {
		c.UseArena()
	}
}

// Gather appends the given slots of a memtable column to c, which has n values so far. Strings are
// shared, and objects are serialized.
func (c *Column) Gather(n int, from *Column, slots []uint32) {
	switch {
	case from.Ints != nil:
		c.Ints = Gather(c.Ints, from.Ints, slots)
	case from.Floats != nil:
		c.Floats = Gather(c.Floats, from.Floats, slots)
	case from.Bools != nil:
		c.Bools = Gather(c.Bools, from.Bools, slots)
	default:
		c.Strings = Gather(c.Strings, from.Strings, slots)
		for k := 0; k < len(slots) && len(from.objects) > 0; k++ {
			if o := from.Object(slots[k]); o != nil {
				c.Strings[n+k] = string(o.Append(nil))
			}
		}
	}
	if from.Valid != nil && len(slots) > 0 && (c.Valid != nil || from.nulls(slots) > 0) {
		c.Valid = Gather(c.validity(n), from.Valid, slots)
	} else if c.Valid != nil {
		c.Valid = c.validity(n + len(slots))
	}
}

// Gather appends from[slot] to dst for each slot.
func Gather[T any](dst, from []T, slots []uint32) []T {
	at := len(dst)
	dst = slices.Grow(dst, len(slots))[:at+len(slots)]
	for i, slot := range slots {
		dst[at+i] = from[slot]
	}
	return dst
}

// AppendNull appends a null to a column that has n values so far.
func (c *Column) AppendNull(n int) {
	c.Valid = append(c.validity(n), false)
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

// appendRows appends values [i,j) of from to c, which has n values so far.
func (c *Column) appendRows(n int, from *Column, i, j int) {
	if from.Valid != nil && slices.Contains(from.Valid[i:j], false) {
		c.Valid = append(c.validity(n), from.Valid[i:j]...)
	} else if c.Valid != nil {
		c.Valid = c.validity(n + j - i)
	}
	switch {
	case c.Floats != nil:
		c.Floats = append(c.Floats, from.Floats[i:j]...)
	case c.Bools != nil:
		c.Bools = append(c.Bools, from.Bools[i:j]...)
	case c.Offsets != nil:
		at := uint32(len(c.Bytes)) - from.Offsets[i]
		c.Bytes = append(c.Bytes, from.Bytes[from.Offsets[i]:from.Offsets[j]]...)
		for _, o := range from.Offsets[i+1 : j+1] {
			c.Offsets = append(c.Offsets, o+at)
		}
	default:
		c.Ints = append(c.Ints, from.Ints[i:j]...)
	}
}

// slice returns a view of the values [from,to) of a block column.
func (c *Column) slice(from, to int) (s Column) {
	switch {
	case c.Ints != nil:
		s.Ints = c.Ints[from:to]
	case c.Floats != nil:
		s.Floats = c.Floats[from:to]
	case c.Bools != nil:
		s.Bools = c.Bools[from:to]
	default:
		s.Offsets, s.Bytes = c.Offsets[from:to+1], c.Bytes
	}
	if c.Valid != nil {
		s.Valid = c.Valid[from:to]
	}
	return s
}

// nulls counts the nulls among the given rows, or in the whole column if rows is nil.
func (c *Column) nulls(rows []uint32) (n int) {
	if rows == nil {
		for _, valid := range c.Valid {
			if !valid {
				n++
			}
		}
		return n
	}
	if c.Valid != nil {
		for _, i := range rows {
			if !c.Valid[i] {
				n++
			}
		}
	}
	return n
}

// validity returns c.Valid, padded with true to n values.
func (c *Column) validity(n int) []bool {
	valid := slices.Grow(c.Valid, n-len(c.Valid))
	for len(valid) < n {
		valid = append(valid, true)
	}
	return valid
}

// SlotBytes returns the memory allocated for a memtable column, excluding DataBytes.
func (c *Column) SlotBytes() int64 {
	return int64(8*(cap(c.Ints)+cap(c.Floats)) + cap(c.Bools) + cap(c.Valid) + 16*(cap(c.Strings)+cap(c.objects)))
}

// DataBytes estimates the memory allocated for the strings and objects of a memtable column, and
// how much of it is not garbage.
func (c *Column) DataBytes() (allocated, live int64) {
	if c.arena != nil {
		return c.arena.bytes(), int64(c.arena.live)
	}
	const samples = 64
	step := max(1, len(c.Strings)/samples)
	for i := 0; i < len(c.Strings); i += step {
		live += int64(c.Size(uint32(i))) * int64(step)
	}
	return live, live
}
