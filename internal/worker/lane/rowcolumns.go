package lane

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

// The bucket keeps the data about rows (see batch.Rows) in columns behind those of the stream:
// rows between groups have their hash and, if they have one, their event time; and where some rows
// are retractions, all of them have their sign. Keys are computed again from the columns, and the
// origin ends with the stage.
const (
	hashColumn = "sabot.hash"
	timeColumn = "sabot.time"
	signColumn = "sabot.sign"
)

var (
	hashField = arrow.Field{Name: hashColumn, Type: arrow.PrimitiveTypes.Uint64}
	timeField = arrow.Field{Name: timeColumn, Type: arrow.PrimitiveTypes.Int64}
	signField = arrow.Field{Name: signColumn, Type: arrow.PrimitiveTypes.Int8}
)

// withFields returns a schema with more fields at its end.
func withFields(s *arrow.Schema, more ...arrow.Field) *arrow.Schema {
	return arrow.NewSchema(append(slices.Clone(s.Fields()), more...), nil)
}

// remoteSchema returns the schema of rows between groups, unless they have signs.
func remoteSchema(rows *arrow.Schema, timed bool) *arrow.Schema {
	if timed {
		return withFields(rows, hashField, timeField)
	}
	return withFields(rows, hashField)
}

// withRowColumns replaces each batch by one with the columns that schema has beyond those of the
// stream. If some rows are retractions, it adds the column of signs. It returns the schema of the
// new batches, and whether they have signs. Columns that are dictionaries must be so in all batches, and are in the
// schema.
func withRowColumns(schema *arrow.Schema, batches []*batch.Batch) (_ *arrow.Schema, signs bool) {
	if len(batches) > 0 {
		schema = batch.SchemaOf(schema, batches[0].Cols)
	}
	if signs = slices.ContainsFunc(batches, func(b *batch.Batch) bool { return b.Retracts() }); signs {
		schema = withFields(schema, signField)
	}
	for i, b := range batches {
		cols := slices.Clone(b.Cols)
		if len(cols) == schema.NumFields() {
			continue
		}
		for _, c := range cols {
			c.Retain()
		}
		for _, f := range schema.Fields()[len(cols):] {
			cols = append(cols, rowColumn(f.Name, b))
		}
		batches[i] = batch.Derive(b, schema, cols)
	}
	return schema, signs
}

// rowColumn returns the data about the rows of b that belongs into the given column.
func rowColumn(name string, b *batch.Batch) arrow.Array {
	switch name {
	case hashColumn:
		return fixed(hashField.Type, arrow.Uint64Traits.CastToBytes(b.Hashes), b.N)
	case timeColumn:
		return fixed(timeField.Type, arrow.Int64Traits.CastToBytes(b.Times), b.N)
	case signColumn:
		signs := b.Signs
		if signs == nil {
			signs = batch.Inserts(b.N)
		}
		return fixed(signField.Type, arrow.Int8Traits.CastToBytes(signs), b.N)
	}
	panic(fmt.Sprintf("lane: rows have no column %q", name))
}

// fixed returns an array without nulls over the bytes of n values.
func fixed(t arrow.DataType, values []byte, n int) arrow.Array {
	d := array.NewData(t, n, []*memory.Buffer{nil, memory.NewBufferBytes(values)}, nil, 0, 0)
	defer d.Release()
	return array.MakeFromData(d)
}

// rowsOfColumns returns the event times and signs in the columns of a record beyond the first n.
func rowsOfColumns(rec arrow.RecordBatch, n int) (r batch.Rows) {
	for i, f := range rec.Schema().Fields()[n:] {
		switch c := rec.Column(n + i); f.Name {
		case timeColumn:
			r.Times = c.(*array.Int64).Int64Values()
		case signColumn:
			r.Signs = c.(*array.Int8).Int8Values()
		}
	}
	return r
}

// checkRowColumns checks that rows between groups have the columns of their stream, followed by
// their hash and perhaps by their event time and sign.
func checkRowColumns(got, rows *arrow.Schema) error {
	corrupt := func(format string, args ...any) error {
		return base.WithKind(base.Corrupt, fmt.Errorf("rows between groups: "+format, args...))
	}
	n := rows.NumFields()
	if got.NumFields() <= n {
		return corrupt("%d columns, want %d and a hash", got.NumFields(), n)
	}
	for i, f := range rows.Fields() {
		if g := got.Field(i); !arrow.TypeEqual(g.Type, f.Type) {
			return corrupt("column %d is %s, want %s", i, g.Type, f.Type)
		}
	}
	next := []arrow.Field{hashField, timeField, signField}
	for i, g := range got.Fields()[n:] {
		k := slices.IndexFunc(next, func(f arrow.Field) bool { return f.Name == g.Name && arrow.TypeEqual(f.Type, g.Type) })
		if k < 0 || i == 0 && k > 0 {
			return corrupt("unexpected column %q of type %s", g.Name, g.Type)
		}
		next = next[k+1:]
	}
	return nil
}

// sameColumns reports whether two schemas have columns of the same names and types. Metadata may
// differ.
func sameColumns(a, b *arrow.Schema) bool {
	return slices.EqualFunc(a.Fields(), b.Fields(), func(x, y arrow.Field) bool {
		return x.Name == y.Name && arrow.TypeEqual(x.Type, y.Type)
	})
}
