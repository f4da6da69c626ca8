package rowstore

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

const (
	stringsColumn = ":text"  // name of the column with the encoded strings
	lowerHalf     = ":lower" // name suffix of the column with a decimal's lower 64 bits
)

// NewPacked is like NewColumnar, with the packed layout. The table must be created from Spec, and
// first must be at least 1.
func NewPacked(fields []arrow.Field, first int) *Rows {
	s := NewColumnar(fields, first)
	s.layout = &packed{Packing: segment.NewPacking(s.Schema()), col: first}
	return s
}

// Spec describes a table that has the First columns in before, followed by the rows.
func (s *Rows) Spec(name string, before ...arrow.Field) objstate.Spec {
	t := objstate.Spec{Name: name, Schema: append(segment.Schema(before), s.Schema()...)}
	if _, ok := s.layout.(*packed); ok {
		t.Packed = s.First
	}
	return t
}

// Columns describes the stored columns for the manifest. If segments do not support a field's type,
// the column has its physical type, and Shape records the logical type.
func (s *Rows) Columns() (out []*pb.Column) {
	add := func(name string, t arrow.DataType, shape string, nullable bool) {
		c := &pb.Column{Name: name, Type: types.ArrowName(t), Shape: shape, Nullable: nullable, Role: pb.Role_CONTENT}
		out = append(out, c)
	}
	var shapes []string
	for _, f := range s.Fields {
		switch layout := types.LayoutOf(f.Type); {
		case layout == types.Null:
		case layout == types.Bytes:
			typ := types.ArrowName(f.Type)
			if strings.Contains(typ, ",") {
				typ = strconv.Quote(typ)
			}
			shapes = append(shapes, strconv.Quote(f.Name)+" "+typ)
		case segment.Supports(f.Type):
			add(f.Name, f.Type, "", f.Nullable)
		case layout == types.Float:
			add(f.Name, types.Float64, types.ArrowName(f.Type), f.Nullable)
		default:
			add(f.Name, types.Int64, types.ArrowName(f.Type), f.Nullable)
			if layout == types.Decimal {
				add(f.Name+lowerHalf, types.Int64, "", false)
			}
		}
	}
	if len(shapes) > 0 {
		add(stringsColumn, arrow.BinaryTypes.Binary, strings.Join(shapes, ", "), false)
	}
	return out
}

// Schema returns Columns as a segment schema.
func (s *Rows) Schema() segment.Schema {
	fields, err := operator.FieldsOf(s.Columns())
	if err != nil { // unreachable: Columns uses only known types
		panic(err)
	}
	return fields
}

// FromColumns is the inverse of Columns, and returns columnar rows. The stored form loses some
// detail: string fields come last and are nullable, and fields of type null are omitted.
func FromColumns(columns []*pb.Column, first int) (*Rows, error) {
	var fields []arrow.Field
	for _, c := range columns {
		if strings.HasSuffix(c.Name, lowerHalf) {
			continue
		}
		if c.Name != stringsColumn {
			t, err := types.FromArrowName(cmp.Or(c.Shape, c.Type))
			if err != nil {
				return nil, err
			}
			fields = append(fields, arrow.Field{Name: c.Name, Type: t, Nullable: c.Nullable})
			continue
		}
		for rest := c.Shape; rest != ""; {
			quoted, err := strconv.QuotedPrefix(rest)
			if err != nil {
				return nil, base.WithKind(base.Corrupt, fmt.Errorf("parse stored string fields %s: %w", c.Shape, err))
			}
			name, _ := strconv.Unquote(quoted)
			rest = strings.TrimPrefix(rest[len(quoted):], " ")
			typ, more, _ := strings.Cut(rest, ", ")
			if quoted, err := strconv.QuotedPrefix(rest); err == nil { // the type contains commas
				typ, _ = strconv.Unquote(quoted)
				more = strings.TrimPrefix(rest[len(quoted):], ", ")
			}
			t, err := types.FromArrowName(typ)
			if err != nil {
				return nil, err
			}
			fields, rest = append(fields, arrow.Field{Name: name, Type: t, Nullable: true}), more
		}
	}
	return NewColumnar(fields, first), nil
}

// FieldOrderTerm names the term of a table whose hashes or ties depend on the order of all fields. Its
// columns do not show how strings and numbers alternate.
const FieldOrderTerm = "column order"

// FieldOrder returns that term.
func FieldOrder(rows operator.RowType) *pb.Term {
	return &pb.Term{Name: FieldOrderTerm, Value: strings.Join(rows.Names(), ", ")}
}
