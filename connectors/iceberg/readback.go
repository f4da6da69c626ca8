package iceberg

import (
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/connectors/rowhash"
)

// ScanRows implements rowhash.Destination. It reads the current snapshot, without the files whose
// bounds lie outside the ranges. The version of a row is the sequence number of its file.
func (s *Sink) ScanRows(ctx context.Context, t rowhash.Table, ranges []rowhash.Range, visit rowhash.Visitor) (
	read int64, err error) {
	defer func() { err = s.explain(err) }()
	stored, err := s.Table.open(ctx)
	if err != nil {
		return 0, err
	}
	defer stored.Close()
	if err := stored.Load(ctx); err != nil {
		return 0, err
	}
	files, err := stored.FilesOf(ctx, stored.CurrentSnapshot())
	if err != nil {
		return 0, err
	}
	r := newRowReader(t, stored.CurrentSchema())
	scanner := scan.New(stored, nil)
	for _, task := range scan.Plan(stored, files) {
		if !r.mayOverlap(task, ranges) {
			continue
		}
		err := scanner.Each(ctx, task, scan.Options{Fields: r.fields}, func(rows arrow.RecordBatch) error {
			read += rows.NumRows()
			return r.visitAll(rows, uint64(task.File.Sequence()), visit)
		})
		if err != nil {
			return read, err
		}
	}
	return read, nil
}

// rowReader converts stored rows back to the types of a mirrored table.
type rowReader struct {
	table rowhash.Table
	// These have an element for each column that is stored.
	fields   []ice.NestedField
	columns  []int // indexes table.Columns
	converts []func(types.Value) rowhash.Cell
}

func newRowReader(t rowhash.Table, schema *ice.Schema) *rowReader {
	r := &rowReader{table: t}
	for i, f := range t.Columns {
		if field, ok := findField(schema.Fields(), f.Name); ok && scan.ArrowType(field.Type) != nil {
			r.fields, r.columns = append(r.fields, field), append(r.columns, i)
			r.converts = append(r.converts, rowhash.Converter(scan.ArrowType(field.Type), f.Type))
		}
	}
	return r
}

// mayOverlap reports whether the bounds of a file allow for rows within one of the ranges.
func (r *rowReader) mayOverlap(task scan.Task, ranges []rowhash.Range) bool {
	if !r.table.HasRanges() {
		return true
	}
	k, t := slices.Index(r.columns, r.table.Key[0]), r.table.Leading().Type
	if k < 0 || !types.IsExact(scan.ArrowType(r.fields[k].Type)) { // text has another order
		return true
	}
	lower, upper, ok := (&scan.Stats{File: task.File}).Bounds(r.fields[k])
	if !ok {
		return true
	}
	least, greatest := r.converts[k](lower), r.converts[k](upper)
	if least.Invalid || greatest.Invalid {
		return true
	}
	for _, within := range ranges {
		isBelow := within.After != nil && types.Compare(t, greatest.Value, *within.After) <= 0
		isAbove := within.Last != nil && types.Compare(t, least.Value, *within.Last) > 0
		if !isBelow && !isAbove {
			return true
		}
	}
	return false
}

func (r *rowReader) visitAll(rows arrow.RecordBatch, version uint64, visit rowhash.Visitor) error {
	values := make([]vector.Vector, len(r.fields))
	for k := range values {
		values[k] = vector.Of(rows.Column(k))
	}
	row := slices.Repeat(rowhash.Row{{Null: true}}, len(r.table.Columns))
	for i := range int(rows.NumRows()) {
		for k, column := range r.columns {
			row[column] = rowhash.Cell{Null: true}
			if !values[k].IsNull(i) {
				row[column] = r.converts[k](values[k].Value(i))
			}
		}
		if err := visit(row, version); err != nil {
			return err
		}
	}
	return nil
}
