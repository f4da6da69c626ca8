package rowstore

import (
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
	"github.com/sabot-stream/sabot/objstate"
)

// Rows copies rows between batches and the columns of a table, which every method takes as cols. It
// holds no rows itself. It is not safe for concurrent use.
type Rows struct {
	Fields []arrow.Field
	First  int // index of the rows' first table column; earlier columns belong to the operator

	layout layout
	in     input

	// Scratch space.
	row             [1]int32
	slot            [1]uint32
	words, lower    []int64
	nulls           []bool
	values, encoded []string
}

// NewColumnar returns rows with the columnar layout, starting at table column first. It panics if a
// field's type is not a column type.
func NewColumnar(fields []arrow.Field, first int) *Rows {
	in := newInput(fields)
	return &Rows{Fields: fields, First: first, in: in, layout: &columnar{first, len(in.words)}}
}

// MapColumns makes field i stand for column columns[i] of the batches that s binds and appends to. A
// field whose element is -1 is stored as null, and Same ignores it. Take still returns fields.
func (s *Rows) MapColumns(columns []int) {
	for i, column := range columns {
		f := &s.in.fields[i]
		f.column = column
		if f.Layout != types.Null && f.Layout != types.Bytes {
			s.in.words[f.index].unused = column < 0
		}
		if f.Layout == types.Decimal {
			s.in.words[f.index+1].unused = column < 0
		}
	}
}

// Bind sets the input batch. Columns beyond Fields are ignored. The columns are not retained, so
// the caller must keep them alive while it refers to their rows.
func (s *Rows) Bind(columns []arrow.Array) { s.in.bind(columns) }

// Input returns a column of the bound batch. It is valid until the next call to Bind.
func (s *Rows) Input(field int) *vector.Vector { return &s.in.fields[field].Vector }

// Put stores row rows[k] of the bound batch in slots[k]. It does not mark the slots dirty.
func (s *Rows) Put(cols []objstate.Column, rows []int32, slots []uint32) {
	s.layout.put(cols, &s.in, rows, slots)
}

// PutRow is Put for a single row.
func (s *Rows) PutRow(cols []objstate.Column, row int32, slot uint32) {
	s.row[0], s.slot[0] = row, slot
	s.Put(cols, s.row[:], s.slot[:])
}

// AppendTo appends the rows in the given slots to the columns of out, starting at column at. NoSlot
// yields a row of nulls.
func (s *Rows) AppendTo(out *batch.Builder, at int, cols []objstate.Column, slots []uint32) {
	for chunk := range slices.Chunk(slots, chunkRows) {
		s.beginRead(cols, chunk, len(s.in.strings) > 0)
		for i := range s.in.fields {
			switch f := &s.in.fields[i]; {
			case f.Layout == types.Bytes && f.column < 0:
				s.readStrings()
			case f.Layout == types.Bytes:
				s.appendStrings(out, at+f.column)
			case f.column >= 0:
				s.appendFixed(out, at+f.column, f, s.readFixed(f, cols, chunk, s.words))
			}
		}
		s.endRead()
	}
}

// AppendField is AppendTo for a single field, which goes to column col.
func (s *Rows) AppendField(out *batch.Builder, col, field int, cols []objstate.Column, slots []uint32) {
	f := &s.in.fields[field]
	s.beginRead(cols, slots, f.Layout == types.Bytes)
	defer s.endRead()
	if f.Layout != types.Bytes {
		s.appendFixed(out, col, f, s.readFixed(f, cols, slots, s.words))
		return
	}
	for range f.index {
		s.readStrings()
	}
	s.appendStrings(out, col)
}

// AppendRow is AppendTo for a single slot. Unlike the other methods, it may be called concurrently.
// cols may also be the columns of a run in memory or, with the columnar layout, of a decoded segment.
func (s *Rows) AppendRow(out *batch.Builder, at int, cols []objstate.Column, slot uint32) {
	encoded := ""
	if slot != objstate.NoSlot && len(s.in.strings) > 0 {
		encoded = s.storedStrings(cols, slot)
	}
	for i := range s.in.fields {
		f, v, null := &s.in.fields[i], types.Value{}, true
		switch {
		case f.Layout == types.Bytes:
			v.Bytes, null, encoded = nextString(encoded)
		case f.Layout != types.Null && slot != objstate.NoSlot:
			v.Int, null = s.layout.word(cols, f.index, slot)
			v.Float = math.Float64frombits(uint64(v.Int))
			if f.Layout == types.Decimal {
				lower, _ := s.layout.word(cols, f.index+1, slot)
				v.Decimal = decimal128.New(v.Int, uint64(lower))
			}
		}
		switch {
		case f.column < 0:
		case null:
			out.AppendNull(at + f.column)
		default:
			out.Append(at+f.column, v)
		}
	}
}

func (s *Rows) appendStrings(out *batch.Builder, col int) {
	if _, anyNull := s.readStrings(); !anyNull {
		out.AppendStrings(col, len(s.values), s.values, 1)
		return
	}
	for k, v := range s.values {
		if s.nulls[k] {
			out.AppendNull(col)
		} else {
			out.AppendString(col, v)
		}
	}
}

