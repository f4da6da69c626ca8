package connectors

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// SplitID identifies a split of a source for the duration of a run.
type SplitID string

// Position records how far a split has been read. It is opaque to the engine. The empty Position is
// the beginning of the split.
type Position string

// Source reads rows from outside the job. Implementations are plain values that describe the
// location and format of the data.
type Source interface {
	// Capabilities describes the source as it is configured. It is called often, from any goroutine,
	// and must not use the network.
	Capabilities() SourceCapabilities
	// Describe returns the schema and splits of the source. The result at a run's first start is
	// stored in the manifest, so a resumed run keeps its schema. Later starts call Describe with
	// DescribeRequest.Known, and add any new splits. Describe must have no side effects outside the
	// process.
	Describe(context.Context, DescribeRequest) (*arrow.Schema, []Split, error)
	// Open returns a reader for a split's rows after a position. Every call must produce the same
	// rows in the same order. If the split no longer has the given Version, Open returns an error
	// of kind Invalid.
	Open(context.Context, OpenRequest) (Reader, error)
}

// ErrNoInput is wrapped by Describe's error if the source has no input yet from which to infer a
// schema. A job on Lambda then retries at its next invocation.
var ErrNoInput = errors.New("there is no input yet")

// Split is the unit in which a source is divided among workers, such as a file, a shard or a
// Kafka partition.
type Split struct {
	ID SplitID
	// Version identifies the data behind the ID, for example by the size and ETag of a file, or by
	// the topic id of a Kafka partition. Positions of one version mean nothing in another. Empty if
	// unknown.
	Version string
	// Start is the position of the first Open. Options such as "from the end" or "since noon" are
	// resolved to a position once, when the split is first listed, so that every later reader
	// begins at the same row. Empty: the beginning of the split. The engine keeps the position
	// reached instead, and leaves Start empty in the splits that it passes to a Source.
	Start Position
	// After lists the splits that must have been read to their end before this one is opened, such
	// as the parents of a Kinesis shard.
	After   []SplitID
	Bytes   int64 // size, to estimate progress; 0 if unknown
	Bounded bool  // the split has an end
	// Ended means that the split has been read to its end or set aside. A source may set it on a
	// new split to have the engine record the split without opening it.
	Ended bool

	// The remaining fields serve sources whose splits can be renamed, grow or be damaged.

	Position    Position // set by the engine: the last committed position
	Problem     string   // why the split was set aside, see SetAside; empty if it was not
	Interrupted bool     // set by the engine from SetAside.Interrupted
	// Replaces names the known or archived split that this one succeeds, under the same ID or
	// another one. One commit removes the predecessor and adds this split, which begins at Start.
	// The predecessor must have ended, unless the job is starting.
	Replaces SplitID
	// Warning notifies the user that rows of a new split may be missing or duplicated. It must name
	// the split. The engine stores it in the checkpoint and shows it in summaries and in the job's
	// status.
	Warning string
	// FollowsGap means that the source has skipped input before a new split, which it will never
	// read. Readers of the job's views are warned of that.
	FollowsGap bool
}

// Reader reads one split. It is used by one goroutine.
type Reader interface {
	// Read returns the next rows without blocking: at most OpenRequest.MaxRows rows and about one megabyte.
	// The engine splits larger chunks, but must hold them in memory.
	//
	// If no rows are available, Read returns an empty Chunk. The engine polls again shortly or, for
	// a Notifier, after a wakeup. At the end of the split, Read returns io.EOF itself. An error
	// that wraps io.EOF, like that of a closed connection, is a failure. If the context is done, Read
	// promptly returns the context's error.
	Read(context.Context) (Chunk, error)
	Close() error
}

// Chunk is a batch of rows and the position after them.
type Chunk struct {
	Rows    arrow.RecordBatch // nil if there are none; the caller releases it
	Bad     []BadRecord       // records of this part of the split that could not be decoded
	Changes Changes           // one for each row, if the source is a changelog
	After   Position          // where to continue after Rows and Bad
	// State names the writes to CapturedTable.State that are committed together with After. It is 0 if
	// there are no new ones.
	State StateMark
	// Selection lists the indices of the rows that passed OpenRequest.Predicate, or is nil if the reader
	// did not apply it.
	Selection []int32
	// Unknown counts, by field name, the chunk's records with a field that is not in OpenRequest.Columns.
	// The job's summary lists these fields.
	Unknown map[string]int64
	// Removed counts, by column, the records whose schema or producer has removed its field. They have null or a
	// default there. The job's summary lists these columns.
	Removed map[string]int64
	Done    float64 // fraction of the split that has been read, from 0 to 1
	// Unordered means that rows of any event time may follow, as in a file or the snapshot of a table.
	// The watermark of the split does not rise until a chunk with a new position lacks the flag, or
	// the split ends.
	Unordered bool
	// NotBefore lets the watermark rise that far in spite of Unordered: no later row of the split has
	// an earlier value in OpenRequest.TimeColumn. It is zero if the reader knows no such bound.
	NotBefore time.Time
	// Schemas lists the registered schemas with which the rows were decoded.
	Schemas []SchemaUse
	// FollowsGap is as in Split, for a reader that skips input by itself instead of returning Lost.
	FollowsGap bool
	// Omitted is for a source with one split whose input is itself an incomplete result. Unless it
	// is nil, it replaces the previous value, and After must be a new position. Readers of the
	// job's views are warned of it.
	Omitted *Omission
}

