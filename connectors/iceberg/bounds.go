package iceberg

import (
	"math"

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

// fileOrder records how the event times of a split's files overlap. The split's watermark must not
// pass the rows of a file that has not been opened yet.
type fileOrder []struct {
	followsEarlier bool // none of its rows is older than a row of an earlier file
	precedesLater  bool // no row of a later file is older than a row of this or an earlier one
}

// orderOf assumes that a file without bounds for the time column overlaps all others.
func orderOf(tasks []scan.Task, columns scan.Options, timeColumn string) fileOrder {
	lower, upper := make([]int64, len(tasks)), make([]int64, len(tasks))
	for i, task := range tasks {
		lower[i], upper[i] = math.MinInt64, math.MaxInt64
		if !isTemporal(columns.Schema, timeColumn) {
			continue
		}
		if first, last, ok := boundsOf(task.File, columns)(timeColumn); ok {
			lower[i], upper[i] = first.Int, last.Int
		}
	}
	order, newest := make(fileOrder, len(tasks)), int64(math.MinInt64)
	for i := range tasks {
		order[i].followsEarlier = newest <= lower[i]
		newest = max(newest, upper[i])
		upper[i] = newest
	}
	oldest := int64(math.MaxInt64)
	for i := len(tasks) - 1; i >= 0; i-- {
		order[i].precedesLater = upper[i] <= oldest
		oldest = min(oldest, lower[i])
	}
	return order
}

func isTemporal(schema *arrow.Schema, column string) bool {
	fields, ok := schema.FieldsByName(column)
	return ok && (fields[0].Type.ID() == arrow.TIMESTAMP || fields[0].Type.ID() == arrow.DATE32)
}

// isUnordered returns Chunk.Unordered for a chunk of a file, which may be the file's last chunk.
func (o fileOrder) isUnordered(file int, endsFile bool) bool {
	return !o[file].precedesLater || (!o[file].followsEarlier && !endsFile)
}
