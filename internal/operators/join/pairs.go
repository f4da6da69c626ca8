package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/internal/base"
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

// probeRow is a row of the probe batch. A window join has one for each window of the row.
type probeRow struct {
	row int32
	// of the key
	slot      uint32
	at        base.Time // expiry time, or the end of the window
	degree    int32     // number of matches
	keyFound  bool      // the build side has a row with this key, matching or not
	null      bool      // the key contains a null, so it matches nothing
	filtered  bool      // see sideFilter
	redundant bool      // see markRedundant
}
