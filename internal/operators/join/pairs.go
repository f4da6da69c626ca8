package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
)

// pair is a probe row and a build entry. In an outer row, one of them is missing.
type pair struct {
	// index into join.probes
	probe  int32
	row    int32  // -1: none
	stored uint32 // NoSlot: none
	sign   int8
	repeat bool // the previous pair has another copy of the same build entry
	time   int64
	end    int64 // of the window
}

// pairColumns locates the columns that some expressions over a pair read.
type pairColumns struct {
	schema *arrow.Schema
	from   []pairSource
	// dictionarySide is the side whose strings are emitted as dictionaries, or -1.
	dictionarySide int
}

// pairSource locates one column.
type pairSource struct {
	side    int               // 0, 1 or windowBound
	column  int               // index in the side's batches
	stored  int               // index among the side's stored columns
	startOf *calendar.Windows // set for window_start
}

func release(cols []arrow.Array) {
	for _, c := range cols {
		c.Release()
	}
}
