package mirroring

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
)

// KeepsDeleted returns the capability of that name. The target is nil for a sink that serves no mirror.
func KeepsDeleted(target *connectors.MirrorTarget) bool {
	return target != nil && (target.Changes.SoftDeleteColumn != "" || target.Changes.InsertsOnly)
}

// Marks locates the columns of connectors.MirrorChanges in some rows. An index is -1 if they lack the column.
type Marks struct{ Deleted, Time int }

// MarksIn returns the marks in a schema. The target is nil for a sink that serves no mirror.
func MarksIn(rows *arrow.Schema, target *connectors.MirrorTarget) Marks {
	if target == nil {
		return Marks{-1, -1}
	}
	find := func(name string) int {
		return slices.IndexFunc(rows.Fields(), func(f arrow.Field) bool { return name != "" && f.Name == name })
	}
	return Marks{find(target.Changes.SoftDeleteColumn), find(target.Changes.ChangeTimeColumn)}
}

// IsSoft reports whether deleted rows stay at the destination.
func (m Marks) IsSoft() bool { return m.Deleted >= 0 }

// TimeOf returns the time of a row's change, or 0 if there is no such column.
func (m Marks) TimeOf(columns []arrow.Array, row int) int64 {
	if m.Time < 0 {
		return 0
	}
	return batch.Int64s(columns[m.Time])[row]
}

// Delete returns stored rows as they are after their deletion at the given times. A row that was deleted before
// keeps its time. Without soft deletes, the rows stay the same. The caller releases the result.
func (m Marks) Delete(rows arrow.RecordBatch, timeOf func(row int) int64) arrow.RecordBatch {
	if !m.IsSoft() {
		rows.Retain()
		return rows
	}
	fields := []arrow.Field{rows.Schema().Field(m.Deleted)}
	if m.Time >= 0 {
		fields = append(fields, rows.Schema().Field(m.Time))
	}
	b, deleted := batch.NewBuilder(arrow.NewSchema(fields, nil)), rows.Column(m.Deleted).(*array.Boolean)
	for row := range deleted.Len() {
		b.AppendBool(0, true)
		switch wasDeleted := deleted.IsValid(row) && deleted.Value(row); {
		case m.Time < 0: // there is no second column
		case !wasDeleted:
			b.AppendInt(1, timeOf(row))
		case rows.Column(m.Time).IsNull(row): // the column is newer than the deletion
			b.AppendNull(1)
		default:
			b.AppendInt(1, m.TimeOf(rows.Columns(), row))
		}
	}
	marks, columns := b.Build(), slices.Clone(rows.Columns())
	defer vector.Release(marks)
	columns[m.Deleted] = marks[0]
	if m.Time >= 0 {
		columns[m.Time] = marks[1]
	}
	return array.NewRecordBatch(rows.Schema(), columns, rows.NumRows())
}

// FindTruncation returns the first row that is an OpTruncate, or -1.
func FindTruncation(rows arrow.RecordBatch) int {
	for _, op := range rows.Schema().FieldIndices(connectors.OpColumn) {
		for i := range int(rows.NumRows()) {
			if connectors.OpAt(rows, op, i) == connectors.OpTruncate {
				return i
			}
		}
	}
	return -1
}
