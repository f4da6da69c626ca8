// Package changecodec carries connectors.Changes from a source's lane to the operator that applies them.
//
// Batches and exchanges transport only columns, so the changes become the last columns of a source's rows:
// VersionColumn if the changes have versions, and then connectors.OpColumn. A value of the latter is the kind
// of change, followed by a space and its connectors.Gaps as JSON if it has any. Neither connectors nor jobs see
// these columns. For the history of a table, TimeColumn precedes them.
//
// Only a plain copy passes connectors.OpColumn on to its sink, and its rows have no gaps.
package changecodec

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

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

func fields(versioned bool) []arrow.Field {
	op := arrow.Field{Name: connectors.OpColumn, Type: types.String, Nullable: true}
	if versioned {
		return []arrow.Field{{Name: VersionColumn, Type: types.Binary, Nullable: true}, op}
	}
	return []arrow.Field{op}
}

// AddColumns returns the schema of a table with the columns for its changes. It fails if the table uses one
// of their names.
func AddColumns(table *arrow.Schema, versioned bool) (*arrow.Schema, error) {
	for _, f := range fields(versioned) {
		if table.HasField(f.Name) {
			return nil, fmt.Errorf("the name of its column %q is reserved in a changelog: rename the column, or "+
				"declare only the others", f.Name)
		}
	}
	return arrow.NewSchema(slices.Concat(table.Fields(), fields(versioned)), new(table.Metadata())), nil
}

// WithoutColumns is the inverse of AddColumns and AddTime. It returns any other schema unchanged.
func WithoutColumns(s *arrow.Schema) *arrow.Schema {
	all := s.Fields()
	for _, name := range []string{connectors.OpColumn, VersionColumn, TimeColumn} {
		if len(all) > 0 && all[len(all)-1].Name == name {
			all = all[:len(all)-1]
		}
	}
	return arrow.NewSchema(all, new(s.Metadata()))
}

// Attach moves the changes of a chunk into columns of its rows.
func Attach(chunk *connectors.Chunk, versioned bool) error {
	if chunk.Rows == nil {
		return nil
	}
	rows, c := chunk.Rows, chunk.Changes
	n := int(rows.NumRows())
	if c.Len() != n || (versioned && len(c.Versions) != n) {
		return fmt.Errorf("a chunk of %d rows has %d changes and %d versions", n, c.Len(), len(c.Versions))
	}
	added := fields(versioned)
	b := batch.NewBuilder(arrow.NewSchema(added, nil))
	var version []byte
	for row, op := range c.Ops {
		if versioned {
			version = c.Versions[row].Append(version[:0])
			b.AppendBytes(0, version)
		}
		if len(c.Gaps) > 0 {
			op = EncodeOp(op, c.Gaps[row])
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

// EncodeOp returns the value of connectors.OpColumn for a change.
func EncodeOp(op string, gaps connectors.Gaps) string {
	if gaps.IsZero() {
		return op
	}
	encoded, _ := json.Marshal(gaps) // it has only strings and numbers
	return op + " " + string(encoded)
}

// DecodeOp is the inverse of EncodeOp.
func DecodeOp(value string) (op string, gaps connectors.Gaps) {
	op, encoded, found := strings.Cut(value, " ")
	if found {
		return op, decodeGaps(encoded)
	}
	return op, connectors.Gaps{}
}

// decodeGaps is a function of its own, so that only a change with gaps allocates.
func decodeGaps(encoded string) (gaps connectors.Gaps) {
	_ = json.Unmarshal([]byte(encoded), &gaps) // EncodeOp has written it
	return gaps
}
