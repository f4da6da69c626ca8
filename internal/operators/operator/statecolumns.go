package operator

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// These columns stand before those of stored rows.

// TimeColumn holds the event time of a stored row; 0 if the rows have none.
var TimeColumn = arrow.Field{Name: ":time", Type: types.Int64}

// CopiesColumn counts how often a stored row occurs.
var CopiesColumn = arrow.Field{Name: ":copies", Type: types.Int64}

// RunColumn holds the time of the first row of a run. It comes before the time of the last one.
var RunColumn = arrow.Field{Name: ":first", Type: types.Int64}

// The columns of the values: the time of the last row emitted, twice if it expires.
var (
	LastColumn     = arrow.Field{Name: "last", Type: types.Int64, Nullable: true}
	LastUsedColumn = arrow.Field{Name: "last." + LastUse(0), Type: types.Int64}
)

// LastDue is the time of entries that are due at the end of the input.
const LastDue = base.EndOfTime - 1
