package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/objstate"
)

// Aggregate is one aggregate function over one column. Its accumulators are consecutive columns of a
// table, indexed by slot; the methods receive them as acc.
type Aggregate interface {
	// accumulators returns the columns that the aggregate needs. Their names are unique within it.
	accumulators() []arrow.Field
	// Bind sets the batch that the next updates read.
	Bind(b *batch.Batch)
	// Update adds rows[k] of the batch to slots[k], for each k. Retractions
	// are subtracted, in operators that accept them.
	Update(acc []objstate.Column, rows []int32, slots []uint32)
	// Merge adds the accumulators of slot j of another table, or of the same one, to those of slot i. It
	// returns false if that overflows.
	Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool
	// Emit appends a slot's result to column col of the output.
	Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int)
}

// Invertible is an aggregate whose accumulators can be subtracted from one another.
type Invertible interface {
	Aggregate
	// split undoes merge, given the same slots.
	split(acc []objstate.Column, i uint32, from []objstate.Column, j uint32)
}

// Checked is an aggregate that can overflow. update wraps around instead of failing, so
// that revert can undo it exactly.
type Checked interface {
	Invertible
	// inRange reports whether the last update overflowed nowhere.
	inRange() bool
	// Revert undoes the last update, given the same rows and slots.
	Revert(acc []objstate.Column, rows []int32, slots []uint32)
	// fits reports whether a slot can take a row without overflow.
	fits(acc []objstate.Column, row int32, slot uint32) bool
}

// Commutative is an aggregate whose result does not depend on the order of rows, so that rows can be
// added up apart from a slot and be merged into it later. Sums of floats are not: they depend on rounding.
type Commutative interface {
	Aggregate
	// Small reports that the values of the batch are so small that their sums cannot overflow.
	Small() bool
}

// smallBits limits the values whose sums cannot overflow. It would take a key with 2^36 rows in one window.
const smallBits = 27

// Context describes the rows that aggregates are for.
type Context struct {
	InWindow  bool // the rows of a window, which are never retracted; otherwise all rows of a key
	Changelog bool // rows may be retracted
	Timed     bool // the rows have an event time
	InFrames  bool // with InWindow: the rows of a frame, which are added together
}

// InWindows is the rows of windows.
var InWindows = Context{InWindow: true, Timed: true}
