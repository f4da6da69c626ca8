package rowstore

import (
	"encoding/binary"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// NewPacked is NewColumnar for a table that has each row in one string of its memory. Operators that read
// and write whole rows then find one in one place. The segments are the same.
func NewPacked(columns []arrow.Field, first int) *Rows {
	s := NewColumnar(columns, first)
	s.packing = segment.NewPacking(s.Schema())
	return s
}

// Spec describes the table of the rows, whose first columns are the given ones.
func (s *Rows) Spec(name string, before ...arrow.Field) objstate.Spec {
	t := objstate.Spec{Name: name, Schema: append(segment.Schema(before), s.Schema()...)}
	if s.packing != nil {
		t.Packed = s.First
	}
	return t
}

// offset returns where a packed row has the value of a field other than text.
func (s *Rows) offset(f *Field) int { return s.packing.Offset(f.Col - s.First) }

// IsNull reports whether a field other than text is null in a packed row.
func (s *Rows) isNull(f *Field, row string) bool {
	return f.Type.ID() == arrow.NULL || f.Nullable && segment.PackedNull(row, f.Col-s.First)
}

// packChunk is the number of rows that are packed together, column by column. They fit into the cache.
const packChunk = 256

// pack is put for packed rows.
func (s *Rows) pack(to *objstate.Column, rows []int32, slots []uint32) {
	for len(rows) > 0 {
		n := min(len(rows), packChunk)
		s.packed = s.packed[:0]
		for _, row := range rows[:n] {
			s.packed = append(s.packed, to.AllocRow(s.packing.Fixed()+s.textLength(row)))
		}
		s.packFixed(rows[:n])
		for k, row := range rows[:n] {
			p := s.packed[k]
			if s.Texts >= 0 {
				s.putText(p[s.packing.Fixed():], row)
			}
			to.SetRow(slots[k], p)
			s.packed[k] = nil
		}
		rows, slots = rows[n:], slots[n:]
	}
}

// packFixed sets the values of all fields but text.
func (s *Rows) packFixed(rows []int32) {
	for _, p := range s.packed {
		s.packing.AllValid(p)
	}
	for i := range s.Fields {
		f, x := &s.Fields[i], &s.In[i]
		if x.IsText || f.Type.ID() == arrow.NULL {
			continue
		}
		at := s.offset(f)
		switch {
		case x.floats != nil:
			for k, row := range rows {
				binary.LittleEndian.PutUint64(s.packed[k][at:], math.Float64bits(x.floats[row]))
			}
		case x.bools != nil:
			for k, row := range rows {
				binary.LittleEndian.PutUint64(s.packed[k][at:], uint64(OneIf(x.bools.Value(int(row)))))
			}
		case x.decs != nil:
			for k, row := range rows {
				binary.LittleEndian.PutUint64(s.packed[k][at:], uint64(x.decs[row].HighBits()))
				binary.LittleEndian.PutUint64(s.packed[k][at+8:], x.decs[row].LowBits())
			}
		default:
			for k, row := range rows {
				binary.LittleEndian.PutUint64(s.packed[k][at:], uint64(x.ints[row]))
			}
		}
		if x.null == nil {
			continue
		}
		for k, row := range rows {
			if x.null.IsNull(int(row)) { // equal rows have equal bytes
				c := f.Col - s.First
				s.packed[k][c/8] &^= 1 << (c % 8)
				clear(s.packed[k][at:][:widthOf(f.Type)])
			}
		}
	}
}

// widthOf returns the number of bytes that a value takes in a packed row.
func widthOf(t arrow.DataType) int {
	if t.ID() == arrow.DECIMAL128 {
		return 16
	}
	return 8
}

// samePacked is same for packed rows.
func (s *Rows) samePacked(stored string, row int32) bool {
	for i := range s.Fields {
		f, x := &s.Fields[i], &s.In[i]
		if x.IsText || f.Type.ID() == arrow.NULL {
			continue
		}
		null := x.null != nil && x.null.IsNull(int(row))
		if s.isNull(f, stored) != null {
			return false
		}
		if null {
			continue
		}
		v, equal := segment.PackedValue(stored, s.offset(f)), false
		switch {
		case x.floats != nil:
			equal = floatBits(x.floats[row]) == floatBits(math.Float64frombits(v))
		case x.bools != nil:
			equal = x.bools.Value(int(row)) == (v != 0)
		case x.decs != nil:
			equal = x.decs[row] == s.packedDecimal(f, stored)
		default:
			equal = x.ints[row] == int64(v)
		}
		if !equal {
			return false
		}
	}
	return s.Texts < 0 || s.sameText(stored[s.packing.Fixed():], row)
}

func (s *Rows) packedDecimal(f *Field, row string) decimal.Num {
	at := s.offset(f)
	return decimal128.New(int64(segment.PackedValue(row, at)), segment.PackedValue(row, at+8))
}

// unpack is AppendTo for packed rows.
func (s *Rows) unpack(out *batch.Builder, at int, from []string, slots []uint32) {
	defer func(n int) { // so that the rows can be freed
		clear(s.found[:n])
		clear(s.cut[:min(cap(s.cut), n*len(s.TextIn))])
	}(min(len(slots), packChunk))
	for len(slots) > 0 {
		n := min(len(slots), packChunk)
		s.found = s.found[:0]
		for _, slot := range slots[:n] {
			row := ""
			if slot != objstate.NoSlot {
				row = from[slot]
			}
			s.found = append(s.found, row)
		}
		for i := range s.Fields {
			if f := &s.Fields[i]; f.Type.ID() != arrow.STRING && f.Type.ID() != arrow.BINARY {
				s.unpackField(out, at+i, f)
			}
		}
		if s.Texts >= 0 {
			s.unpackTexts(out, at)
		}
		slots = slots[n:]
	}
}

// unpackTexts appends the texts of the rows found.
func (s *Rows) unpackTexts(out *batch.Builder, at int) {
	s.cut = s.cut[:0]
	nulls := false
	for _, row := range s.found {
		if nulls = row == ""; nulls {
			break
		}
		text := row[s.packing.Fixed():]
		for range s.TextIn {
			v, null, rest := cutText(text)
			s.cut, text, nulls = append(s.cut, v), rest, nulls || null
		}
		if nulls {
			break
		}
	}
	if !nulls { // nearly always
		for k, i := range s.TextIn {
			out.AppendStrings(at+i, len(s.found), s.cut[k:], len(s.TextIn))
		}
		return
	}
	for _, row := range s.found {
		text := ""
		if row != "" {
			text = row[s.packing.Fixed():]
		}
		s.appendText(out, at, text, row == "")
	}
}

// unpackField appends a field other than text of the rows found.
func (s *Rows) unpackField(out *batch.Builder, to int, f *Field) {
	id, at := f.Type.ID(), 0
	if id != arrow.NULL {
		at = s.offset(f)
	}
	plain := id != arrow.NULL && id != arrow.DECIMAL128 && id != arrow.BOOL && id != arrow.FLOAT32 && id != arrow.FLOAT64
	for _, row := range s.found {
		plain = plain && row != "" && !s.isNull(f, row)
	}
	if plain { // nearly always
		for k, values := 0, out.AppendInts(to, len(s.found)); k < len(values); k++ {
			values[k] = int64(segment.PackedValue(s.found[k], at))
		}
		return
	}
	for _, row := range s.found {
		if row == "" || s.isNull(f, row) {
			out.AppendNull(to)
			continue
		}
		switch v := segment.PackedValue(row, at); id {
		case arrow.BOOL:
			out.AppendBool(to, v != 0)
		case arrow.FLOAT32, arrow.FLOAT64:
			out.AppendFloat(to, math.Float64frombits(v))
		case arrow.DECIMAL128:
			out.AppendDecimal(to, s.packedDecimal(f, row))
		default:
			out.AppendInt(to, int64(v))
		}
	}
}

// packedValue is storedValue for a packed row, and a field other than text.
func (s *Rows) packedValue(row string, f *Field) Value {
	if row == "" || s.isNull(f, row) {
		return Value{}
	}
	v := segment.PackedValue(row, s.offset(f))
	switch f.Type.ID() {
	case arrow.FLOAT32, arrow.FLOAT64:
		return Value{Kind: FloatValue, F: math.Float64frombits(v)}
	case arrow.DECIMAL128:
		return Value{Kind: decimalValue, d: s.packedDecimal(f, row)}
	case arrow.UINT64:
		return Value{Kind: IntValue, I: int64(v ^ 1<<63)}
	}
	return Value{Kind: IntValue, I: int64(v)}
}
