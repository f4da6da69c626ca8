package parquet

import (
	"slices"
	"sort"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet/metadata"

	"github.com/sabot-stream/sabot/internal/codec/parquet/arrowcheck"
)

// TimeFloors has lower bounds for a timestamp column, from the statistics of the row groups. The zero
// value knows no bounds.
type TimeFloors struct {
	ends   []int64     // by row group: the number of its last row, plus one
	floors []time.Time // by row group: the earliest value in it or after it; zero if unknown
}

// From returns a time that no value precedes, from a row to the end of the file. It returns the zero
// time if there is no such bound.
func (t TimeFloors) From(row int64) time.Time {
	group := sort.Search(len(t.ends), func(i int) bool { return t.ends[i] > row })
	if group == len(t.ends) {
		return time.Time{}
	}
	return t.floors[group]
}

// TimeFloors returns the bounds of a top-level column. There are none unless it is a timestamp.
func (f *File) TimeFloors(column int) (t TimeFloors, err error) {
	defer arrowcheck.Recover(f.name, &err)
	timestamp, ok := f.columns[column].Field.Type.(*arrow.TimestampType)
	if !ok {
		return t, nil
	}
	footer, rows := f.raw.MetaData(), int64(0)
	for i := range f.raw.NumRowGroups() {
		rows += footer.RowGroup(i).NumRows()
		t.ends = append(t.ends, rows)
	}
	t.floors = make([]time.Time, len(t.ends))
	var floor time.Time
	for i := range slices.Backward(t.ends) {
		least, ok := leastInt64(footer.RowGroup(i), f.columns[column].Leaves()[0])
		if !ok { // this row group may have any value, so there is no bound before it either
			break
		}
		if at := arrow.Timestamp(least).ToTime(timestamp.Unit); i == len(t.ends)-1 || at.Before(floor) {
			floor = at
		}
		t.floors[i] = floor
	}
	return t, nil
}

// leastInt64 returns the minimum of a column chunk, or false if its statistics are missing, unreadable or
// of another type, such as INT96.
func leastInt64(group *metadata.RowGroupMetaData, leaf int) (int64, bool) {
	chunk, err := group.ColumnChunk(leaf)
	if err != nil {
		return 0, false
	}
	all, err := chunk.Statistics()
	stats, ok := all.(*metadata.Int64Statistics)
	if err != nil || !ok || !stats.HasMinMax() {
		return 0, false
	}
	return stats.Min(), true
}
