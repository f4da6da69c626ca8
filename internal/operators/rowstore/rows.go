package rowstore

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
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Rows keeps rows of a stream in a table of state, whose columns have fewer types than those of
// streams. Numbers, times and bools have a column each, and a decimal two. All text of a row is in one
// column, so that a row costs one allocation, and not one for each text.
type Rows struct {
	Fields []Field
	First  int // the first of the table's columns that belong to the rows
	Texts  int // column with the text of a row; -1: the rows have none
	out    *batch.Builder
	In     []boundColumn // of the batch from which rows are stored
	TextIn []int         // those of text among them
	parts  []textPart    // scratch of takeTexts, by text

	packing *segment.Packing // nil: the rows are not packed
	packed  [][]byte         // scratch of pack
	found   []string         // scratch of unpack: rows
	cut     []string         // and their texts, one row after the other
}

// Field is a column of the stream.
type Field struct {
	arrow.Field
	Col int   // column of the table; for text the number of the field among the texts
	one *Rows // of this field alone; made when it is needed
}

const (
	// textColumn is the name of the column with all text of a row: for each field its length plus one
	// as a varint, or 0 for null, and its bytes.
	textColumn = ":text"
	// lowerHalf follows the name of a decimal in the name of the column with its lower half.
	lowerHalf = ":lower"
)

// NewColumnar returns the layout of rows with the given columns, in the columns of a table from first
// on.
func NewColumnar(columns []arrow.Field, first int) *Rows {
	s := &Rows{First: first, Texts: -1, out: batch.NewBuilder(arrow.NewSchema(columns, nil))}
	at, texts := first, 0
	for _, f := range columns {
		x := Field{Field: f, Col: at}
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			x.Col = texts
			texts++
			s.TextIn = append(s.TextIn, len(s.Fields))
		case arrow.NULL:
		case arrow.DECIMAL128:
			at += 2
		default:
			at++
		}
		s.Fields = append(s.Fields, x)
	}
	if texts > 0 {
		s.Texts = at
	}
	return s
}

// Columns describes the table's columns that hold the rows.
func (s *Rows) Columns() (out []*pb.Column) {
	var texts []string
	for _, f := range s.Fields {
		c := &pb.Column{Name: f.Name, Type: types.Int64.String(), Nullable: f.Nullable, Role: pb.Role_CONTENT}
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			texts = append(texts, strconv.Quote(f.Name)+" "+f.Type.String())
			continue
		case arrow.NULL:
			continue
		case arrow.BOOL, arrow.INT64, arrow.TIMESTAMP, arrow.FLOAT64:
			c.Type = f.Type.String()
		case arrow.FLOAT32:
			c.Type, c.Shape = types.Float64.String(), f.Type.String()
		default:
			c.Shape = f.Type.String()
		}
		out = append(out, c)
		if f.Type.ID() == arrow.DECIMAL128 {
			out = append(out, &pb.Column{Name: f.Name + lowerHalf, Type: types.Int64.String(), Role: pb.Role_CONTENT})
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

// Schema returns the table's columns that hold the rows.
func (s *Rows) Schema() segment.Schema {
	fields, err := operator.FieldsOf(s.Columns())
	if err != nil { // unreachable: the columns have plain types
		panic(err)
	}
	return fields
}

// FromColumns returns the layout that columns describes, which the method columns has made.
func FromColumns(columns []*pb.Column, first int) (*Rows, error) {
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
	return NewColumnar(fields, first), nil
}

// Put stores rows[k] of the bound columns in slots[k], for each k.
func (s *Rows) Put(cols []objstate.Column, rows []int32, slots []uint32) {
	if s.packing != nil {
		s.pack(&cols[s.First], rows, slots)
		return
	}
	s.PutNumbers(cols, rows, slots)
	if s.Texts >= 0 {
		to := cols[s.Texts].Strings
		for k, slot := range slots {
			to[slot] = s.textOf(rows[k])
		}
	}
}

// PutNumbers is put for all fields but text. The rows must not be packed.
func (s *Rows) PutNumbers(cols []objstate.Column, rows []int32, slots []uint32) {
	for i, f := range s.Fields {
		x := &s.In[i]
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY, arrow.NULL:
			continue
		case arrow.BOOL:
			to := cols[f.Col].Bools
			for k, slot := range slots {
				to[slot] = x.bools.Value(int(rows[k]))
			}
		case arrow.FLOAT32, arrow.FLOAT64:
			to := cols[f.Col].Floats
			for k, slot := range slots {
				to[slot] = x.floats[rows[k]]
			}
		case arrow.DECIMAL128:
			for k, slot := range slots {
				operator.SetDecimal(cols[f.Col:], slot, x.decs[rows[k]])
			}
		default:
			to := cols[f.Col].Ints
			for k, slot := range slots {
				to[slot] = x.ints[rows[k]]
			}
		}
		if valid := cols[f.Col].Valid; valid != nil {
			for k, slot := range slots {
				valid[slot] = x.null == nil || x.null.IsValid(int(rows[k]))
			}
		}
	}
}

// Same reports whether a slot holds the given row of the bound columns.
func (s *Rows) Same(cols []objstate.Column, slot uint32, row int32) bool {
	if s.packing != nil {
		return s.samePacked(cols[s.First].Strings[slot], row)
	}
	for i, f := range s.Fields {
		x := &s.In[i]
		if x.IsText || f.Type.ID() == arrow.NULL {
			continue
		}
		null := x.null != nil && x.null.IsNull(int(row))
		if valid := cols[f.Col].Valid; valid != nil && valid[slot] == null {
			return false
		}
		equal := true
		switch {
		case null:
		case x.floats != nil:
			a, b := x.floats[row], cols[f.Col].Floats[slot]
			equal = a == b || a != a && b != b
		case x.bools != nil:
			equal = x.bools.Value(int(row)) == cols[f.Col].Bools[slot]
		case x.decs != nil:
			equal = x.decs[row] == operator.DecimalAt(cols[f.Col:], slot)
		default:
			equal = x.ints[row] == cols[f.Col].Ints[slot]
		}
		if !equal {
			return false
		}
	}
	return s.Texts < 0 || s.sameText(cols[s.Texts].Strings[slot], row)
}

// AppendTo appends the rows in the given slots to a builder, whose columns from at on are those of the
// layout. NoSlot stands for a row of nulls.
func (s *Rows) AppendTo(out *batch.Builder, at int, cols []objstate.Column, slots []uint32) {
	if s.packing != nil {
		s.unpack(out, at, cols[s.First].Strings, slots)
		return
	}
	for i, f := range s.Fields {
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			continue
		case arrow.NULL:
			for range slots {
				out.AppendNull(at + i)
			}
			continue
		}
		c := &cols[f.Col]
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
				out.AppendDecimal(at+i, operator.DecimalAt(cols[f.Col:], slot))
			default:
				out.AppendInt(at+i, c.Ints[slot])
			}
		}
	}
	if s.Texts < 0 {
		return
	}
	for _, slot := range slots {
		text := ""
		if slot != objstate.NoSlot {
			text = cols[s.Texts].Strings[slot]
		}
		s.appendText(out, at, text, slot == objstate.NoSlot)
	}
}

