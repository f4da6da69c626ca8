package connectors

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
)

// CaptureSource is a change data capture (CDC) source: it returns a snapshot of a database table
// and then follows the database's change log. It has exactly one split, and sets
// SourceCapabilities.Capture.
//
// Unless Capture.InsertsOnly is set, Describe returns a [ChangeSchema], and each chunk has [Changes].
// A truncation must be the only row of its LogReader.Read. The planner turns these upserts into retractions.
type CaptureSource interface {
	Source
	// OpenLog returns one reader for all tables of a job that have this source's Capture.Log. The
	// engine calls it instead of Open. It must not wait for the database.
	OpenLog(LogRequest) (LogReader, error)
	// Resnapshot returns the position at which a reader truncates the table, takes a new snapshot
	// and follows the log from there. At is the committed position.
	Resnapshot(at Position) Position
}

// Capture describes a CaptureSource.
type Capture struct {
	Log         string // identifies the change log; it is compared within a process and never stored
	ChangesOnly bool   // there is no snapshot, so the job never sees the whole table
	InsertsOnly bool   // the source is an append-only stream of inserted rows, without Changes
	HasTimes    bool   // the reader supports CapturedTable.NeedsTimes
	// CopiesAgain means that the reader takes a new snapshot by itself if the table has been replaced,
	// or DDL has changed its rows. It fails only if the table no longer has the planned columns and key,
	// or has CapturedTable.NeedsEveryChange.
	CopiesAgain bool
	// UnenforcedKey means that the table may violate the key of its ChangeSchema. The source deletes a row
	// before it inserts the next one with that key, so the job stops at an OpInsert of a key that it has.
	UnenforcedKey bool
	// Refresh is like CaptureSource.Resnapshot, for a table with a key of which the job reads more columns
	// than before. The reader keeps following the log, and also returns each row as an OpUpdate, outside any
	// transaction. Its lag is not empty until it has returned them all. If Refresh is nil, the job takes a
	// new snapshot. kept lists the columns that the job has read so far. The position may still
	// describe others, if no checkpoint has followed the edit that gave them up.
	Refresh func(at Position, kept []string) Position
	// Repair returns the position at which the reader reads some rows from the table again, at a point of
	// the log that is consistent with its other rows. It returns each row as an OpUpdate, or as an OpDelete
	// if the table lacks it. Its lag is not empty until then. A key has the text of types.Format for each
	// column of the table's key, which must not be RowID. There are at most MaxRepairKeys. Without
	// keys, it takes a new snapshot. Unlike Resnapshot, it also corrects what the reader has stored about these
	// rows for other tables. Repair may be nil.
	Repair func(at Position, keys [][]string) Position
	// Copying reports whether a snapshot or a refresh is incomplete at a position. If it is set, no copy
	// counts as a transaction: the reader keeps the other tables advancing, and answers probes for them. The
	// sources of a Database must set it, and report their progress in Chunk.Done.
	Copying func(at Position) bool
	// CopyKind describes the copy at a position for which Copying is true. Nil stands for FirstCopy.
	CopyKind func(at Position) CopyKind
	// TraceColumns returns what DDL has done to the table's columns between a position and the current end of
	// the log. It returns nothing if the log cannot tell, as when the table has been replaced. A mirror calls it
	// if an excluded column may have been renamed. It may be nil, and is not needed if columns have ids.
	TraceColumns func(ctx context.Context, at Position) ([]ColumnChange, error)
}

// CopyKind tells the engine which results it must hold back until a copy is complete.
type CopyKind uint8

// The kinds of copy.
const (
	// FirstCopy holds the queries of the table, because a part of it has results that it never had. A
	// destination that merely copies the table fills gradually.
	FirstCopy CopyKind = iota
	// ReplacingCopy removes earlier rows before it returns them again, so it holds all of their readers.
	ReplacingCopy
	// TruncatingCopy is a ReplacingCopy that has yet to begin: the table's next row is an OpTruncate.
	TruncatingCopy
	// RefreshingCopy keeps the rows a state of the table. Only the readers of new columns wait for it.
	RefreshingCopy
)

