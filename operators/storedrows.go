package operators

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// storedRows keeps rows of a stream in a table of state, whose columns have fewer types than those of
// streams. Numbers, times and bools have a column each, and a decimal two. All text of a row is in one
// column, so that a row costs one allocation, and not one for each text.
type storedRows struct {
	fields []storedField
	first  int // the first of the table's columns that belong to the rows
	texts  int // column with the text of a row; -1: the rows have none
	out    *batch.Builder
	in     []boundColumn // of the batch from which rows are stored
	textIn []int         // those of text among them
	parts  []textPart    // scratch of takeTexts, by text

	packing *segment.Packing // nil: the rows are not packed
	packed  [][]byte         // scratch of pack
	found   []string         // scratch of unpack: rows
	cut     []string         // and their texts, one row after the other
}

// storedField is a column of the stream.
type storedField struct {
	arrow.Field
	col int         // column of the table; for text the number of the field among the texts
	one *storedRows // of this field alone; made when it is needed
}

const (
	// textColumn is the name of the column with all text of a row: for each field its length plus one
	// as a varint, or 0 for null, and its bytes.
	textColumn = ":text"
	// lowerHalf follows the name of a decimal in the name of the column with its lower half.
	lowerHalf = ":lower"
)

// newStoredRows returns the layout of rows with the given columns, in the columns of a table from first
// on.
func newStoredRows(columns []arrow.Field, first int) *storedRows {
	s := &storedRows{first: first, texts: -1, out: batch.NewBuilder(arrow.NewSchema(columns, nil))}
	at, texts := first, 0
	for _, f := range columns {
		x := storedField{Field: f, col: at}
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			x.col = texts
			texts++
			s.textIn = append(s.textIn, len(s.fields))
		case arrow.NULL:
		case arrow.DECIMAL128:
			at += 2
		default:
			at++
		}
		s.fields = append(s.fields, x)
	}
	if texts > 0 {
		s.texts = at
	}
	return s
}

// columns describes the table's columns that hold the rows.
func (s *storedRows) columns() (out []*pb.Column) {
	var texts []string
	for _, f := range s.fields {
		c := &pb.Column{Name: f.Name, Type: int64Type.String(), Nullable: f.Nullable, Role: pb.Role_CONTENT}
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			texts = append(texts, strconv.Quote(f.Name)+" "+f.Type.String())
			continue
		case arrow.NULL:
			continue
		case arrow.BOOL, arrow.INT64, arrow.TIMESTAMP, arrow.FLOAT64:
			c.Type = f.Type.String()
		case arrow.FLOAT32:
			c.Type, c.Shape = float64Type.String(), f.Type.String()
		default:
			c.Shape = f.Type.String()
		}
		out = append(out, c)
		if f.Type.ID() == arrow.DECIMAL128 {
			out = append(out, &pb.Column{Name: f.Name + lowerHalf, Type: int64Type.String(), Role: pb.Role_CONTENT})
		}
	}
	if len(texts) > 0 {
		out = append(out, &pb.Column{
			Name:  textColumn,
			Type:  arrow.BinaryTypes.Binary.String(),
			Shape: strings.Join(texts, ", "),
			Role:  pb.Role_CONTENT,
		})
	}
	return out
}

// schema returns the table's columns that hold the rows.
func (s *storedRows) schema() segment.Schema {
	fields, err := FieldsOf(s.columns())
	if err != nil { // unreachable: the columns have plain types
		panic(err)
	}
	return fields
}

// storedRowsOf returns the layout that columns describes, which the method columns has made.
func storedRowsOf(columns []*pb.Column, first int) (*storedRows, error) {
	var fields []arrow.Field
	for _, c := range columns {
		if strings.HasSuffix(c.Name, lowerHalf) {
			continue
		}
		if c.Name != textColumn {
			name := c.Shape
			if name == "" {
				name = c.Type
			}
			t, err := types.FromArrowName(name)
			if err != nil {
				return nil, err
			}
			fields = append(fields, arrow.Field{Name: c.Name, Type: t, Nullable: c.Nullable})
			continue
		}
		for rest := c.Shape; rest != ""; {
			quoted, err := strconv.QuotedPrefix(rest)
			if err != nil {
				return nil, base.WithKind(base.Corrupt, fmt.Errorf("the columns %s of a table: %w", c.Shape, err))
			}
			name, _ := strconv.Unquote(quoted)
			typ, more, _ := strings.Cut(rest[len(quoted)+1:], ", ")
			t, err := types.FromArrowName(typ)
			if err != nil {
				return nil, err
			}
			fields, rest = append(fields, arrow.Field{Name: name, Type: t, Nullable: true}), more
		}
	}
	return newStoredRows(fields, first), nil
}