// Take returns the columns of the rows in the given slots. NoSlot stands for a row of nulls.
func (s *Rows) Take(cols []objstate.Column, slots []uint32) []arrow.Array {
	if s.packing != nil {
		s.AppendTo(s.out, 0, cols, slots)
		return s.out.Build()
	}
	all := make([]int, len(s.Fields))
	for i := range all {
		all[i] = i
	}
	return s.TakeFields(all, cols, slots)
}

// TakeFields returns some of the columns that take does, given their positions among the fields.
func (s *Rows) TakeFields(fields []int, cols []objstate.Column, slots []uint32) []arrow.Array {
	out := make([]arrow.Array, len(fields))
	texts := false
	for k, i := range fields {
		switch s.Fields[i].Type.ID() {
		case arrow.STRING, arrow.BINARY:
			texts = true
		default:
			out[k] = s.column(i, cols, slots)
		}
	}
	if texts {
		s.takeTexts(fields, cols[s.Texts].Strings, slots, out)
	}
	return out
}

// column returns one column of another type than text.
func (s *Rows) column(i int, cols []objstate.Column, slots []uint32) arrow.Array {
	f := &s.Fields[i]
	switch f.Type.ID() {
	case arrow.INT64, arrow.UINT64, arrow.TIMESTAMP:
		return wideColumn(f.Type, cols[f.Col].Ints, cols[f.Col].Valid, slots)
	case arrow.FLOAT64:
		return wideColumn(f.Type, cols[f.Col].Floats, cols[f.Col].Valid, slots)
	}
	if f.one == nil {
		f.one = NewColumnar([]arrow.Field{f.Field}, f.Col)
	}
	f.one.AppendTo(f.one.out, 0, cols, slots)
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

// AppendStored appends row i of a segment to the columns of a view from at on.
func (s *Rows) AppendStored(out *batch.Builder, at int, rows *segment.Rows, i int) {
	for k, f := range s.Fields {
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			continue
		case arrow.NULL:
			out.AppendNull(at + k)
			continue
		}
		c := &rows.Cols[f.Col]
		switch {
		case operator.IsNull(c, i):
			out.AppendNull(at + k)
		case f.Type.ID() == arrow.DECIMAL128:
			out.AppendDecimal(at+k, decimal128.New(c.Ints[i], uint64(rows.Cols[f.Col+1].Ints[i])))
		default:
			operator.ShowValue(out, at+k, c, i)
		}
	}
	if s.Texts >= 0 {
		c := &rows.Cols[s.Texts]
		s.appendText(out, at, string(c.Bytes[c.Offsets[i]:c.Offsets[i+1]]), false)
	}
}
