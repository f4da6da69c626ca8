package connectors

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"
)

// Refuser is a Sink or ImmediateSink whose destination cannot store every row, such as a topic that
// limits the size of its records. One such row would otherwise block the job.
type Refuser interface {
	// Refused returns the rows that the destination would reject permanently, in ascending order.
	// The engine calls it for every batch of an output before publishing. Refused rows become dead
	// letters, and the remaining rows are published. If none remain, the engine may stop the job instead.
	//
	// If a sink with a key refuses a row that has OpColumn, it gets a delete of the row's key
	// instead, unless it refuses that too. The other columns of the delete are null.
	//
	// The result should depend only on the rows and on stable settings. If a retry accepts a row
	// that was refused earlier, the row is both published and dead-lettered. Errors are handled as
	// for Publish.
	Refused(context.Context, arrow.RecordBatch) ([]Refusal, error)
}

// RejectFunc stores one row of a batch as a dead letter. Offset is the number of rows in the
// output's earlier batches. If a later attempt rejects the row again, there is still one dead
// letter. The batch is not retained.
type RejectFunc func(ctx context.Context, batch arrow.RecordBatch, offset int, r Refusal) error

// Refusal identifies a row that a destination rejects permanently.
type Refusal struct {
	Row    int // its index in the batch
	Reason string
	Column string // the column with the bad value; empty: the whole row is bad
	Remedy string // a setting that may help, as in BadRecord; may be empty
}

// Accepted returns the slices of a batch between its refused rows, which must be in ascending
// order. The caller releases the slices.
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
