package connectors

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// Sink is a committed sink. It receives only rows of committed checkpoints, grouped into outputs.
// Each output is delivered at least once, always under the same ID.
//
// A Sink or ImmediateSink that keeps connections between calls should implement io.Closer. The
// engine calls Close when the process stops working on the job. A later run in the same process may
// reuse the sink, which must then reconnect.
type Sink interface {
	// Capabilities describes the sink as it is configured. It is called often, from any goroutine, and
	// must not use the network.
	Capabilities() SinkCapabilities
	// Publish makes one output visible. Every retry has the same ID and the same rows, so an
	// implementation that ignores IDs that it has seen delivers exactly once. Each output is published
	// from one goroutine, but several outputs may be published concurrently. Errors are retried with
	// backoff, as Retries decides: mark transient errors with the kind Retry, or the sink fails after Patience.
	Publish(context.Context, Output) error
}

// OpColumn is the string column with the kind of change in the rows of a sink with a key. A sink does
// not write it. If the column is missing or null, the row is written.
const OpColumn = "_op"

// The values of OpColumn.
const (
	OpInsert = "insert" // writes the row
	OpUpdate = "update" // writes the row, whose key had another row before
	OpDelete = "delete" // deletes the row's key; the other columns may be null
	// OpTruncate deletes every row in the destination, including earlier rows of the same output.
	// All other columns are null. It requires SinkCapabilities.Truncates.
	OpTruncate = "truncate"
)

// OpAt returns the kind of change of a row, given the index of OpColumn. It returns "" if the index
// is negative, the value is null, or the column does not hold strings.
func OpAt(rows arrow.RecordBatch, column, row int) string {
	if column >= 0 {
		if ops, ok := rows.Column(column).(*array.String); ok && ops.IsValid(row) {
			return ops.Value(row)
		}
	}
	return ""
}

// Rewinder is a transactional sink that can withdraw rows that it has appended. The engine uses it at the
// first start after a savepoint has been restored, unless the sink has a key.
type Rewinder interface {
	// Rewind removes the outputs with numbers from first to last, and makes any later call of Publish
	// for them do nothing. It must be idempotent, even once outputs with higher numbers exist. If it
	// would lose other rows, it changes nothing and returns an error of kind Invalid.
	Rewind(ctx context.Context, first OutputID, last uint64) error
}

// RollGrace is how much earlier a short run closes an output. Otherwise, a run that starts slightly
// early would delay the output by a whole period of its schedule.
const RollGrace = 5 * time.Second

// RollPolicy is a sink's rolling policy, with defaults applied.
type RollPolicy struct {
	Bytes    int64
	Age      time.Duration
	Explicit bool // outputs stay open between short runs
	Shared   bool // the lanes of a worker share one output
	// An output that is due closes at this size, even if the previous one is unpublished.
	MergeBytes, MergeRows int64
}

// RollPolicy returns the sink's rolling policy.
func (c SinkCapabilities) RollPolicy() RollPolicy {
	p := RollPolicy{
		Bytes:     cmp.Or(c.RollBytes, 128<<20),
		Age:       cmp.Or(c.RollAge, time.Minute),
		MergeRows: cmp.Or(c.MergeRows, math.MaxInt64),
	}
	p.MergeBytes = max(p.Bytes, 32<<20)
	if !c.Ordered {
		p.Explicit, p.Shared = c.RollBytes != 0 || c.RollAge != 0, c.RollAge > RollGrace
	}
	return p
}

// Due reports whether an output of the given size and age should close.
func (p RollPolicy) Due(bytes int64, age time.Duration) bool { return bytes >= p.Bytes || age >= p.Age }

// Recreator is an Inspector that can replace a table which it has created. The engine uses it at a
// start with --fresh. In both requests, Run is the new run, and Identity is the record of the
// previous one.
type Recreator interface {
	// Outgrown reports whether the table cannot hold the rows as they are, although a new one
	// could. It must report false unless the job has created that very table. It changes nothing.
	Outgrown(context.Context, InspectRequest) (bool, error)
	// Recreate atomically replaces an outgrown table with an empty one for the rows. The user has
	// agreed to lose its rows. The engine calls Inspect afterwards.
	Recreate(context.Context, InspectRequest) error
}

// Fencer is a Sink that can lock out the publishers of earlier runs, which may be frozen rather
// than dead. After --fresh, the engine calls Fence before the new run's first Publish.
type Fencer interface {
	// Fence makes all current and future calls of Publish for the given runs fail without a lasting
	// effect. It must be idempotent, and may be called concurrently. Instance is as in Env.
	Fence(ctx context.Context, job, instance string, runs []string) error
}

// ImmediateSink receives rows as soon as they are produced, before their checkpoint commits. After
// a failure it may receive duplicates, and rows that it has received may never be committed.
type ImmediateSink interface {
	// Capabilities is as for a Sink, but only Location applies.
	Capabilities() SinkCapabilities
	// Write writes a batch, which is valid only during the call. Each lane has at most one call
	// in flight.
	Write(context.Context, arrow.RecordBatch) error
}

// Owner is a run that publishes to a destination.
type Owner struct {
	Job   string    `json:"job"`
	Run   string    `json:"run"`
	State string    `json:"state,omitempty"` // the job's bucket, for messages; empty if unknown
	Since time.Time `json:"since,omitzero"`
	// Fenced means that the run may no longer publish. It stays on record so that its remaining
	// outputs can be found.
	Fenced bool `json:"fenced,omitempty"`
}

// Published lists the outputs that one sink of a run has at a destination.
type Published struct {
	Owner Owner
	Sink  string
	Names []string // of the outputs, for Remove
	Bytes int64
}

// ClaimedSink is a Sink whose destination records the runs that publish to it. A run that starts with
// empty state republishes every row, so the engine refuses a destination that belongs to another
// run unless the user overrides this.
//
// All methods may be called before the first Publish, and Owners also before Inspect.
type ClaimedSink interface {
	Sink
	// Place returns a name of the destination for messages. All sinks that publish to one
	// destination must return the same name.
	Place() string
	// Owners returns the recorded owners and the record's version, which is empty if there is none.
	Owners(context.Context) (owners []Owner, version string, err error)
	// SetOwners is a compare-and-swap: it replaces the record if the version matches, or creates
	// the record if version is empty. Otherwise it changes nothing and returns an error of kind
	// Retry.
	SetOwners(ctx context.Context, owners []Owner, version string) error
}

// OwnedSink is a ClaimedSink that can tell the outputs of its owners apart. With --fresh, the engine
// removes the outputs of earlier runs at the start, and again at the end of input, in case one of their
// processes has published in between.
type OwnedSink interface {
	ClaimedSink
	// Published returns the outputs of the given runs, or of all runs it can find if the list is
	// nil.
	Published(context.Context, []Owner) ([]Published, error)
	// Remove deletes outputs listed by Published.
	Remove(ctx context.Context, names []string) error
}
