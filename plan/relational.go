package plan

import "time"

// The kinds of node whose results may change while rows arrive. Such a stream is a changelog: it
// retracts a row that is no longer part of the result.
const (
	KindJoin      NodeKind = "join"      // Join: rows of two inputs with equal keys
	KindAsOf      NodeKind = "as-of"     // Join: rows with the latest one of another input at their time
	KindLookup    NodeKind = "lookup"    // Lookup: rows with the matching ones of a table
	KindAggregate NodeKind = "aggregate" // Aggregate: grouped aggregation without windows
	KindTop       NodeKind = "top"       // Top: the first rows of each key in an order
	KindOver      NodeKind = "over"      // Over: rows with aggregates over those before them
	KindChanges   NodeKind = "changes"   // Changes: a changelog as rows that describe its changes
	KindFinal     NodeKind = "final"     // the rows that remain of a changelog at the end of input

	// The planner adds these for captured tables.
	KindNormalize NodeKind = "normalize" // Normalize: upserts as a changelog
	KindInserts   NodeKind = "inserts"   // a changelog as an append-only stream; a retraction stops the job
)

// JoinKind determines which rows a join returns.
type JoinKind string

// The kinds of join. Semi and anti joins return rows of the first input: those with a match, and those
// without one.
const (
	InnerJoin JoinKind = "inner"
	LeftJoin  JoinKind = "left"
	RightJoin JoinKind = "right"
	FullJoin  JoinKind = "full"
	SemiJoin  JoinKind = "semi"
	AntiJoin  JoinKind = "anti"
)

// JoinSpec describes a join of two inputs that are partitioned by the columns that must be equal.
type JoinSpec struct {
	How JoinKind `json:"how"`
	// Names qualify the columns of the inputs, as in orders.id. The expressions below may omit the name
	// of an input if only the other one lacks the column.
	Names  [2]string     `json:"names"`
	Where  *Expr         `json:"where,omitempty"`  // condition for two rows with equal keys
	Select []Expr        `json:"select,omitempty"` // each with Name; nil: all columns of both inputs
	Within *Bounds       `json:"within,omitempty"`
	Window *WindowSpec   `json:"window,omitempty"` // both rows must lie in the same window
	Keep   time.Duration `json:"keep,omitempty"`   // how long a row waits for matches; 0: forever, or as long as the bounds say
}

// Bounds limit the time from a row of the first input to a row of the second: from -Before to After.
type Bounds struct {
	Before time.Duration `json:"before"`
	After  time.Duration `json:"after"`
}

// Order is a column by which rows are ordered.
type Order struct {
	Column     string `json:"column"`
	Descending bool   `json:"descending,omitempty"`
}

// TopSpec selects the first rows of each key.
type TopSpec struct {
	By []Order `json:"by,omitempty"` // then by event time, then by all columns; nil: by event time alone
	N  int     `json:"n"`
	// Latest prefers the later one of two rows that By does not tell apart.
	Latest bool   `json:"latest,omitempty"`
	Ties   bool   `json:"ties,omitempty"` // also rows that By does not tell apart from the last one
	Rank   string `json:"rank,omitempty"` // name of a column with the row's number, from 1; empty: none
	// Within begins a new selection with a row that is later than the first one, or with Latest the
	// last one, of its key by more than this. 0: there is only one.
	Within time.Duration `json:"within,omitempty"`
}

// AggregateSpec describes a grouped aggregation without windows.
type AggregateSpec struct {
	Aggs []Agg `json:"aggs"`
	// Global states that the key is the int64 constant 0, and that its result exists even without rows.
	// It does not affect the format of the state, so checkpoints and fingerprints leave it out.
	Global bool `json:"-"`
}

// OverSpec adds aggregates over the rows of the same key up to each row.
type OverSpec struct {
	By    []Order       `json:"by,omitempty"`    // as in TopSpec
	Rows  int           `json:"rows,omitempty"`  // preceding rows; 0: all
	Range time.Duration `json:"range,omitempty"` // only rows that are earlier by at most this; 0: all
	Aggs  []Agg         `json:"aggs"`
}

// ChangesSpec describes the rows that stand for the changes of a changelog.
type ChangesSpec struct {
	Op string `json:"op"` // name of the column with the kind of change: insert, update or delete
	// Key has the columns that identify a row of the result. There is then at most one change of a key
	// in a checkpoint: the new row, or the deleted one. Without a key, each row that is added is an
	// insert, and each that is taken back a delete.
	Key []string `json:"key,omitempty"`
}

// LookupSpec describes a join with a table that is not a stream.
type LookupSpec struct {
	How      JoinKind  `json:"how"`   // inner or left
	Names    [2]string `json:"names"` // as in JoinSpec
	On       []On      `json:"on"`
	Where    *Expr     `json:"where,omitempty"`
	Select   []Expr    `json:"select,omitempty"`
	Identity string    `json:"identity,omitempty"` // of the table
	// Columns and Version are those of the table when the job was started. They are not part of the
	// job's fingerprint, because the table may get more columns and other rows.
	Columns []Column `json:"columns,omitempty"`
	Version string   `json:"version,omitempty"` // empty: the content may change at any time
}

// Column is a column of a table or of stored rows. Type is an Arrow type as arrow.DataType.String prints it.
type Column struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	Nullable bool   `json:"nullable,omitempty"`
}

// On is a pair of columns that must be equal: one of the rows, and one of the table.
type On struct {
	Column string `json:"column"`
	Table  string `json:"table"`
}

// CaptureSpec describes how a job reads a captured table. The planner sets it.
type CaptureSpec struct {
	Key         []string `json:"key,omitempty"`          // columns that identify a row; nil: the table has no key
	Normalized  bool     `json:"normalized,omitempty"`   // the upserts go to a normalize operator, not to sinks
	ChangesOnly bool     `json:"changes_only,omitempty"` // the source takes no snapshot
}

// NormalizeSpec describes the operator that stores the current rows of a captured table.
type NormalizeSpec struct {
	Source     string `json:"source"`
	Duplicates bool   `json:"duplicates,omitempty"` // the table has no key, so equal rows are counted
}