// SchemaUse says what a schema id meant to a reader. A registry that is reset may give the id to another
// schema, so the engine records its meaning, and confirms it before it commits the rows.
type SchemaUse struct {
	Name   string // unique within the source: "schema 7"
	Digest uint64 // of the schema that the reader has used
	// Reassigned asks the registry whether the id has another meaning now. It reports false if the
	// registry does not answer. The lane's goroutine calls it, perhaps after the reader is closed.
	Reassigned func(context.Context) bool
}

// BadRecord is a record that could not be decoded. It becomes a dead letter.
type BadRecord struct {
	Raw      []byte // as read; its dead letter keeps up to MaxRaw bytes
	Position string // human-readable: "line 17", "row 120 of row group 3"
	Reason   string
	Column   string // the column with the bad value; empty: the whole record is bad
	Remedy   string // a setting that may help: "give the column another type (Schema)"; may be empty

	// Context is any JSON that a Redecoder needs besides Raw, such as a CSV header. It may be shared.
	Context []byte
	// Incomplete says why Raw is not exactly one whole record, which rules out a replay.
	Incomplete string
	// Row is the number that the record's row would have in Chunk.Rows, counted from 1. If a
	// Redecoder sets it, the results that use none of the bad values still get the row.
	Row int
}

// Predicate is a pushed-down filter for late materialization. A columnar reader may decode Columns
// first, and decode the other columns only for the rows that pass. It must still return all rows,
// but may leave the skipped values empty or zero.
//
// Returning all rows keeps counts, positions, watermarks and dead letters the same with and without
// the filter.
type Predicate struct {
	Columns []string
	// Rows evaluates the filter on n rows, given their Columns, and returns the passing indices in
	// ascending order. The result is valid until the next call.
	Rows func(columns []arrow.Array, n int) []int32
}

// Known is the description of a source in the last checkpoint. For a split that has not changed, a
// Source must return the recorded Version, even if it would compute a different one today.
type Known struct {
	Schema *arrow.Schema
	Splits []Split
	// Archived iterates over the splits that SourceCapabilities.Archives has removed from Splits, in
	// ascending byte order of ID. It may be nil, and may be iterated more than once. The splits have ID,
	// Version, Position and Ended.
	Archived iter.Seq2[Split, error]
}

// Version returns the recorded version of a split; ok is false if there is none.
func (k *Known) Version(id SplitID) (version string, ok bool) {
	if k == nil {
		return "", false
	}
	i := slices.IndexFunc(k.Splits, func(s Split) bool { return s.ID == id })
	if i < 0 {
		return "", false
	}
	return k.Splits[i].Version, true
}

// CommitListener is implemented by readers that need to know the committed position, for example
// to free rows that they hold for a replay. Committed may be called from any goroutine.
type CommitListener interface {
	Committed(Position)
}

// Notifier is implemented by readers that learn of new rows without polling. The engine calls
// Notify once, before the first Read. After a Read without rows, the Reader calls wake, from any
// goroutine, as soon as Read may return rows or the end of the split.
type Notifier interface {
	Notify(wake func())
}

// KeepTypes changes each composite field back to the type that the run has recorded for it, if that has a
// struct and the user has not declared the column. A struct thus keeps its recorded fields when its
// schema evolves, as the run's state and outputs require. Both k and declared may be nil.
func (k *Known) KeepTypes(fields []arrow.Field, declared *arrow.Schema) []arrow.Field {
	if k == nil || k.Schema == nil {
		return fields
	}
	for i, f := range fields {
		was, ok := k.Schema.FieldsByName(f.Name)
		if !ok || (declared != nil && declared.HasField(f.Name)) {
			continue
		}
		composite := types.IsNested(f.Type) || types.IsJSON(f.Type) || types.IsInterval(f.Type)
		isStruct := func(t arrow.DataType) bool { return t.ID() == arrow.STRUCT }
		if composite && types.Contains(was[0].Type, isStruct) {
			fields[i].Type = was[0].Type
		}
	}
	return fields
}
