package file

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/compute"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
)

// commonType returns the type to which both a and b can be promoted, or nil. Files of one data set
// often disagree: pandas, for example, writes an integer column as floats if it contains a null.
func commonType(a, b arrow.DataType) arrow.DataType {
	number := func(t arrow.DataType) bool { return arrow.IsInteger(t.ID()) || arrow.IsFloating(t.ID()) }
	x, aDecimal := a.(*arrow.Decimal128Type)
	y, bDecimal := b.(*arrow.Decimal128Type)
	switch {
	case arrow.TypeEqual(a, b):
		return a
	case aDecimal && bDecimal:
		scale := max(x.Scale, y.Scale)
		digits := max(x.Precision-x.Scale, y.Precision-y.Scale) + scale
		return &arrow.Decimal128Type{Precision: min(digits, decimal.MaxDigits), Scale: scale}
	case !number(a) || !number(b):
		return nil
	case arrow.IsFloating(a.ID()) || arrow.IsFloating(b.ID()):
		return arrow.PrimitiveTypes.Float64
	case arrow.IsUnsignedInteger(a.ID()) != arrow.IsUnsignedInteger(b.ID()):
		return arrow.PrimitiveTypes.Int64
	case a.(arrow.FixedWidthDataType).BitWidth() > b.(arrow.FixedWidthDataType).BitWidth():
		return a
	}
	return b
}

// conform converts a normalized column of a file to the source's type, and fails if a value would
// change. The caller must release the result. The error continues a sentence that names the column.
func conform(c arrow.Array, to arrow.Field) (arrow.Array, error) {
	from := batch.Canonical(c.DataType())
	asBytes := from.ID() == arrow.STRING && to.Type.ID() == arrow.BINARY // early releases read JSON as binary
	switch same := arrow.TypeEqual(from, to.Type); {
	case !to.Nullable && c.NullN() > 0:
		return nil, errors.New("has nulls, but was a required column in the files of the job's first start")
	case same && validUTF8(c):
		c.Retain()
		return c, nil
	case !asBytes && (commonType(from, to.Type) == nil || to.Type.ID() == arrow.FLOAT32):
		return nil, fmt.Errorf("is %s, not %s", from, to.Type)
	}
	plain, err := batch.DecodeDictionary(c)
	if err != nil {
		return nil, fmt.Errorf("is damaged: %w", err)
	}
	defer plain.Release()
	if to.Type.ID() == arrow.STRING {
		return repairUTF8(plain.(*array.String)), nil
	}
	cast, err := compute.CastArray(context.Background(), plain, compute.SafeCastOptions(to.Type))
	if err != nil {
		return nil, fmt.Errorf("is %s, and a value does not fit the job's type %s: %w", from, to.Type, err)
	}
	return cast, nil
}

// validUTF8 reports whether every string is valid UTF-8. It returns true for other column types.
func validUTF8(c arrow.Array) bool {
	if d, ok := c.(*array.Dictionary); ok {
		c = d.Dictionary()
	}
	s, ok := c.(*array.String)
	if !ok || s.Len() == 0 || isASCII(s.ValueBytes()) {
		return true
	}
	// If the concatenation is valid, so is each string, unless a character spans a boundary.
	all, offsets := s.ValueBytes(), s.ValueOffsets()
	return utf8.Valid(all) && !slices.ContainsFunc(offsets, func(at int32) bool {
		return int(at-offsets[0]) < len(all) && !utf8.RuneStart(all[at-offsets[0]])
	})
}

func isASCII(b []byte) bool {
	le, seen := binary.LittleEndian, uint64(0)
	for ; len(b) >= 32; b = b[32:] {
		seen |= le.Uint64(b) | le.Uint64(b[8:]) | le.Uint64(b[16:]) | le.Uint64(b[24:])
	}
	for _, c := range b {
		seen |= uint64(c)
	}
	return seen&0x8080808080808080 == 0
}

// repairUTF8 returns a copy of c with invalid bytes replaced by U+FFFD.
func repairUTF8(c *array.String) arrow.Array {
	b := array.NewStringBuilder(memory.DefaultAllocator)
	defer b.Release()
	for i := range c.Len() {
		if c.IsNull(i) {
			b.AppendNull()
		} else {
			b.Append(strings.ToValidUTF8(c.Value(i), "\uFFFD"))
		}
	}
	return b.NewArray()
}

func allNullable(schema *arrow.Schema) *arrow.Schema {
	fields := schema.Fields()
	for i := range fields {
		fields[i].Nullable = true
	}
	return arrow.NewSchema(fields, nil)
}

// project selects and converts the columns of schema. It takes ownership of rec, and the caller
// must release the result.
func project(rec arrow.RecordBatch, schema *arrow.Schema, dictionaries bool) (arrow.RecordBatch, error) {
	defer rec.Release()
	// Select before normalizing, so that an unused column of an unsupported type causes no error.
	fields, cols := make([]arrow.Field, schema.NumFields()), make([]arrow.Array, schema.NumFields())
	for i, f := range schema.Fields() {
		at := rec.Schema().FieldIndices(f.Name)
		if len(at) == 0 {
			return nil, invalidf("column %q is missing", f.Name)
		}
		fields[i], cols[i] = rec.Schema().Field(at[0]), rec.Column(at[0])
	}
	wanted := array.NewRecordBatch(arrow.NewSchema(fields, nil), cols, rec.NumRows())
	defer wanted.Release()
	normalize := batch.Normalize
	if dictionaries {
		normalize = batch.NormalizeKeepDictionaries
	}
	norm, err := normalize(wanted)
	if err != nil {
		return nil, err
	}
	defer norm.Release()
	// The job's types are fixed, but each file has its own, so canonical types may still differ.
	out := make([]arrow.Array, len(cols))
	for i, f := range schema.Fields() {
		if out[i], err = conform(norm.Column(i), f); err != nil {
			return nil, invalidf("column %q %w", f.Name, err)
		}
		defer out[i].Release()
	}
	return array.NewRecordBatch(batch.SchemaOf(schema, out), out, norm.NumRows()), nil
}
