package pack

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
)

var signField = arrow.Field{Name: "sabot.sign", Type: arrow.PrimitiveTypes.Int8}

// WithSigns replaces each batch with one that has a trailing sign column, if any row is a retraction. It
// returns the new schema. There must be at least one batch, and all batches must have dictionaries in
// the same columns.
func WithSigns(schema *arrow.Schema, batches []*batch.Batch) (_ *arrow.Schema, signs bool) {
	schema = batch.SchemaOf(schema, batches[0].Cols)
	if !slices.ContainsFunc(batches, (*batch.Batch).Retracts) {
		return schema, false
	}
	schema = arrow.NewSchema(append(schema.Fields(), signField), nil)
	for i, b := range batches {
		batches[i] = batch.Derive(b, schema, append(Retain(b.Cols), signColumn(b)))
	}
	return schema, true
}

// signColumn wraps the signs of b in an array without copying them.
func signColumn(b *batch.Batch) arrow.Array {
	signs := b.Signs
	if signs == nil {
		signs = batch.Inserts(b.N)
	}
	buffers := []*memory.Buffer{nil, memory.NewBufferBytes(arrow.GetBytes(signs))}
	data := array.NewData(signField.Type, b.N, buffers, nil, 0, 0)
	defer data.Release()
	return array.MakeFromData(data)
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
