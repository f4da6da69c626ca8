package changecodec

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// The marks of a mirrored table are the columns of its connectors.MirrorChanges. They precede connectors.OpColumn,
// and reach the destination.

func markFields(c connectors.MirrorChanges) (fields []arrow.Field) {
	if c.SoftDeleteColumn != "" {
		fields = append(fields, arrow.Field{Name: c.SoftDeleteColumn, Type: types.Boolean, Nullable: true})
	}
	if c.ChangeTimeColumn != "" {
		fields = append(fields, arrow.Field{Name: c.ChangeTimeColumn, Type: types.TimestampTZ, Nullable: true})
	}
	return fields
}

// AddMarks returns the schema of a mirrored table with its marks. AddColumns must follow.
func AddMarks(table *arrow.Schema, c connectors.MirrorChanges) *arrow.Schema {
	return arrow.NewSchema(append(table.Fields(), markFields(c)...), new(table.Metadata()))
}

// WithoutMarks is the inverse of AddMarks.
func WithoutMarks(s *arrow.Schema, c connectors.MirrorChanges) *arrow.Schema {
	return arrow.NewSchema(s.Fields()[:s.NumFields()-len(markFields(c))], new(s.Metadata()))
}

// AttachMarks appends the marks to the rows of a chunk. A change without a commit time gets now. Attach must follow.
func AttachMarks(chunk *connectors.Chunk, c connectors.MirrorChanges, now base.Time) {
	if chunk.Rows == nil || (c.SoftDeleteColumn == "" && c.ChangeTimeColumn == "") {
		return
	}
	rows, changes, added := chunk.Rows, chunk.Changes, markFields(c)
	b := batch.NewBuilder(arrow.NewSchema(added, nil))
	for row, op := range changes.Ops {
		if c.SoftDeleteColumn != "" {
			b.AppendBool(0, op == connectors.OpDelete || op == connectors.OpTruncate)
		}
		at := int64(now)
		if row < len(changes.CommitTimes) && changes.CommitTimes[row] != 0 {
			at = changes.CommitTimes[row]
		}
		if c.ChangeTimeColumn != "" {
			b.AppendInt(len(added)-1, at)
		}
	}
	marks := b.Build()
	defer vector.Release(marks)
	chunk.Rows = array.NewRecordBatch(AddMarks(rows.Schema(), c), slices.Concat(rows.Columns(), marks), rows.NumRows())
	rows.Release()
}

// DropChanges removes the changes of some kinds from a chunk without versions or gaps. It must precede AttachMarks.
func DropChanges(chunk *connectors.Chunk, kinds ...string) {
	rows, all := chunk.Rows, chunk.Changes
	if rows == nil {
		return
	}
	var keep []int32
	kept := connectors.Changes{Through: all.Through}
	for row, op := range all.Ops {
		if slices.Contains(kinds, op) {
			continue
		}
		keep = append(keep, int32(row))
		kept.Add(op, connectors.Gaps{})
		if row < len(all.CommitTimes) {
			kept.SetCommitTime(all.CommitTimes[row])
		}
	}
	if len(keep) == all.Len() {
		return
	}
	defer rows.Release()
	chunk.Rows, chunk.Changes = nil, kept
	if len(keep) == 0 {
		return
	}
	columns := make([]arrow.Array, rows.NumCols())
	defer vector.Release(columns)
	for i, c := range rows.Columns() {
		columns[i] = batch.Take(c, keep)
	}
	chunk.Rows = array.NewRecordBatch(rows.Schema(), columns, int64(len(keep)))
}
