package udf

import "github.com/apache/arrow-go/v18/arrow"

// RowFunc is a function from one row to any number of rows, with its types erased. sabot.Map and
// sabot.FlatMap create it.
type RowFunc interface {
	// Bind checks the function against the columns of its input. It returns the columns of the
	// output and the input columns that the function reads; nil means all.
	Bind(in *arrow.Schema) (out *arrow.Schema, columns []string, err error)
	Open(in *arrow.Schema) (RowLane, error)
}

// Projector is a function that may read only parts of its nested input columns.
type Projector interface {
	// Projection returns the columns that the function reads, without unread struct fields.
	Projection(in *arrow.Schema) *arrow.Schema
}

// RowLane is one lane's instance of a RowFunc. Its other methods are documented at RowHandler.
type RowLane interface {
	Reset(columns []arrow.Array) error
	Row(i int) error
	Emitted() int      // rows emitted since the last Flush
	EmittedBytes() int // size of the string and binary values in these rows
	Truncate(n int)
	Flush() []arrow.Array
}

// FilterFunc is a predicate over rows, with its types erased. sabot.FilterFunc creates it.
type FilterFunc interface {
	Bind(in *arrow.Schema) (columns []string, err error)
	Open(in *arrow.Schema) (FilterLane, error)
}

// FilterLane is one lane's instance of a FilterFunc.
type FilterLane interface {
	Reset(columns []arrow.Array) error
	Keep(i int) (bool, error)
}

// BatchFunc is a function from record batch to record batch. sabot.MapBatch creates it.
type BatchFunc interface {
	Schema() *arrow.Schema
	Call(arrow.RecordBatch) (arrow.RecordBatch, error)
}
