package conform

import (
	"bytes"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/extensions"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
)

// ExportSchema returns the schema with which rows are written to Parquet and Arrow files.
//
// At any depth, uuid and json get Arrow's types, and a numeric its formats.StoredDecimal. Other
// extensions become text. That includes intervals: Parquet's INTERVAL has no sign and no
// microseconds, and Arrow's has a smaller range.
func ExportSchema(schema *arrow.Schema) *arrow.Schema {
	fields, meta := schema.Fields(), schema.Metadata()
	for i, f := range fields {
		fields[i].Type = types.MapLeaves(f.Type, ExportType)
	}
	return arrow.NewSchema(fields, &meta)
}

// ExportType is ExportSchema for a scalar type.
func ExportType(t arrow.DataType) arrow.DataType {
	switch {
	case types.Is(t, types.UUID):
		return extensions.NewUUIDType()
	case formats.StoredDecimal(t) != nil:
		return formats.StoredDecimal(t)
	case types.IsJSON(t):
		return types.JSON // Arrow's type, which keeps any text
	case types.IsExtension(t):
		return types.String
	}
	return t
}

// Export converts rows to their ExportSchema. It does not consume them, and the caller must release
// the result. If a value does not fit, the error wraps a *formats.Bad; see Refused.
func Export(rows arrow.RecordBatch, schema *arrow.Schema) (_ arrow.RecordBatch, err error) {
	columns := make([]arrow.Array, rows.NumCols())
	defer vector.Release(columns)
	for i, c := range rows.Columns() {
		// DuckDB and Spark reject duplicate keys. The physical encoding keeps the last entry.
		if batch.Supported(c.DataType()) && hasDuplicateKeys(c) {
			v := vector.Of(c)
			c = v.Array()
			defer c.Release()
		}
		if columns[i], err = batch.MapLeaves(c, schema.Field(i).Type, exportLeaf); err != nil {
			return nil, columnError(rows.ColumnName(i), err)
		}
	}
	return array.NewRecordBatch(batch.SchemaOf(schema, columns), columns, rows.NumRows()), nil
}

// hasDuplicateKeys reports whether a map at any depth has two entries with the same key.
func hasDuplicateKeys(c arrow.Array) bool {
	if !types.IsNested(c.DataType()) {
		return false
	}
	offsets, children := vector.Children(c)
	defer vector.Release(children)
	if c.DataType().ID() == arrow.MAP {
		keys := vector.Of(children[0])
		var encoded []byte
		var row [][]byte
		for i := range c.Len() {
			encoded, row = encoded[:0], row[:0]
			for j := offsets[i]; j < offsets[i+1]; j++ {
				from := len(encoded)
				encoded = keys.AppendElement(encoded, int(j))
				row = append(row, encoded[from:])
			}
			slices.SortFunc(row, bytes.Compare)
			if len(slices.CompactFunc(row, bytes.Equal)) < len(row) {
				return true
			}
		}
	}
	return slices.ContainsFunc(children, hasDuplicateKeys)
}

func exportLeaf(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	switch {
	case to.ID() == arrow.TIMESTAMP, types.IsJSONText(c.DataType()) && types.IsJSONB(to):
		return relabel(c, to), nil
	case !types.IsExtension(c.DataType()) || types.IsExtension(to):
		c.Retain()
		return c, nil
	case to.ID() == arrow.EXTENSION:
		return ExportUUIDs(c, to.(arrow.ExtensionType)), nil
	}
	return convertExtension(c, to)
}

// ExportUUIDs converts a uuid column to Arrow's type. The caller must release the result.
func ExportUUIDs(c arrow.Array, to arrow.ExtensionType) arrow.Array {
	in := vector.Of(c)
	ids := make([]byte, in.Len*types.UUIDSize)
	for i := range in.Len {
		copy(ids[i*types.UUIDSize:][:types.UUIDSize], in.Bytes(i))
	}
	d := array.NewData(to, in.Len, []*memory.Buffer{nil, memory.NewBufferBytes(ids)}, nil, 0, 0)
	defer d.Release()
	return vector.WithNulls(array.MakeFromData(d), in.Nulls)
}

// relabel returns the values of c with another type of the same layout.
func relabel(c arrow.Array, to arrow.DataType) arrow.Array {
	d := array.NewData(to, c.Len(), c.Data().Buffers(), nil, c.NullN(), c.Data().Offset())
	defer d.Release()
	return array.MakeFromData(d)
}
