package iceberg

import (
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
)

// boundsOf returns the bounds that a file's manifest has for the columns of a scan.
func boundsOf(f ice.DataFile, columns scan.Options) connectors.Bounds {
	stats := &scan.Stats{File: f}
	return func(name string) (lower, upper types.Value, ok bool) {
		for i, field := range columns.Fields {
			// The job's type may be narrower than the table's, and may not hold a bound.
			if field.Name == name && arrow.TypeEqual(scan.ArrowType(field.Type), columns.Schema.Field(i).Type) {
				return stats.Bounds(field)
			}
		}
		return lower, upper, false
	}
}

// floorsOf returns connectors.Chunk.NotBefore for each file of a split, and for the split's end: the
// lowest bound of the time column in that file or a later one. A file without bounds may have any time.
func floorsOf(tasks []scan.Task, columns scan.Options, timeColumn string) []time.Time {
	floors := make([]time.Time, len(tasks)+1)
	if len(tasks) == 0 { // the scan has no schema
		return floors
	}
	fields, ok := columns.Schema.FieldsByName(timeColumn)
	if !ok {
		return floors
	}
	for i, task := range slices.Backward(tasks) {
		lower, _, ok := boundsOf(task.File, columns)(timeColumn)
		if !ok {
			break
		}
		switch t := fields[0].Type.(type) {
		case *arrow.TimestampType:
			floors[i] = arrow.Timestamp(lower.Int).ToTime(t.Unit)
		case *arrow.Date32Type:
			floors[i] = arrow.Date32(lower.Int - 1).ToTime() // the day may begin in any time zone
		}
		if i+1 < len(tasks) && floors[i+1].Before(floors[i]) {
			floors[i] = floors[i+1]
		}
	}
	return floors
}
