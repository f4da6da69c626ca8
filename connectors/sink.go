package connectors

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// OutputID identifies one output of a committed sink. It stays the same for every retry of
// Publish, even after a crash.
type OutputID struct {
	Job    string
	Run    string // random; chosen when a job starts with empty state
	Sink   string // the sink node's name
	Range  string // the key range, source lane or worker that wrote the output
	Number uint64 // the snapshot that opened the output; increases within a range
	Part   int    // counts the parts of a large output from 0; always 0 unless the sink is a PartSink
	// Opened is the time at which the output was opened, or zero if unknown. It precedes the
	// publication of the first row, and is not part of the identity.
	Opened time.Time
}

// String formats the ID for file names and idempotency keys. Apart from the job and sink names, it
// contains only lower-case letters, digits, '-' and '_'.
func (o OutputID) String() string {
	s := fmt.Sprintf("%s-%s-%s-%s-%08d", o.Job, o.Run, o.Sink, o.Range, o.Number)
	if o.Part > 0 {
		s += fmt.Sprintf("_%06d", o.Part)
	}
	return s
}

// Sink is a committed sink. It receives only rows of committed checkpoints, grouped into outputs.
// Each output is delivered at least once, always under the same ID.
//
// A Sink or ImmediateSink that keeps connections between calls should implement io.Closer. The
// engine calls Close when the process stops working on the job. A later run in the same process may
// reuse the sink, which must then reconnect.
type Sink interface {
	// Publish makes one output visible. Every retry has the same id and the same rows, so an
	// implementation that ignores ids it has seen delivers exactly once. Each output is published
	// from one goroutine, but several outputs may be published concurrently. The batch is valid
	// only during the call. Errors are retried with backoff, unless they are wrapped by
	// Permanent, which stops the job.
	Publish(context.Context, OutputID, arrow.RecordBatch) error
}

// StreamSink is a Sink that takes an output as a series of batches, so that the engine need not
// hold all of it in memory.
type StreamSink interface {
	Sink
	PublishAll(context.Context, OutputID, array.RecordReader) error
}

// PartSink marks a Sink that holds each output in memory, for example to build a file. If one
// checkpoint makes an output too large for the memory limit, the engine publishes it in parts, in
// order, with ids that differ in Part. Every retry has the same parts, even under another limit.
type PartSink interface {
	Sink
	TakesParts()
}

// DictionarySink is a Sink that accepts dictionary-encoded string columns. The engine decodes
// dictionaries for all other sinks.
type DictionarySink interface {
	Sink
	// TakesDictionaries reports whether batches may contain string dictionaries with 32-bit
	// indices. A column's encoding may vary between the batches of an output.
	TakesDictionaries() bool
}

// TakesDictionaries reports whether a sink accepts dictionary-encoded string columns.
func TakesDictionaries(sink any) bool {
	s, ok := sink.(DictionarySink)
	return ok && s.TakesDictionaries()
}

// Ordered marks a Sink whose outputs must be published sequentially, for example because its
// destination stores only the latest output number. The engine publishes an output only after all
// earlier outputs of the same range, and all outputs from before the last rescale. Outputs of
// different ranges may still be published concurrently. Each key's rows therefore arrive in order,
// even when the key moves between workers.
type Ordered interface {
	Sink
	Ordered()
}

// Transactional is an Ordered sink that applies each output atomically. The engine puts the rows of
// all lanes and workers into one output, so a reader sees whole checkpoints.
type Transactional interface {
	Ordered
	// Transactional reports whether outputs are atomic in the sink's current configuration.
	Transactional() bool
}

// IsTransactional reports whether a sink takes one output per job instead of one per lane.
func IsTransactional(sink any) bool {
	s, ok := sink.(Transactional)
	return ok && s.Transactional()
}

// OpColumn is the string column with the kind of change in the rows of an UpsertSink. A sink does
// not write it. If the column is missing or null, the row is written.
const OpColumn = "_op"

