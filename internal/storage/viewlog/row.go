package viewlog

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// RowEncoder encodes the rows of a batch for a Change. The zero value is ready for Bind.
type RowEncoder struct{ columns []vector.Vector }

// Bind sets the batch. The caller must keep the columns alive while it encodes their rows.
func (e *RowEncoder) Bind(columns []arrow.Array) {
	e.columns = slices.Grow(e.columns[:0], len(columns))[:len(columns)]
	for i, c := range columns {
		e.columns[i].Reset(c)
	}
}

// Append appends a row of the batch to dst.
func (e *RowEncoder) Append(dst []byte, row int) []byte {
	for i := range e.columns {
		dst = e.columns[i].AppendElement(dst, row)
	}
	return dst
}

// RowDecoder builds batches from the rows of changes.
type RowDecoder struct {
	schema  *arrow.Schema
	targets []int // by column of the view: its index in schema, or -1
	builder *vector.Builder
	rows    int
}

// NewRowDecoder returns a decoder for the rows of a view with the given columns. It builds those
// that selected names, which must all exist, in that order.
func NewRowDecoder(view *arrow.Schema, selected []string) *RowDecoder {
	d, fields := &RowDecoder{}, make([]arrow.Field, len(selected))
	for _, f := range view.Fields() {
		target := slices.Index(selected, f.Name)
		if target >= 0 {
			fields[target] = f
		}
		d.targets = append(d.targets, target)
	}
	d.schema = arrow.NewSchema(fields, nil)
	d.builder = vector.NewBuilder(d.schema)
	return d
}

// Append adds one copy of a row to the batch.
func (d *RowDecoder) Append(row string) {
	for _, target := range d.targets {
		v, null, rest := types.NextElement(row)
		row = rest
		switch {
		case target < 0: // not selected
		case null:
			d.builder.AppendNull(target)
		default:
			d.builder.Append(target, v)
		}
	}
	d.rows++
}

// Size returns the number of rows in the batch, and the bytes of its values of variable size.
func (d *RowDecoder) Size() (rows, bytes int) { return d.rows, d.builder.StringBytes() }

// Build returns the batch, which needs no release, and starts the next one. It returns nil if there
// are no rows.
func (d *RowDecoder) Build() arrow.RecordBatch {
	rows := int64(d.rows)
	if rows == 0 {
		return nil
	}
	d.rows = 0
	return array.NewRecordBatch(d.schema, d.builder.Build(), rows)
}
