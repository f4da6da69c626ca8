package conform

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// ExportSchema returns the schema with which rows are written to Parquet and Arrow files.
//
// At any depth, instants get the zone UTC, because other tools treat a timestamp without a zone as
// local time. Intervals become text: Parquet's INTERVAL has no sign and no microseconds, and Arrow's
// has a smaller range.
func ExportSchema(schema *arrow.Schema) *arrow.Schema {
	fields, meta := schema.Fields(), schema.Metadata()
	for i, f := range fields {
		fields[i].Type = types.MapLeaves(f.Type, exportType)
	}
	return arrow.NewSchema(fields, &meta)
}

func exportType(t arrow.DataType) arrow.DataType {
	switch ts, ok := t.(*arrow.TimestampType); {
	case types.IsLocalTimestamp(t):
		return &arrow.TimestampType{Unit: ts.Unit}
	case ok && ts.TimeZone == "":
		return &arrow.TimestampType{Unit: ts.Unit, TimeZone: "UTC"}
	case types.IsInterval(t):
		return types.String
	}
	return t
}

// Export converts rows to their ExportSchema. It does not consume them, and the caller must release
// the result.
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
			return nil, err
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
	case to.ID() == arrow.TIMESTAMP:
		return relabel(c, to), nil
	case types.IsInterval(c.DataType()):
		return throughText(c, to)
	}
	c.Retain()
	return c, nil
}

// relabel returns the values of c with another type of the same layout.
func relabel(c arrow.Array, to arrow.DataType) arrow.Array {
	d := array.NewData(to, c.Len(), c.Data().Buffers(), nil, c.NullN(), c.Data().Offset())
	defer d.Release()
	return array.MakeFromData(d)
}

// throughText converts a column by formatting and parsing each value.
func throughText(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	in, out := vector.Of(c), vector.NewBuilder(arrow.NewSchema([]arrow.Field{{Type: to}}, nil))
	for i := range in.Len {
		if in.IsNull(i) {
			out.AppendNull(0)
			continue
		}
		text := types.Format(in.Type, in.Value(i))
		v, ok := types.Parse(to, text)
		if !ok {
			return nil, fmt.Errorf("has the value %.60q, which is not a valid %s", text, types.Name(to))
		}
		out.Append(0, v)
	}
	return out.Build()[0], nil
}
