package exchange

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Sender is an upstream lane's end of an exchange. Only that lane's goroutine may use it. Methods
// that return an error may block under backpressure, and return ErrStopped if the group stops.
type Sender interface {
	// Send routes rows by key. It takes ownership of one reference to b.
	Send(b *batch.Batch) error
	// Watermark announces the lane's watermark after the rows sent so far.
	Watermark(base.Time) error
	// Barrier marks the end of the rows that belong to a snapshot.
	Barrier(Snapshot) error
	// Truncate asks every downstream lane to retract some of its stored rows, and reports whether
	// any may remain. It requires that one group owns the job.
	Truncate(at []byte) (more bool, err error)
	// Buffered returns the size in bytes of the rows that Take would return.
	Buffered() int64
	// Take removes the rows that must be uploaded with the lane's next snapshot; see Encode.
	Take() []Buffer
}

// Receiver is the receiving end of all exchanges into one keyed stage of a group.
type Receiver interface {
	// NewSender connects an upstream lane to an input of the stage.
	NewSender(input int, p Producer) (Sender, error)
	// Inboxes returns the inbox of each lane of the stage.
	Inboxes() []*Inbox
	// Recover delivers committed rows that must precede any new rows. The lanes of the stage must
	// be running, and upstream lanes must not start before it returns.
	Recover(context.Context) error
	// Run delivers rows from other processes. It returns at the latest when the context ends.
	Run(context.Context) error
	// Committed announces a new manifest without blocking. Only one goroutine may call it.
	Committed(*pb.Manifest)
	// Positions returns the read positions at the last barrier, by the first hash of each
	// partition. A lane calls it while it handles that barrier, and must not modify the result.
	Positions() map[uint64][]*pb.Input
}

// Config describes a keyed stage of one group.
type Config struct {
	Stage, Group uint32
	Inputs       []Input
	Lanes        []uint64               // first key hash of each lane, ascending
	QueueDepth   int                    // messages per inbox queue
	QueueBytes   func(queues int) int64 // bytes per queue, given the number of queues in the stage
	GetRange     func(ctx context.Context, key string, off, n int64) ([]byte, error)
	Done         <-chan struct{} // closed when the group stops

	// The group drives a receiver like a source lane.
	Requested func() Snapshot  // returns the last requested barrier
	Paused    func() bool      // reports backpressure
	Wake      <-chan struct{}  // signaled when Requested or Paused may have changed
	Received  func(rows int64) // counts rows read from the bucket
}

// Input describes a stream that enters a keyed stage.
type Input struct {
	Schema      *arrow.Schema
	Key         []arrow.Field // key columns of Schema
	Timed       bool          // rows have an event time
	Producers   int           // upstream lanes in this group
	Feed        checkpoint.Feed
	NewCombiner func() Combiner // nil if rows cannot be pre-aggregated
	// Partials is the schema of stored partial aggregates if there is no combiner. It may be nil.
	Partials *arrow.Schema
	Combine  bool // senders may pre-aggregate; receivers accept both forms
}

// Combiner pre-aggregates rows on the sending side, the first phase of a two-phase aggregation.
type Combiner interface {
	// Add takes ownership of keyed rows, or returns false if they must be sent unchanged.
	Add(*batch.Batch) bool
	// Bytes returns the size of the partial aggregates.
	Bytes() int64
	// Take removes the partial aggregates. They have keys and event times.
	Take() []*batch.Batch
	// Schema returns the columns of the partial aggregates.
	Schema() *arrow.Schema
}

// Producer is the lane that owns a Sender. The callbacks run on the lane's goroutine.
type Producer struct {
	Lane int
	// Yield does a step of the work that the lane must finish before it may block, and returns
	// false if none is left.
	Yield func() bool
	// Block runs wait and accounts for the time as backpressure.
	Block func(wait func() error) error
	// Charge accounts for memory that the sender holds until Take.
	Charge func(bytes int64)
}
