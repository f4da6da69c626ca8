package file

import (
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// localTimes returns the indices of the columns that a job with a time zone reads as instants, although a
// Parquet, Arrow or Avro file stores them as local times.
func (s Source) localTimes(path string, f Format, in input, schema *arrow.Schema) (columns []int, _ error) {
	isInstant := func(f arrow.Field) bool { return types.HasZone(f.Type) }
	if s.timeZone == "" || !slices.ContainsFunc(schema.Fields(), isInstant) {
		return nil, nil
	}
	stored, err := s.storedSchema(path, f, in)
	if err != nil {
		return nil, err
	}
	for i, c := range formats.Marked(schema, s.Schema).Fields() {
		at, _ := formats.MatchField(c, stored.Fields()) // the reader reports the error
		if at >= 0 && isInstant(c) && types.IsLocalTimestamp(stored.Field(at).Type) {
			columns = append(columns, i)
		}
	}
	return columns, nil
}

// zonedReader converts the local times that another reader has taken for UTC.
type zonedReader struct {
	connectors.Reader
	zone    *calendar.Zone
	columns []int
}

// Read implements connectors.Reader.
func (r zonedReader) Read(ctx context.Context) (connectors.Chunk, error) {
	c, err := r.Reader.Read(ctx)
	if err != nil || c.Rows == nil {
		return c, err
	}
	defer c.Rows.Release()
	columns := slices.Clone(c.Rows.Columns())
	for _, i := range r.columns {
		columns[i] = r.instants(columns[i].(*array.Timestamp))
		defer columns[i].Release()
	}
	c.Rows = array.NewRecordBatch(c.Rows.Schema(), columns, c.Rows.NumRows())
	return c, nil
}

// instants returns an array that the caller must release.
func (r zonedReader) instants(local *array.Timestamp) arrow.Array {
	b := array.NewTimestampBuilder(memory.DefaultAllocator, local.DataType().(*arrow.TimestampType))
	defer b.Release()
	for i, t := range local.Values() {
		switch {
		case local.IsNull(i):
			b.AppendNull()
		case calendar.Convertible(int64(t)):
			b.Append(arrow.Timestamp(r.zone.Instant(int64(t))))
		default: // it is infinite
			b.Append(t)
		}
	}
	return b.NewArray()
}
