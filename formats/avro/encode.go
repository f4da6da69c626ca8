package avro

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
	"github.com/sabot-stream/sabot/internal/base"
)

type encoder struct {
	s      *schema // a record
	header bool
	id     formats.SchemaID
}

// Encode implements formats.Encoder.
func (e *encoder) Encode(_ context.Context, to *formats.Messages, rows arrow.RecordBatch) error {
	fields, err := writersOf(e.s, rows.Schema().Fields(), rows.Columns())
	if err != nil {
		return base.WithKind(base.Invalid, err)
	}
	for i := range int(rows.NumRows()) {
		if e.header {
			to.Data = formats.AppendSchemaHeader(to.Data, e.id)
		}
		for k, write := range fields {
			if to.Data, err = write(to.Data, i); err != nil {
				return formats.Unencodable("Avro", e.s.fields[k].name, err)
			}
		}
		to.End()
	}
	return nil
}

// write appends the value of a row.
type write func(dst []byte, i int) ([]byte, error)

// writersOf returns one writer per record field. A field without a column gets its default.
func writersOf(s *schema, fields []arrow.Field, columns []arrow.Array) ([]write, error) {
	for _, f := range fields {
		if s.field(f.Name) == nil {
			return nil, fmt.Errorf("the Avro schema %s has no field for column %q: "+
				"add one to the schema, or drop the column", s.name, f.Name)
		}
	}
	out := make([]write, len(s.fields))
	for k, f := range s.fields {
		at := slices.IndexFunc(fields, func(c arrow.Field) bool { return c.Name == f.name })
		if at < 0 {
			initial, err := defaultOrNull(&f)
			if err != nil {
				return nil, err
			}
			out[k] = func(dst []byte, _ int) ([]byte, error) { return append(dst, initial...), nil }
			continue
		}
		var err error
		if out[k], err = writer(f.t, columns[at]); err != nil {
			return nil, fmt.Errorf("column %q: %w", f.name, err)
		}
	}
	return out, nil
}

func defaultOrNull(f *field) ([]byte, error) {
	if f.def.HasDefault {
		return f.encodeDefault()
	}
	if k := slices.IndexFunc(f.t.branches, (*schema).isNull); k >= 0 {
		return binary.AppendVarint(nil, int64(k)), nil
	}
	return nil, fmt.Errorf("the rows have no column %q, which the Avro schema requires", f.name)
}

// writer compiles the conversion from a column to an Avro type.
func writer(s *schema, c arrow.Array) (write, error) {
	b := s.nonNull()
	takesString := s.kind == str || (len(b) == 1 && b[0].kind == str)
	if types.IsJSON(c.DataType()) && !takesString {
		return jsonWriter(s, c), nil
	}
	if s.kind == union {
		return unionWriter(s, c)
	}
	value, err := nonNullWriter(s, c)
	if err != nil || c.NullN() == 0 {
		return value, err
	}
	return func(dst []byte, i int) ([]byte, error) {
		if c.IsNull(i) {
			return dst, fmt.Errorf("it is null, which %s does not allow", s)
		}
		return value(dst, i)
	}, nil
}

func unionWriter(s *schema, c arrow.Array) (write, error) {
	nulls := slices.IndexFunc(s.branches, (*schema).isNull)
	var value write
	err := errors.New("the Avro schema allows only null")
	branch := 0
	for k, b := range s.branches {
		// A string accepts any value as text, so it must not shadow the branch for a nested value.
		shadows := b.kind == str && types.IsNested(c.DataType()) && slices.ContainsFunc(s.branches, (*schema).nested)
		if k == nulls || shadows {
			continue
		}
		if value, err = nonNullWriter(b, c); err == nil {
			branch = k
			break
		}
	}
	if value == nil {
		return nil, err
	}
	return func(dst []byte, i int) ([]byte, error) {
		switch {
		case c.IsValid(i):
			return value(binary.AppendVarint(dst, int64(branch)), i)
		case nulls < 0:
			return dst, fmt.Errorf("it is null, which the union does not allow")
		}
		return binary.AppendVarint(dst, int64(nulls)), nil
	}, nil
}

// nonNullWriter compiles a writer for the non-null values of a type that is not a union.
func nonNullWriter(s *schema, c arrow.Array) (write, error) {
	switch c := c.(type) {
	case *array.Struct:
		if s.kind == record {
			return recordWriter(s, c)
		}
	case *array.List:
		if s.kind == list {
			return itemsWriter(c, []*schema{s.items}, c.ListValues())
		}
	case *array.Map:
		if s.kind == mapping {
			return itemsWriter(c, []*schema{{kind: str}, s.items}, c.Keys(), c.Items())
		}
		if s.holdsPairs() {
			return itemsWriter(c, []*schema{s.items.fields[0].t, s.items.fields[1].t}, c.Keys(), c.Items())
		}
	}
	return valueWriter(s, c)
}

func recordWriter(s *schema, c *array.Struct) (write, error) {
	columns := make([]arrow.Array, c.NumField())
	for i := range columns {
		columns[i] = c.Field(i)
	}
	fields, err := writersOf(s, c.DataType().(*arrow.StructType).Fields(), columns)
	if err != nil {
		return nil, err
	}
	return func(dst []byte, i int) (_ []byte, err error) {
		for k, write := range fields {
			if dst, err = write(dst, i); err != nil {
				return dst, fmt.Errorf("field %q: %w", s.fields[k].name, err)
			}
		}
		return dst, nil
	}, nil
}

// itemsWriter writes a list or map as one block. An item is one value of each child.
func itemsWriter(c array.ListLike, of []*schema, children ...arrow.Array) (_ write, err error) {
	parts := make([]write, len(children))
	for k, child := range children {
		if parts[k], err = writer(of[k], child); err != nil {
			return nil, fmt.Errorf("an element: %w", err)
		}
	}
	items := schemas.Items(c)
	return func(dst []byte, i int) (_ []byte, err error) {
		rows := items(i)
		if len(rows) > 0 {
			dst = binary.AppendVarint(dst, int64(len(rows)))
		}
		for n, row := range rows {
			for _, write := range parts {
				if dst, err = write(dst, row); err != nil {
					return dst, fmt.Errorf("element %d: %w", n+1, err)
				}
			}
		}
		return append(dst, 0), nil
	}, nil
}
