package connectors

import (
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
)

// SplitID identifies a split of a source for the duration of a run.
type SplitID string

// Position records how far a split has been read. Its content belongs to the source; the engine
// only stores it. An empty Position is the beginning of the split.
type Position string

// Source reads rows from outside the job. Implementations are plain values that describe the
// location and format of the data.
type Source interface {
	// Describe returns the columns and splits of the source. The result of a run's first start is
	// stored in the root, so a resumed run keeps its schema. Later starts call Describe again, with
	// Env.Known, and also read the splits that are new. Describe must not change anything outside the
	// process.
	Describe(context.Context, Env) (*arrow.Schema, []Split, error)
	// Open returns a reader of all rows of the split after the position. The rows must be the
	// same, in the same order, at every call. They have only the columns of the given schema, a
	// subset of Describe's, in its order. If the split no longer has the given Version, Open
	// returns an error of kind Invalid.
	Open(context.Context, Env, *arrow.Schema, Split, Position) (Reader, error)
}

// ErrNoInput is wrapped by the error of Describe if the source has no input yet, and its columns are
// therefore unknown. A job that runs in turns then tries again at the next one.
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
	// Ended means that the split has been read to its end or set aside. A source may set it on a new
	// split to have the engine record the split without opening it.
	Ended bool

	// The remaining fields serve sources whose splits can be renamed, grow or be damaged.

	Position    Position // set by the engine: the last committed position
	Problem     string   // why the split was set aside, see SetAside; empty if it was not
	Interrupted bool     // set by the engine from SetAside.Interrupted
	// Replaces names the known or archived split that this one succeeds, under the same ID or another
	// one. One commit removes the predecessor and adds this split, which begins at Start. The
	// predecessor must have ended, unless Env.Starting is set.
	Replaces SplitID
	// Warning tells the user that rows of a new split may be missing or duplicated. It must name the
	// split. The engine stores it in the checkpoint and shows it in summaries and in the job's status.
	Warning string
}

// Reader reads one split. It is used by one goroutine.
type Reader interface {
	// Read returns the next rows without waiting for them: at most Env.MaxRows and, if rows are
	// large, about a megabyte. The engine divides larger chunks, but holds them in memory as a
	// whole.
	//
	// If there are no rows yet, Read returns an empty Chunk. It is then called again a little
	// later or, if the Reader is a Notifier, after a wake. At the end of the split it returns
	// io.EOF. If the context is done, Read returns its error promptly.
	Read(context.Context) (Chunk, error)
	Close() error
}

// Chunk is a batch of rows and the position after them.
type Chunk struct {
	Rows  arrow.RecordBatch // nil if there are none; the caller releases it
	Bad   []BadRecord       // records of this part of the split that could not be decoded
	After Position          // where to continue after Rows and Bad
	// Needed has the numbers of the rows that Env.Needed has chosen; nil: the reader has not used it.
	Needed []int32
	// Unknown counts, by field name, the records of this part that have a field missing from
	// Env.Columns. The job's closing message lists these fields.
	Unknown map[string]int64
	Done    float64 // share of the split read, 0 to 1
	// Unordered means that rows of any event time may follow, as in the snapshot of a table. The
	// watermark of the split does not rise until a chunk with a new position lacks the flag.
	Unordered bool
}

// BadRecord is a record that could not be decoded. It becomes a dead letter.
type BadRecord struct {
	Raw      []byte // as read, truncated to 64 KiB
	Position string // for people: "line 17", "row 120 of row group 3"
	Reason   string
	Column   string // the column with the bad value; empty: the whole record is bad
	Remedy   string // a setting that may help: "give the column another type (Schema)"; may be empty
}

// Env is the environment that the engine provides to connectors.
type Env struct {
	Job, Run string
	Log      *slog.Logger
	Now      func() time.Time // wall clock; virtual under test
	Notice   func(string)     // shows a message to the user who starts the job; may be nil
	MaxRows  int              // maximum number of rows per Chunk; 0: 8192
	Known    *Known           // for Describe: the source as recorded at the run's first start; nil at that start
	// Starting is for Describe and Discover: the job is starting, so all known positions are final.
	Starting bool
	// SkipLost is for Describe and Discover: the user accepts the loss of rows that no longer exist.
	SkipLost bool
	// Lookup is for Describe: the source is a lookup table, so no position is ever stored.
	Lookup bool
	// Published is for Check: the run has published rows to this sink, and does not write them again.
	Published bool
	// Columns is for Open: all columns of the source, even if the job does not read them; nil if unknown.
	Columns []string
	// BufferBytes is for Open: the memory that this source may use for input that is pushed to it, such
	// as HTTP requests; 0: no limit.
	BufferBytes int64
	// Needed is for Open: the rows that have an effect; nil: all.
	Needed *Needed
	// Dictionaries is for Open: columns of text may be Arrow dictionaries with indexes of 32 bits, in some chunks or all.
	Dictionaries bool
	// SharedClient returns the value that open has made for this key, and calls open if there is none yet.
	// All readers of one source in this process share the values, such as a client with its
	// connections; other sources have their own. Share may be called from any goroutine; concurrent
	// calls with one key wait for a single open. If open fails, every waiting call returns its error,
	// and the next call tries again. The value outlives the reader that made it and must not depend
	// on a context passed to Open. The engine closes it after it has closed all readers of the
	// source. Share is set for Open and Discover, and nil for Describe and sinks.
	SharedClient func(key string, open func() (io.Closer, error)) (io.Closer, error)
}

// Needed describes the rows of a source that have an effect in the job. A reader that can read columns apart may
// use it to save work: it still returns all rows, but all columns other than those in Columns may be empty or zero
// in the rows that are not needed.
type Needed struct {
	Columns []string
	// Rows returns the numbers of the needed ones among n rows, in ascending order, given their Columns. The result
	// is valid until the next call.
	Rows func(columns []arrow.Array, n int) []int32
}

// Known is the description of a source that a run recorded at its first start. For a split that
// has not changed, a Source must return the recorded Version, even if it would compute a
// different one today.
type Known struct {
	Schema *arrow.Schema
	Splits []Split
	// Archived iterates over the archived splits, see Accumulating. It may be nil.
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

// TimeBounded is a Source some of whose splits overlap in event time. The engine ignores the rows that
// another split is to provide.
type TimeBounded interface {
	Source
	// TimeBounds returns the event times of the rows that a split provides: not before from, and before
	// until. A zero time is no limit. The result must not change.
	TimeBounds(SplitID) (from, until time.Time)
}

// Identifier is implemented by sources and sinks that have a location. A job that is restarted
// with another identity is refused.
type Identifier interface {
	Identity() string // e.g. the URL and format
}
