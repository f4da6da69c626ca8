package avro

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/internal/base"
)

type encoder struct {
	s      *schema // a record
	header bool
	id     int
}

// Encode implements formats.Encoder.
func (e *encoder) Encode(_ context.Context, to *formats.Messages, rows arrow.RecordBatch) error {
	fields, err := writersOf(e.s, rows)
	if err != nil {
		return base.WithKind(base.Invalid, err)
	}
	for i := range int(rows.NumRows()) {
		if e.header {
			to.Data = registry.AppendHeader(to.Data, e.id)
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
func writersOf(s *schema, rows arrow.RecordBatch) ([]write, error) {
	for _, f := range rows.Schema().Fields() {
		if s.field(f.Name) == nil {
			return nil, fmt.Errorf("the Avro schema %s has no field for column %q: "+
				"add one to the schema, or drop the column", s.name, f.Name)
		}
	}
	out := make([]write, len(s.fields))
	for k, f := range s.fields {
		at := rows.Schema().FieldIndices(f.name)
		if len(at) == 0 {
			initial, err := defaultOrNull(&f)
			if err != nil {
				return nil, err
			}
			out[k] = func(dst []byte, _ int) ([]byte, error) { return append(dst, initial...), nil }
			continue
		}
		var err error
		if out[k], err = writer(f.t, rows.Column(at[0])); err != nil {
			return nil, fmt.Errorf("column %q: %w", f.name, err)
		}
	}
	return out, nil
}

func defaultOrNull(f *field) ([]byte, error) {
	if f.def.HasDefault {
		return f.encodeDefault()
	}
	if k := slices.IndexFunc(f.t.branches, func(b *schema) bool { return b.kind == null }); k >= 0 {
		return binary.AppendVarint(nil, int64(k)), nil
	}
	return nil, fmt.Errorf("the rows have no column %q, which the Avro schema requires", f.name)
}

// writer compiles the conversion from a column to an Avro type.
func writer(s *schema, c arrow.Array) (write, error) {
	if s.kind == union {
		return unionWriter(s, c)
	}
	value, err := valueWriter(s, c)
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
	nulls := slices.IndexFunc(s.branches, func(b *schema) bool { return b.kind == null })
	var value write
	err := errors.New("the Avro schema allows only null")
	branch := 0
	for k, b := range s.branches {
		if k == nulls {
			continue
		}
		if value, err = valueWriter(b, c); err == nil {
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
