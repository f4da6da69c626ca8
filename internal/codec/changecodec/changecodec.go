// Package changecodec carries connectors.Changes from a source's lane to the operator that applies
// them.
//
// Batches and exchanges transport only columns, so the changes become the last columns of a
// source's rows: TimeColumn for the history of a table, GapsColumn, VersionColumn if the changes
// have versions, and connectors.OpColumn with the kind of each change. Neither connectors nor jobs
// see these columns.
//
// Only a plain copy passes connectors.OpColumn on to its sink. Its rows have no gaps, so it lacks
// GapsColumn.
package changecodec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// VersionColumn is the binary column with the encoded connectors.ChangeVersion.
const VersionColumn = "_change_version"

// TimeColumn has the commit time of each change, or null if that is unknown.
const TimeColumn = "_change_commit_time"

var timeField = arrow.Field{Name: TimeColumn, Type: types.TimestampTZ, Nullable: true}

// AddTime returns the schema of a table with TimeColumn. AddColumns must follow.
func AddTime(table *arrow.Schema) *arrow.Schema {
	return arrow.NewSchema(append(table.Fields(), timeField), new(table.Metadata()))
}

// AttachTimes appends TimeColumn to the rows of a chunk. Attach must follow. A change without a
// commit time gets floor, and so does an earlier one. If floor is base.NoTime, the former is null.
func AttachTimes(chunk *connectors.Chunk, floor base.Time) {
	rows, c := chunk.Rows, chunk.Changes
	if rows == nil {
		return
	}
	times := make([]int64, rows.NumRows())
	for row := range times {
		var at int64
		if row < len(c.CommitTimes) {
			at = c.CommitTimes[row]
		} else if row < len(c.Versions) {
			at = c.Versions[row].Millis * 1000
		}
		times[row] = int64(floor)
		if at != 0 {
			times[row] = max(at, int64(floor))
		}
	}
	column := Times(times)
	chunk.Rows = array.NewRecordBatch(AddTime(rows.Schema()), append(slices.Clip(rows.Columns()), column),
		rows.NumRows())
	rows.Release()
	column.Release()
}

// Times returns a TimeColumn, which is null for base.NoTime. The caller releases it.
func Times(times []int64) arrow.Array {
	b := batch.NewBuilder(arrow.NewSchema([]arrow.Field{timeField}, nil))
	for _, at := range times {
		AppendTime(b, 0, base.Time(at))
	}
	return b.Build()[0]
}

// AppendTime appends a timestamp to a column, or null for base.NoTime.
func AppendTime(b *batch.Builder, column int, at base.Time) {
	if at == base.NoTime {
		b.AppendNull(column)
	} else {
		b.AppendInt(column, int64(at))
	}
}

// TimeAt is the inverse of AppendTime.
func TimeAt(column arrow.Array, row int) base.Time {
	if column.IsNull(row) {
		return base.NoTime
	}
	return base.Time(batch.Int64s(column)[row])
}

// EncodeTime returns the batch.Batch.TruncateAt of a table whose changes have no versions.
func EncodeTime(at base.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(at)) }

// DecodeTime is the inverse of EncodeTime.
func DecodeTime(encoded []byte) base.Time { return base.Time(binary.BigEndian.Uint64(encoded)) }

// Layout says which of the optional columns a source has.
type Layout struct{ Gaps, Versions bool }

func (l Layout) fields() (fields []arrow.Field) {
	if l.Gaps {
		fields = append(fields, gapsField)
	}
	if l.Versions {
		fields = append(fields, arrow.Field{Name: VersionColumn, Type: types.Binary, Nullable: true})
	}
	return append(fields, arrow.Field{Name: connectors.OpColumn, Type: types.String, Nullable: true})
}

// AddColumns returns the schema of a table with the columns for its changes. It fails if the table uses one
// of their names.
func AddColumns(table *arrow.Schema, l Layout) (*arrow.Schema, error) {
	for _, f := range l.fields() {
		if table.HasField(f.Name) {
			return nil, fmt.Errorf("the name of its column %q is reserved in a changelog: rename the column, or "+
				"declare only the others", f.Name)
		}
	}
	return arrow.NewSchema(slices.Concat(table.Fields(), l.fields()), new(table.Metadata())), nil
}

// WithoutColumns is the inverse of AddColumns and AddTime. It returns any other schema unchanged.
func WithoutColumns(s *arrow.Schema) *arrow.Schema {
	all := s.Fields()
	for _, name := range []string{connectors.OpColumn, VersionColumn, GapsColumn, TimeColumn} {
		if len(all) > 0 && all[len(all)-1].Name == name {
			all = all[:len(all)-1]
		}
	}
	return arrow.NewSchema(all, new(s.Metadata()))
}

// Attach moves the changes of a chunk into columns of its rows.
func Attach(chunk *connectors.Chunk, l Layout) error {
	if chunk.Rows == nil {
		return nil
	}
	rows, c := chunk.Rows, chunk.Changes
	n := int(rows.NumRows())
	if c.Len() != n || (l.Versions && len(c.Versions) != n) {
		return fmt.Errorf("a chunk of %d rows has %d changes and %d versions", n, c.Len(), len(c.Versions))
	}
	if !l.Gaps && len(c.Gaps) > 0 {
		return errors.New("a change lacks values that the job does not store")
	}
	added := l.fields()
	b := batch.NewBuilder(arrow.NewSchema(added, nil))
	var version []byte
	for row, op := range c.Ops {
		if l.Gaps {
			appendGaps(b, 0, c.Gaps[row])
		}
		if l.Versions {
			version = c.Versions[row].Append(version[:0])
			b.AppendBytes(len(added)-2, version)
		}
		b.AppendString(len(added)-1, op)
	}
	columns := b.Build()
	schema := arrow.NewSchema(slices.Concat(rows.Schema().Fields(), added), nil)
	chunk.Rows = array.NewRecordBatch(schema, slices.Concat(rows.Columns(), columns), int64(n))
	chunk.Changes = connectors.Changes{Through: c.Through}
	rows.Release()
	for _, column := range columns {
		column.Release()
	}
	return nil
}
