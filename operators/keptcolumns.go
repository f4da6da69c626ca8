package operators

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
)

// These columns stand before those of stored rows.

// timeColumn holds the event time of a stored row; 0 if the rows have none.
var timeColumn = arrow.Field{Name: ":time", Type: int64Type}

// copiesColumn counts how often a stored row occurs.
var copiesColumn = arrow.Field{Name: ":copies", Type: int64Type}

// runColumn holds the time of the first row of a run. It comes before the time of the last one.
var runColumn = arrow.Field{Name: ":first", Type: int64Type}

// The columns of the values: the time of the last row emitted, twice if it expires.
var (
	lastColumn     = arrow.Field{Name: "last", Type: int64Type, Nullable: true}
	lastUsedColumn = arrow.Field{Name: "last." + lastUse(0), Type: int64Type}
)

// lastDue is the time of entries that are due at the end of the input.
const lastDue = base.EndOfTime - 1