// put stores rows[k] of the bound columns in slots[k], for each k.
func (s *storedRows) put(cols []objstate.Column, rows []int32, slots []uint32) {
	if s.packing != nil {
		s.pack(&cols[s.first], rows, slots)
		return
	}
	s.putNumbers(cols, rows, slots)
	if s.texts >= 0 {
		to := cols[s.texts].Texts
		for k, slot := range slots {
			to[slot] = s.textOf(rows[k])
		}
	}
}

// putNumbers is put for all fields but text. The rows must not be packed.
func (s *storedRows) putNumbers(cols []objstate.Column, rows []int32, slots []uint32) {
	for i, f := range s.fields {
		x := &s.in[i]
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY, arrow.NULL:
			continue
		case arrow.BOOL:
			to := cols[f.col].Bools
			for k, slot := range slots {
				to[slot] = x.bools.Value(int(rows[k]))
			}
		case arrow.FLOAT32, arrow.FLOAT64:
			to := cols[f.col].Floats
			for k, slot := range slots {
				to[slot] = x.floats[rows[k]]
			}
		case arrow.DECIMAL128:
			for k, slot := range slots {
				setDecimal(cols[f.col:], slot, x.decs[rows[k]])
			}
		default:
			to := cols[f.col].Ints
			for k, slot := range slots {
				to[slot] = x.ints[rows[k]]
			}
		}
		if valid := cols[f.col].Valid; valid != nil {
			for k, slot := range slots {
				valid[slot] = x.null == nil || x.null.IsValid(int(rows[k]))
			}
		}
	}
}

// same reports whether a slot holds the given row of the bound columns.
func (s *storedRows) same(cols []objstate.Column, slot uint32, row int32) bool {
	if s.packing != nil {
		return s.samePacked(cols[s.first].Texts[slot], row)
	}
	for i, f := range s.fields {
		x := &s.in[i]
		if x.isText || f.Type.ID() == arrow.NULL {
			continue
		}
		null := x.null != nil && x.null.IsNull(int(row))
		if valid := cols[f.col].Valid; valid != nil && valid[slot] == null {
			return false
		}
		equal := true
		switch {
		case null:
		case x.floats != nil:
			a, b := x.floats[row], cols[f.col].Floats[slot]
			equal = a == b || a != a && b != b
		case x.bools != nil:
			equal = x.bools.Value(int(row)) == cols[f.col].Bools[slot]
		case x.decs != nil:
			equal = x.decs[row] == decimalAt(cols[f.col:], slot)
		default:
			equal = x.ints[row] == cols[f.col].Ints[slot]
		}
		if !equal {
			return false
		}
	}
	return s.texts < 0 || s.sameText(cols[s.texts].Texts[slot], row)
}

// appendTo appends the rows in the given slots to a builder, whose columns from at on are those of the
// layout. NoSlot stands for a row of nulls.
func (s *storedRows) appendTo(out *batch.Builder, at int, cols []objstate.Column, slots []uint32) {
	if s.packing != nil {
		s.unpack(out, at, cols[s.first].Texts, slots)
		return
	}
	for i, f := range s.fields {
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			continue
		case arrow.NULL:
			for range slots {
				out.AppendNull(at + i)
			}
			continue
		}
		c := &cols[f.col]
		for _, slot := range slots {
			if slot == objstate.NoSlot || c.Valid != nil && !c.Valid[slot] {
				out.AppendNull(at + i)
				continue
			}
			switch f.Type.ID() {
			case arrow.BOOL:
				out.AppendBool(at+i, c.Bools[slot])
			case arrow.FLOAT32, arrow.FLOAT64:
				out.AppendFloat(at+i, c.Floats[slot])
			case arrow.DECIMAL128:
				out.AppendDecimal(at+i, decimalAt(cols[f.col:], slot))
			default:
				out.AppendInt(at+i, c.Ints[slot])
			}
		}
	}
	if s.texts < 0 {
		return
	}
	for _, slot := range slots {
		text := ""
		if slot != objstate.NoSlot {
			text = cols[s.texts].Texts[slot]
		}
		s.appendText(out, at, text, slot == objstate.NoSlot)
	}
}

