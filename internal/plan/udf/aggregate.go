package udf

import "github.com/apache/arrow-go/v18/arrow"

// AggregateFunc is a user-defined aggregate function of one column, with its types erased.
// sabot.Custom creates it.
type AggregateFunc interface {
	// Result returns the type of the results. It returns an error if the function does not take
	// values of type in.
	Result(in arrow.DataType) (arrow.DataType, error)
	Merges() bool  // reports whether accumulators can be merged, as sessions require
	Removes() bool // reports whether values can be retracted, as changelogs require
	Open() AggregateLane
}

// AggregateLane is one lane's instance of an AggregateFunc. An accumulator is the user's value.
type AggregateLane interface {
	Reset(column arrow.Array)               // sets the input of the following calls of Add and Remove
	New() any                               // returns an empty accumulator
	Add(acc any, row int) any               // returns the accumulator with the value of a row
	Remove(acc any, row int) any            // the opposite of Add
	Merge(a, b any) any                     // combines two accumulators
	Append(dst []byte, acc any) []byte      // encodes an accumulator
	Decode(text string) any                 // the inverse of Append
	AppendResult(acc any, out ResultColumn) // appends the result of an accumulator
}

// ResultColumn receives aggregate results. Each call appends one value.
type ResultColumn interface {
	Int(int64)
	Float(float64)
	Bool(bool)
	Bytes([]byte)
}
