package operator

import "github.com/sabot-stream/sabot/arrow/batch"

// RuntimeFilter is implemented by operators that ignore many of their rows, and recognize these by a few columns.
// An operator that copies its output from several inputs, such as a join, asks the next one before it copies
// the other columns.
type RuntimeFilter interface {
	// FilterColumns returns the columns of the input that Choose reads. If ok is false, the operator needs all
	// rows.
	FilterColumns() (columns []int, ok bool)
	// Prefilter appends those of the selected rows of b to dst that Batch must receive, in ascending order. Batch
	// would ignore the others, provided that it receives these rows before Choose is called again. Columns
	// that Choose does not read are nil.
	Prefilter(b *batch.Batch, dst []int32) []int32
}

// Asker is implemented by operators that can leave out rows which the next one ignores.
type Asker interface {
	// Ask is called once, before the first batch, if the output has a single reader, which is a Chooser.
	Ask(next RuntimeFilter)
}
