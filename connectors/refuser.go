package connectors

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// Refuser is a Sink or ImmediateSink whose destination cannot store every row, such as a topic that
// limits the size of its records. One such row would otherwise block the job.
type Refuser interface {
	// Refused returns the rows of a batch that the destination would refuse at every attempt, in
	// their order. The engine calls it for all rows of an output before it publishes them. It keeps
	// the refused ones as dead letters and publishes the others.
	//
	// The result should depend on the rows alone, and on settings that hardly ever change: if an
	// attempt to publish is repeated and the row is now accepted, it is in both places. Errors are
	// handled like those of Publish.
	Refused(context.Context, arrow.RecordBatch) ([]Refusal, error)
}

// RejectingSink is a Sink that learns only by sending a row that the destination refuses it for good.
// A sink that can tell beforehand implements Refuser instead.
type RejectingSink interface {
	Sink
	// PublishOrReject is called in place of Publish and PublishAll, under the same contract. It passes
	// each refused row to reject, from its own goroutine, and returns any error that reject returns.
	PublishOrReject(ctx context.Context, id OutputID, rows array.RecordReader, reject RejectFunc) error
}

// RejectFunc stores one row of a batch as a dead letter. Offset is the number of rows in the output's
// earlier batches. If a later attempt rejects the row again, there is still one dead letter. The batch
// is not retained.
type RejectFunc func(ctx context.Context, batch arrow.RecordBatch, offset int, r Refusal) error

// Refusal is a row that a destination refuses for good.
type Refusal struct {
	Row    int // its index in the batch
	Reason string
	Column string // the column with the bad value; empty: the whole row is bad
	Remedy string // a setting that may help, as in BadRecord; may be empty
}

// Accepted returns the rows of a batch without the refused ones, as slices of the batch. The caller
// releases them.
func Accepted(rows arrow.RecordBatch, refused []Refusal) (accepted []arrow.RecordBatch) {
	from := int64(0)
	add := func(to int64) {
		if from < to {
			accepted = append(accepted, rows.NewSlice(from, to))
		}
		from = to + 1
	}
	for _, r := range refused {
		add(int64(r.Row))
	}
	add(rows.NumRows())
	return accepted
}
