package connectors

import (
	"context"
	"errors"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// MaxRaw is the number of bytes of a bad record that a dead letter keeps.
const MaxRaw = 64 << 10

// Values of BadRecord.Incomplete.
const (
	Truncated = "it is truncated: a dead letter keeps only the first 64 KiB of a record"
	Fragment  = "it is a fragment of malformed input, not one record"
)

// Redecoder is a Source whose bad records can be replayed, and decoded again with fewer columns.
type Redecoder interface {
	// Redecode returns a decoder for the bad records of a split, which may no longer exist. It uses
	// the source's current options. The request is as for Open, but its Split has only an ID, and
	// its Schema may have no columns.
	Redecode(context.Context, OpenRequest) (RedecodeFunc, error)
}

// RedecodeFunc appends the rows of a BadRecord, given its Raw and Context. After an error, the caller
// truncates the builder and the record stays a dead letter. It is called from one goroutine.
type RedecodeFunc func(to *vector.Builder, raw, saved []byte) error

// ErrNoContext is returned for a record that cannot be decoded without its BadRecord.Context.
var ErrNoContext = errors.New("it was stored without its header or metadata")