// The values of OpColumn.
const (
	OpInsert = "insert" // writes the row
	OpUpdate = "update" // writes the row, whose key had another row before
	OpDelete = "delete" // deletes the row's key; the other columns may be null
	// OpTruncate deletes every row in the destination, including earlier rows of the same output.
	// All other columns are null. Only a Truncater gets it.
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

// UpsertSink is a Sink whose rows replace and delete one another by key, as OpColumn says. An
// output may hold several rows of a key; the last one wins.
type UpsertSink interface {
	Sink
	// UpsertKey returns the columns that identify a row. Without any, the sink is append-only.
	UpsertKey() []string
}

// UpsertKey returns the key of an UpsertSink, or nil for any other sink.
func UpsertKey(sink any) []string {
	if s, ok := sink.(UpsertSink); ok {
		return s.UpsertKey()
	}
	return nil
}

// Truncater is an UpsertSink that can apply OpTruncate. It must also be Transactional, so that a
// truncate is ordered with the rows of all lanes.
type Truncater interface {
	UpsertSink
	// CanTruncate reports whether the sink, as it is configured, applies OpTruncate.
	CanTruncate() bool
}

// CanTruncate reports whether a sink applies OpTruncate.
func CanTruncate(sink any) bool {
	s, ok := sink.(Truncater)
	return ok && s.CanTruncate()
}

// Inspector is an UpsertSink that reports whether its destination has rows. The engine asks at the
// first start of a run, after Check. Unless the destination was empty then, the engine needs the
// user's consent to truncate it.
type Inspector interface {
	// Empty reports whether the destination is certain to have no rows.
	Empty(context.Context) (bool, error)
}

// Rewinder is a Transactional sink that can withdraw rows that it has appended. The engine uses it at the
// first start after a savepoint has been restored, unless the sink has a key.
type Rewinder interface {
	// Rewind removes the outputs with numbers from first to last, and makes any later call of Publish
	// for them do nothing. It must be idempotent, even once outputs with higher numbers exist. If it
	// would lose other rows, it changes nothing and returns an error of kind Invalid.
	Rewind(ctx context.Context, first OutputID, last uint64) error
}

// Relocatable is a Sink whose unpublished outputs follow it if its identity changes. Any other sink
// must be drained before it moves.
type Relocatable interface {
	Relocatable()
}

// Reopener is a Sink that can publish the waiting outputs of a removed sink of its own kind.
type Reopener interface {
	// Reopen returns the sink with the given Identity, or nil if it is of another kind. It does no I/O.
	Reopen(identity string) Sink
}

// Reopen calls Reopener.Reopen, or returns nil for any other sink.
func Reopen(sink any, identity string) Sink {
	if r, ok := sink.(Reopener); ok {
		return r.Reopen(identity)
	}
	return nil
}

// Roller is a Sink with its own rolling policy: an output closes when it reaches the given size or
// age, or at the end of input. Zero values select the defaults, 128 MiB and one minute.
//
// If the policy is not zero, outputs stay open between short runs. With an age above RollGrace, the
// lanes of a worker share one output. Neither applies to an Ordered sink.
//
// While the previous output is unpublished, an output that is due stays open, up to 32 MiB or the
// policy's size, whichever is more. A sink that falls behind thus gets several checkpoints at once.
type Roller interface {
	Roll() (bytes int64, age time.Duration)
}

// MergeLimiter is a Sink that takes long for a large output, because it sends one request after another.
// A short run could never finish such an output, since each run starts from its first row.
type MergeLimiter interface {
	// MergeRows returns the number of rows from which an output takes no further checkpoints.
	MergeRows() int64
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

// RollPolicyOf returns the policy of any sink.
func RollPolicyOf(sink any) (p RollPolicy) {
	if r, ok := sink.(Roller); ok {
		p.Bytes, p.Age = r.Roll()
	}
	if _, ordered := sink.(Ordered); !ordered {
		p.Explicit, p.Shared = p.Bytes != 0 || p.Age != 0, p.Age > RollGrace
	}
	p.Bytes, p.Age = cmp.Or(p.Bytes, 128<<20), cmp.Or(p.Age, time.Minute)
	p.MergeBytes, p.MergeRows = max(p.Bytes, 32<<20), math.MaxInt64
	if l, ok := sink.(MergeLimiter); ok {
		p.MergeRows = l.MergeRows()
	}
	return p
}

// Due reports whether an output of the given size and age should close.
func (p RollPolicy) Due(bytes int64, age time.Duration) bool { return bytes >= p.Bytes || age >= p.Age }

// Checker is a sink that checks its destination and the schema of its rows before the job starts,
// and whenever it resumes.
type Checker interface {
	// Check returns an error of kind Retry if the destination is unreachable. An existing job
	// resumes anyway, because its outputs are durable and Publish is retried until it succeeds.
	Check(context.Context, Env, *arrow.Schema) error
}

// Sweeper is a Sink that can remove the outputs of earlier runs of a job. With --fresh, the
// engine calls Sweep at the start and again at the end of input, in case a process of an earlier
// run has published something in between. The engine prefers the methods of OwnedSink, which also
// list the outputs beforehand.
type Sweeper interface {
	// Sweep removes the outputs of a job and sink that belong to one of the runs, and nothing
	// else. It returns the number of removed outputs.
	Sweep(ctx context.Context, job, sink string, runs []string) (int, error)
}

// Fencer is a Sink that can lock out the publishers of earlier runs, which may be frozen rather
// than dead. After --fresh, the engine calls Fence before the new run's first Publish.
type Fencer interface {
	// Fence makes all current and future calls of Publish for the given runs fail without a lasting
	// effect. It must be idempotent, and may be called concurrently.
	Fence(ctx context.Context, job string, runs []string) error
}

type runCheckKey struct{}

// WithRunCheck returns a context for Publish in which RunReplaced calls replaced.
func WithRunCheck(ctx context.Context, replaced func(context.Context) (bool, error)) context.Context {
	return context.WithValue(ctx, runCheckKey{}, replaced)
}

// RunReplaced reads the job's manifest, and reports whether another run has replaced the one that
// is publishing. A Fencer calls it with the context of Publish if its own fence may have expired.
// Outside the engine it returns false.
func RunReplaced(ctx context.Context) (bool, error) {
	if replaced, ok := ctx.Value(runCheckKey{}).(func(context.Context) (bool, error)); ok {
		return replaced(ctx)
	}
	return false, nil
}

type progressKey struct{}

// WithProgress returns a context for all attempts to publish one output; see Progress.
func WithProgress(ctx context.Context) context.Context {
	return context.WithValue(ctx, progressKey{}, new(int))
}

// Progress returns a counter that starts at 0 and survives the failed attempts of an output, but not
// a restart. A sink that sends an output in many requests can skip those that have succeeded.
// Outside the engine, each call returns a new counter.
func Progress(ctx context.Context) *int {
	if n, ok := ctx.Value(progressKey{}).(*int); ok {
		return n
	}
	return new(int)
}

// ImmediateSink receives rows as soon as they are produced, before their checkpoint commits. After
// a failure it may receive duplicates, and rows that it has received may never be committed.
type ImmediateSink interface {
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

// OwnedSink is a Sink whose destination records the runs that publish to it. A run that starts with
// empty state republishes every row, so the engine refuses a destination that belongs to another
// run unless the user overrides this. All methods may be called before the first Publish.
type OwnedSink interface {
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
	// Published returns the outputs of the given runs, or of all runs it can find if the list is
	// nil.
	Published(context.Context, []Owner) ([]Published, error)
	// Remove deletes outputs listed by Published.
	Remove(ctx context.Context, names []string) error
}
