package operator

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
)

// These state columns precede the columns of a stored row.

// TimeColumn holds the event time of a stored row; 0 if the rows have none.
var TimeColumn = arrow.Field{Name: ":time", Type: types.Int64}

// PositionColumn holds the position of a stored row; see batch.Rows. Table descriptions omit it,
// because state remains valid if it is added or removed. Rows without it count as the earliest.
var PositionColumn = arrow.Field{Name: ":position", Type: types.Int64, Nullable: true}

// PositionAt returns the value of a PositionColumn.
func PositionAt(c *objstate.Column, slot uint32) int64 {
	if !c.Valid[slot] {
		return 0
	}
	return c.Ints[slot]
}

// SetPosition stores a value in a PositionColumn.
func SetPosition(c *objstate.Column, slot uint32, position int64) {
	c.Ints[slot], c.Valid[slot] = position, true
}

// CopiesColumn counts how often a stored row occurs.
var CopiesColumn = arrow.Field{Name: ":copies", Type: types.Int64}

// RunColumn holds the time of the first row in a run of duplicates.
var RunColumn = arrow.Field{Name: ":first", Type: types.Int64}

// The state of first-row deduplication: the time of the last emitted row, and its TTL timestamp.
var (
	LastColumn     = arrow.Field{Name: "last", Type: types.Int64, Nullable: true}
	LastUsedColumn = arrow.Field{Name: "last." + LastUse(0), Type: types.Int64}
)

// LastDue is the time of entries that are due at the end of the input.
const LastDue = base.EndOfTime - 1
