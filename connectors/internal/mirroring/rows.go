package mirroring

import (
	"errors"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/connectors"
)

// Rows is the reader of an output, with a lookahead of one batch.
type Rows struct {
	array.RecordReader
	truncates bool
	isAhead   bool // the next call of Next stays at the current batch
}

// Peek reads the first batch of an output ahead.
func Peek(rows array.RecordReader) *Rows {
	r := &Rows{RecordReader: rows}
	r.advance()
	return r
}

// Truncates reports whether the output is known to truncate.
func (r *Rows) Truncates() bool { return r.truncates }

// Next implements array.RecordReader.
func (r *Rows) Next() bool {
	if r.isAhead {
		r.isAhead = false
		return true
	}
	return r.RecordReader.Next()
}

// Plan calls plan to find out how the destination must change, and tells it whether the output truncates.
// It must not be called after Next.
//
// A copy has its truncation in its first batch. If there is none, and plan returns a connectors.ChangeError,
// Plan skips to a later truncation and tries again. The skipped rows would be deleted anyway.
func (r *Rows) Plan(plan func(truncates bool) error) error {
	err := plan(r.truncates)
	if _, isChanged := errors.AsType[*connectors.ChangeError](err); !isChanged || r.truncates {
		return err
	}
	for !r.truncates && r.advance() {
	}
	if r.truncates {
		return plan(true)
	}
	if failure := r.Err(); failure != nil {
		return failure
	}
	return err
}

// advance reads the next batch ahead, and looks for a truncation in it.
func (r *Rows) advance() bool {
	r.isAhead = r.RecordReader.Next()
	r.truncates = r.isAhead && FindTruncation(r.RecordBatch()) >= 0
	return r.isAhead
}

// ErrNewKey is for an output that does not truncate, although the stored rows have another key.
var ErrNewKey = connectors.Changed(connectors.Retyped, "the key", "the stored rows could not be replaced by it")