// ColumnChange gives the name that a column had before a statement, and the name that it has afterwards. From
// is empty if the column is new and takes no values from others, and To is empty if it is dropped. The names
// may differ in case from those of a listing.
type ColumnChange struct{ From, To string }

// DistrustRows is CaptureSource.Resnapshot for a table whose rows may have changed without the log.
func DistrustRows(source CaptureSource, at Position) Position {
	if repair := source.Capabilities().Capture.Repair; repair != nil {
		return repair(at, nil)
	}
	return source.Resnapshot(at)
}

// MaxRepairKeys limits the keys of Capture.Repair, which become part of a position.
const MaxRepairKeys = 10_000

// CapturedTable is one of the tables that a LogReader reads.
type CapturedTable struct {
	Name string // of the source in the job, for messages
	// Declared is the name that --resnapshot takes, if several sources may read one SQL table. It may be empty.
	Declared string
	Source   CaptureSource
	Schema   *arrow.Schema // the columns to return, as for Source.Open
	Key      []string      // as in the ChangeSchema that the job was planned with
	Position Position
	// Described is the recorded schema, as in OpenRequest. It is nil if unknown.
	Described *arrow.Schema
	// Stored lists the columns of variable size, except nested ones, whose previous value the job
	// keeps by key. In an OpUpdate, they may be among Gaps.Omitted.
	Stored   []string
	SkipLost bool // if the log has a gap, take a new snapshot instead of failing
	// KeepsInvalid is set if the job stores the rows. A row with a value outside its key that cannot be
	// read is then a change with Gaps.Invalid. Otherwise it is a bad record, and deletes its key.
	KeepsInvalid bool
	// NeedsTimes asks for Changes.CommitTimes and Changes.Through. The reader must then return a
	// chunk with a later Through every few seconds, even if no table changes, and before its lag is
	// first empty.
	NeedsTimes bool
	// NeedsEveryChange is set if a result depends on more than the table's current rows. A new snapshot
	// skips the unread changes, so the reader returns a ChangeError instead of taking one unasked.
	NeedsEveryChange bool
	// CopyPriority is higher for a table that a stream looks up than for that stream, whose rows would otherwise
	// miss their matches or have to be stored. A reader copies the tables with a higher priority first. Among the
	// others, it should begin with the smallest: a join is cheapest if its dimensions precede its facts.
	CopyPriority int
	// Clear asks the engine to retract the table's rows while it reads the log, and reports whether
	// the copy may begin. Once a reader has delivered a position with TruncatingCopy, it should poll
	// Clear, because the other tables would wait for the OpTruncate. Any goroutine may call it. It
	// may be nil.
	Clear func() bool
	// PaceCopy counts some rows that a copy or a refresh has just read, and reports whether more would
	// delay fresh reads. The reader should then pause the copy, but not the log, and poll with 0 rows.
	// Any goroutine may call it. It may be nil.
	PaceCopy func(rows int) (mustWait bool)
	// State is the reader's durable store for this table. It is nil if the caller commits no positions.
	State State
}

// LogReader reads several tables from one change log, in commit order. It is used by one goroutine,
// and may implement Lagger, Notifier, EndProber and CommitListener as a Reader does.
type LogReader interface {
	// Read returns a chunk for each table, in the order of LogRequest.Tables, without waiting for rows.
	// The engine commits all of their positions together. The chunks may exceed LogRequest.MaxRows by one
	// row. A call that begins inside a transaction returns at its end at the latest.
	Read(context.Context) ([]Chunk, error)
	// InTransaction reports whether the rows returned so far, by this reader or before its initial
	// positions, end inside a transaction. The engine then delays checkpoints and publication.
	InTransaction() bool
	Close() error
}

// TableError is an error of a LogReader that concerns only one of its tables. The job may be able
// to continue without the results of that table.
type TableError struct {
	Source string // CapturedTable.Name
	Err    error
}

func (e *TableError) Error() string { return fmt.Sprintf("source %q: %v", e.Source, e.Err) }
func (e *TableError) Unwrap() error { return e.Err }

// AsCapture returns a source as a CaptureSource if it is configured to follow a change log.
func AsCapture(source any) (CaptureSource, bool) {
	if s, ok := source.(CaptureSource); ok && s.Capabilities().Capture != nil {
		return s, true
	}
	return nil, false
}
