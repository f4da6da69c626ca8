package connectors

import (
	"fmt"

	"github.com/dustin/go-humanize"
)

// RowLimit is the most bytes of one row that a reader may hold in memory. Zero means no limit.
//
// The producer of a row chooses its size, and a process that runs out of memory meets the same row
// again after its restart. So a reader discards a larger value while it arrives, and reports it
// like any other value that it cannot read.
type RowLimit int64

// SmallValue is the size in bytes up to which a RowLimit admits any value. A key thus survives a
// neighbor that has used up the limit.
const SmallValue = 4 << 10

// LeastRowLimit is the lowest result of RowLimitOf, apart from no limit.
const LeastRowLimit RowLimit = 2 << 20

// RowLimitOf returns the limit for a process that may use the given bytes of memory. The engine
// holds many copies of a row at a time: in queues, in state, in a checkpoint and in a compaction.
func RowLimitOf(memory int64) RowLimit {
	const copies, programBytes = 32, 56 << 20
	if memory <= 0 {
		return 0
	}
	return max(LeastRowLimit, RowLimit((memory-programBytes)/copies))
}

// Admits reports whether a reader that holds some bytes of a row may also hold a value of a size.
func (l RowLimit) Admits(held, size int64) bool {
	return l == 0 || size <= SmallValue || held+size <= int64(l)
}

// BlockBytes returns the limit for a part of a file that must be decompressed at once, such as a
// page of Parquet. It is most, unless that would take more than half of the memory.
func (l RowLimit) BlockBytes(most int64) int64 {
	if l == 0 {
		return most
	}
	return min(most, 16*int64(l))
}

// Explain says why something of a size was not read, such as "a statement".
func (l RowLimit) Explain(what string, size int64) string {
	return fmt.Sprintf("%s takes %s to read, but the memory limit allows only %s for one row", what,
		humanize.IBytes(uint64(size)), humanize.IBytes(uint64(l)))
}

// ExplainValue says why a value in a table of a database was not read.
func (l RowLimit) ExplainValue(table, column string, size int64) string {
	return l.Explain(fmt.Sprintf("a value in column %q of table %s", column, table), size)
}

// LargeValueRemedy returns the remedy for a value that exceeds the RowLimit. hasSnapshot reports
// whether the source can copy its table again.
func LargeValueRemedy(hasSnapshot bool) string {
	if hasSnapshot {
		return "shorten the value, stop reading the column, or raise --memory and copy the table with --resnapshot"
	}
	return "stop reading the column, or raise --memory for further values of this size"
}