// take returns the columns of the rows in the given slots. NoSlot stands for a row of nulls.
func (s *storedRows) take(cols []objstate.Column, slots []uint32) []arrow.Array {
	if s.packing != nil {
		s.appendTo(s.out, 0, cols, slots)
		return s.out.Build()
	}
	all := make([]int, len(s.fields))
	for i := range all {
		all[i] = i
	}
	return s.takeSome(all, cols, slots)
}

// takeSome returns some of the columns that take does, given their positions among the fields.
func (s *storedRows) takeSome(fields []int, cols []objstate.Column, slots []uint32) []arrow.Array {
	out := make([]arrow.Array, len(fields))
	texts := false
	for k, i := range fields {
		switch s.fields[i].Type.ID() {
		case arrow.STRING, arrow.BINARY:
			texts = true
		default:
			out[k] = s.column(i, cols, slots)
		}
	}
	if texts {
		s.takeTexts(fields, cols[s.texts].Texts, slots, out)
	}
	return out
}

// column returns one column of another type than text.
func (s *storedRows) column(i int, cols []objstate.Column, slots []uint32) arrow.Array {
	f := &s.fields[i]
	switch f.Type.ID() {
	case arrow.INT64, arrow.UINT64, arrow.TIMESTAMP:
		return wideColumn(f.Type, cols[f.col].Ints, cols[f.col].Valid, slots)
	case arrow.FLOAT64:
		return wideColumn(f.Type, cols[f.col].Floats, cols[f.col].Valid, slots)
	}
	if f.one == nil {
		f.one = newStoredRows([]arrow.Field{f.Field}, f.col)
	}
	f.one.appendTo(f.one.out, 0, cols, slots)
	return f.one.out.Build()[0]
}

// wideColumn returns a column of the values in some slots, which have 8 bytes each.
func wideColumn[T int64 | float64](t arrow.DataType, values []T, valid []bool, slots []uint32) arrow.Array {
	out := make([]T, len(slots))
	var bits []byte
	nulls := 0
	for k, slot := range slots {
		if slot != objstate.NoSlot && (valid == nil || valid[slot]) {
			out[k] = values[slot]
			continue
		}
		if bits == nil {
			bits = bytes.Repeat([]byte{0xff}, (len(slots)+7)/8)
		}
		bitutil.ClearBit(bits, k)
		nulls++
	}
	var null *memory.Buffer
	if nulls > 0 {
		null = memory.NewBufferBytes(bits)
	}
	d := array.NewData(t, len(slots), []*memory.Buffer{null, memory.NewBufferBytes(arrow.GetBytes(out))}, nil, nulls, 0)
	defer d.Release()
	return array.MakeFromData(d)
}

// show appends row i of a segment to the columns of a view from at on.
func (s *storedRows) show(out *batch.Builder, at int, rows *segment.Rows, i int) {
	for k, f := range s.fields {
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			continue
		case arrow.NULL:
			out.AppendNull(at + k)
			continue
		}
		c := &rows.Cols[f.col]
		switch {
		case isNull(c, i):
			out.AppendNull(at + k)
		case f.Type.ID() == arrow.DECIMAL128:
			out.AppendDecimal(at+k, decimal128.New(c.Ints[i], uint64(rows.Cols[f.col+1].Ints[i])))
		default:
			showValue(out, at+k, c, i)
		}
	}
	if s.texts >= 0 {
		c := &rows.Cols[s.texts]
		s.appendText(out, at, string(c.Bytes[c.Offsets[i]:c.Offsets[i+1]]), false)
	}
}
