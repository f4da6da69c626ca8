package pack

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
)

// The per-row metadata of a batch (see batch.Rows) is stored in these trailing columns.
var (
	HashField = arrow.Field{Name: "sabot.hash", Type: arrow.PrimitiveTypes.Uint64}
	KeyField  = arrow.Field{Name: "sabot.key", Type: arrow.BinaryTypes.Binary}
	TimeField = arrow.Field{Name: "sabot.time", Type: arrow.PrimitiveTypes.Int64}
	signField = arrow.Field{Name: "sabot.sign", Type: arrow.PrimitiveTypes.Int8}

	PositionField = arrow.Field{Name: "sabot.position", Type: arrow.PrimitiveTypes.Int64}
)

// WithMetadata replaces each batch with one that has the given metadata columns, followed by a sign
// column if any row is a retraction. It returns the new schema. There must be at least one batch,
// and all batches must have dictionaries in the same columns.
func WithMetadata(schema *arrow.Schema, batches []*batch.Batch, fields ...arrow.Field) (_ *arrow.Schema, signs bool) {
	schema = batch.SchemaOf(schema, batches[0].Cols)
	if signs = slices.ContainsFunc(batches, (*batch.Batch).Retracts); signs {
		fields = append(slices.Clip(fields), signField)
	}
	if len(fields) == 0 {
		return schema, false
	}
	schema = arrow.NewSchema(append(schema.Fields(), fields...), nil)
	for i, b := range batches {
		cols := Retain(b.Cols)
		for _, f := range fields {
			cols = append(cols, metadataColumn(f, b))
		}
		batches[i] = batch.Derive(b, schema, cols)
	}
	return schema, signs
}

// metadataColumn wraps metadata of b in an array without copying it.
func metadataColumn(f arrow.Field, b *batch.Batch) arrow.Array {
	buffers := []*memory.Buffer{nil} // no validity bitmap
	add := func(b []byte) { buffers = append(buffers, memory.NewBufferBytes(b)) }
	switch {
	case f.Name == HashField.Name:
		add(arrow.GetBytes(b.Hashes))
	case f.Name == KeyField.Name:
		add(arrow.GetBytes(b.Keys.Offsets))
		add(b.Keys.Bytes)
	case f.Name == TimeField.Name:
		add(arrow.GetBytes(b.Times))
	case f.Name == PositionField.Name && b.Positions == nil:
		add(make([]byte, b.N*arrow.Int64SizeBytes))
	case f.Name == PositionField.Name:
		add(arrow.GetBytes(b.Positions))
	case b.Signs != nil:
		add(arrow.GetBytes(b.Signs))
	default:
		add(arrow.GetBytes(batch.Inserts(b.N)))
	}
	data := array.NewData(f.Type, b.N, buffers, nil, 0, 0)
	defer data.Release()
	return array.MakeFromData(data)
}

// ToBatch is the inverse of WithMetadata, except that it ignores stored hashes. It returns a
// Corrupt error if rec has other columns than expected. The caller releases both rec and the batch.
func ToBatch(rec arrow.RecordBatch, schema *arrow.Schema, fields ...arrow.Field) (*batch.Batch, error) {
	got, want := rec.Schema().Fields(), append(schema.Fields(), fields...)
	if len(got) > len(want) && got[len(want)].Name == PositionField.Name {
		want = append(want, PositionField)
	}
	if len(got) > len(want) {
		want = append(want, signField)
	}
	if !slices.EqualFunc(got, want, SameField) {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("stored rows have columns %v, want %v", got, want))
	}
	n := schema.NumFields()
	rec.Retain()
	b := batch.New(schema, Retain(rec.Columns()[:n]), int(rec.NumRows()), rec.Release)
	for i, c := range rec.Columns()[n:] {
		switch want[n+i].Name {
		case KeyField.Name:
			keys := c.(*array.Binary)
			b.Keys = rowkey.Column{Offsets: keys.ValueOffsets(), Bytes: keys.ValueBytes()}
			b.Hashes = rowkey.Hash(b.Keys, nil)
		case TimeField.Name:
			b.Times = arrow.GetValues[int64](c.Data(), 1)
		case PositionField.Name:
			b.Positions = arrow.GetValues[int64](c.Data(), 1)
		case signField.Name:
			b.Signs = arrow.GetValues[int8](c.Data(), 1)
		}
	}
	return b, nil
}

// SameField reports whether two fields have the same name and type.
func SameField(a, b arrow.Field) bool { return a.Name == b.Name && arrow.TypeEqual(a.Type, b.Type) }

// Retain adds a reference to each element and returns a copy of the slice.
func Retain[T interface{ Retain() }](all []T) []T {
	for _, x := range all {
		x.Retain()
	}
	return slices.Clone(all)
}

// Release releases one reference to each element.
func Release[T interface{ Release() }](all []T) {
	for _, x := range all {
		x.Release()
	}
}