func (s *Rows) appendFixed(out *batch.Builder, col int, f *field, anyNull bool) {
	if f.Layout == types.Int && !anyNull {
		copy(out.AppendInts(col, len(s.words)), s.words)
		return
	}
	for k, w := range s.words {
		switch {
		case f.Layout == types.Null || s.nulls[k]:
			out.AppendNull(col)
		case f.Layout == types.Float:
			out.AppendFloat(col, math.Float64frombits(uint64(w)))
		case f.Layout == types.Decimal:
			out.AppendDecimal(col, decimal128.New(w, uint64(s.lower[k])))
		case f.Layout == types.Bool:
			out.AppendBool(col, w != 0)
		default:
			out.AppendInt(col, w)
		}
	}
}

// Take returns the rows in the given slots as one array per field. NoSlot yields a row of nulls.
// The caller must release the arrays.
func (s *Rows) Take(cols []objstate.Column, slots []uint32) []arrow.Array {
	all := make([]int, len(s.Fields))
	for i := range all {
		all[i] = i
	}
	return s.TakeFields(all, cols, slots)
}

// TakeFields is like Take, but materializes only the fields with the given indices.
func (s *Rows) TakeFields(fields []int, cols []objstate.Column, slots []uint32) []arrow.Array {
	// Strings can only be decoded in order, so decode up to the last selected one.
	decode := 0
	for _, i := range fields {
		if f := &s.in.fields[i]; f.Layout == types.Bytes {
			decode = max(decode, f.index+1)
		}
	}
	s.beginRead(cols, slots, decode > 0)
	defer s.endRead()
	out := make([]arrow.Array, len(fields))
	for _, f := range s.in.strings[:decode] {
		size, anyNull := s.readStrings()
		for k, i := range fields {
			if &s.in.fields[i] == f {
				out[k] = s.takeStrings(s.Fields[i].Type, size, anyNull)
			}
		}
	}
	for k, i := range fields {
		if out[k] == nil {
			out[k] = s.takeFixed(i, cols, slots)
		}
	}
	return out
}

func (s *Rows) takeStrings(t arrow.DataType, size int, anyNull bool) arrow.Array {
	v := vector.Vector{Type: t, Layout: types.Bytes, Len: len(s.values), Offsets: make([]int32, len(s.values)+1)}
	v.Data = uncleared.Make(size)[:0]
	for k, value := range s.values {
		v.Data = append(v.Data, value...)
		v.Offsets[k+1] = int32(len(v.Data))
	}
	if anyNull {
		v.Nulls = s.nulls
	}
	return v.Array()
}

func (s *Rows) takeFixed(i int, cols []objstate.Column, slots []uint32) arrow.Array {
	f := &s.in.fields[i]
	v := vector.Vector{Type: s.Fields[i].Type, Layout: f.Layout, Len: len(slots), Ints: make([]int64, len(slots))}
	if s.readFixed(f, cols, slots, v.Ints) {
		v.Nulls = s.nulls
	}
	switch f.Layout {
	case types.Float:
		v.Floats = vector.FromBytes[float64](vector.AsBytes(v.Ints))
	case types.Bool:
		v.Bools = make([]bool, v.Len)
		for k, w := range v.Ints {
			v.Bools[k] = w != 0
		}
	case types.Decimal:
		v.Decimals = make([]decimal128.Num, v.Len)
		for k, w := range v.Ints {
			v.Decimals[k] = decimal128.New(w, uint64(s.lower[k]))
		}
	}
	return v.Array()
}

// beginRead sizes the scratch space for the slots, and optionally fetches their encoded strings.
func (s *Rows) beginRead(cols []objstate.Column, slots []uint32, withStrings bool) {
	n := len(slots)
	s.words, s.nulls = slices.Grow(s.words[:0], n)[:n], slices.Grow(s.nulls[:0], n)[:n]
	if !withStrings {
		return
	}
	s.values, s.encoded = slices.Grow(s.values, n)[:n], slices.Grow(s.encoded, n)[:n]
	col, offset := s.layout.strings()
	for k, slot := range slots {
		if slot != objstate.NoSlot {
			row := cols[col].Strings[slot]
			s.encoded[k] = row[min(offset, len(row)):]
		}
	}
}

// endRead clears the scratch strings, which would otherwise keep deleted rows alive.
func (s *Rows) endRead() {
	clear(s.values)
	clear(s.encoded)
	s.values, s.encoded = s.values[:0], s.encoded[:0]
}

// readStrings decodes the next string field into s.values and s.nulls, and returns its total size.
func (s *Rows) readStrings() (size int, anyNull bool) {
	for k, encoded := range s.encoded {
		v, null, rest := nextString(encoded)
		s.values[k], s.nulls[k], s.encoded[k] = v, null, rest
		size, anyNull = size+len(v), anyNull || null
	}
	return size, anyNull
}

// readFixed gathers a fixed-width field into dst and s.nulls. Lower halves of decimals go to
// s.lower.
func (s *Rows) readFixed(f *field, cols []objstate.Column, slots []uint32, dst []int64) (anyNull bool) {
	if f.Layout == types.Decimal {
		s.lower = slices.Grow(s.lower[:0], len(slots))[:len(slots)]
		s.layout.gather(cols, f.index+1, slots, s.lower, s.nulls)
	}
	return f.Layout == types.Null || s.layout.gather(cols, f.index, slots, dst, s.nulls)
}

// storedStrings returns the encoded strings of a stored row, which must have string fields.
func (s *Rows) storedStrings(cols []objstate.Column, slot uint32) string {
	col, offset := s.layout.strings()
	row := cols[col].String(int(slot))
	return row[min(offset, len(row)):]
}
