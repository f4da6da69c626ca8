package evolve

import (
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Row is a row of a state table. Its memory is valid only during the call that receives it.
type Row struct {
	Key, Suffix []byte
	Cells       []Cell
}

// Rewrite describes how a table of the new plan is computed from a committed table. Keys are
// converted from the types in From to the types in To.
type Rewrite struct {
	From, To *pb.Table      // if From is nil, To starts empty
	Reads    []string       // the stored columns that Convert receives; a missing column is null
	Writes   segment.Schema // the columns that it emits; a null is stored as zero unless they are nullable
	// Convert emits the rows that replace one live row. The rows of a key and period are adjacent.
	// If it is nil, all stored columns are copied.
	Convert func(in Row, emit func(suffix []byte, cells []Cell)) error
	// Merge combines two emitted rows with the same key and suffix. It is nil if there can be none.
	// With Merge, the caller keeps the emitted cells.
	Merge func(into, from []Cell)
}

// Read adds a column to Reads, and returns its index in Row.Cells.
func (r *Rewrite) Read(column string) int {
	r.Reads = append(r.Reads, column)
	return len(r.Reads) - 1
}

// LossError reports that the stored data cannot be converted exactly.
type LossError struct {
	Operator string // set by the caller of the conversion; empty for rows between stages
	Reason   string
}

func (e *LossError) Error() string { return e.Reason }
