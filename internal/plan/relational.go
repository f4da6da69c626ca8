package plan

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"
)

// The relational kinds of node. Most may produce a changelog, which retracts rows that have left
// the result.
const (
	KindJoin      NodeKind = "join"      // Join: rows of two inputs with equal keys
	KindAsOf      NodeKind = "as-of"     // Join: each row with the version of another input at its time
	KindLookup    NodeKind = "lookup"    // Lookup: join with an external table
	KindAggregate NodeKind = "aggregate" // Aggregate: grouped aggregation without windows
	KindTop       NodeKind = "top"       // Top: the first rows of each key in an order
	KindOver      NodeKind = "over"      // Over: window functions and aggregates over frames
	KindChanges   NodeKind = "changes"   // Changes: a changelog as rows that describe its changes
	KindFinal     NodeKind = "final"     // the rows that remain of a changelog at the end of input
	KindView      NodeKind = "view"      // View: the current rows of its input, stored for readers of the bucket
	KindIndex     NodeKind = "index"     // Index: the rows of a view in another order, for the same readers
	KindUnique    NodeKind = "unique"    // passes all rows to a unique index, and reports repeated keys as failures
	KindDuring    NodeKind = "during"    // During
	KindRecall    NodeKind = "recall"    // Recall

	// SQL adds these for a DeltaJoin and its indexes.
	KindCarry       NodeKind = "carry"        // Carry: appends CarriedColumn
	KindArrange     NodeKind = "arrange"      // stores its input by key
	KindImport      NodeKind = "import"       // Project, Carry: stands for the table of its input in later stages
	KindChangedKeys NodeKind = "changed-keys" // Delta, Project: the keys of a dimension that have changed
	KindReferrers   NodeKind = "referrers"    // Delta, Project: the rows that refer to such keys
	KindFacts       NodeKind = "facts"        // Delta, Project: the facts that have changed, or refer to such rows
	KindDeltaJoin   NodeKind = "delta-join"   // Delta, Project: such facts with the rows of one dimension
	KindJoined      NodeKind = "joined"       // the result of the last of these

	// The planner adds these for captured tables.
	KindBackfill  NodeKind = "backfill"  // the current rows of its input, and then their changes
	KindNormalize NodeKind = "normalize" // Normalize: upserts as a changelog
	KindHistory   NodeKind = "history"   // History: upserts as an append-only stream; see HistoryKind
	KindInserts   NodeKind = "inserts"   // a changelog as an append-only stream; a retraction stops the job

	// An edit adds this before an operator that must keep storing the same columns.
	KindTrim NodeKind = "trim" // Trim: exactly these columns of its input
)

// CarriedColumn describes the invalid values of a row of a captured table, and is null if there are none.
const CarriedColumn = "_carried"

// JoinKind determines which rows a join returns.
type JoinKind string

// The kinds of join. A semi join returns the left rows that have a match, and an anti join the
// rest.
const (
	InnerJoin JoinKind = "inner"
	LeftJoin  JoinKind = "left"
	RightJoin JoinKind = "right"
	FullJoin  JoinKind = "full"
	SemiJoin  JoinKind = "semi"
	AntiJoin  JoinKind = "anti"
)

// SideNames qualify the columns of the inputs of the joins that SQL adds.
var SideNames = [2]string{"left", "right"}

// JoinSpec describes a join of two inputs that are partitioned by the columns that must be equal.
type JoinSpec struct {
	How JoinKind `json:"how"`
	// Names qualify the columns of the inputs, as in orders.id. An unambiguous column needs no
	// qualifier.
	Names  [2]string     `json:"names"`
	Where  *Expr         `json:"where,omitempty"`  // condition for two rows with equal keys
	Select []Expr        `json:"select,omitempty"` // each with Name; nil: all columns of both inputs
	Within *Bounds       `json:"within,omitempty"`
	Window *WindowSpec   `json:"window,omitempty"` // both rows must lie in the same window
	Keep   time.Duration `json:"keep,omitempty"`   // retention; 0: forever, or as the bounds imply
	// Sorted asks the join to sort its inputs by the expressions that Where compares with <, <=, >
	// or >=, so that a row reads only the range that it can match. It has no effect if rows expire,
	// or in a bounded plan.
	Sorted bool `json:"sorted,omitzero"`
	// DynamicFilter is one of Names, or empty. It asks the join to sort the other input by the expression that
	// Where compares with this one, so that an update of this input scans only between its old and its new
	// value. It has no effect unless the input is a changelog of which Select has no column.
	DynamicFilter string `json:"dynamic_filter,omitempty"`
	// Current joins each row of the first input, which is not stored, with the rows that the second has at
	// the next checkpoint. Later changes of the second input have no effect on the result.
	Current bool `json:"current,omitzero"`
	// Change makes the second input of an as-of join the Versions of a table. It names the input's
	// ChangeColumn, which Select must have. A delete matches no row, and of several versions with
	// the same time, the last to arrive counts.
	Change string `json:"change,omitzero"`
	// Early emits an outer row at once, even if it expires, and retracts it when a match arrives. With Within,
	// the inputs may be changelogs that settle, and so is the result; see eventtime.Trait.
	Early bool `json:"early,omitzero"`
	// Expiry restricts the expiry times that the join derives from Where.
	Expiry JoinExpiry `json:"expiry,omitzero"`
	// Smaller is the input that is expected to have fewer rows. A bounded join stores only that one.
	Smaller int `json:"-"`
}

// JoinExpiry says when a join drops the rows that its condition and the watermark prove useless. Dropping the rows
// of one input makes rows of the other late. The zero value drops all such rows.
type JoinExpiry string

// The restrictions.
const (
	ExpireBoth JoinExpiry = "both" // only if the rows of both inputs expire, so that the state is bounded in return
	ExpireNone JoinExpiry = "none"
)

// Bounds limit the time from a row of the first input to a row of the second: from -Before to After.
type Bounds struct {
	Before time.Duration `json:"before"`
	After  time.Duration `json:"after"`
}

// Order is a column by which rows are ordered.
type Order struct {
	Column     string `json:"column"`
	Descending bool   `json:"descending,omitempty"`
	NullsFirst bool   `json:"nulls_first,omitempty"` // in either direction
	// Expr computes the sort key if the input has no such column. It may be nil.
	Expr *Expr `json:"-"`
}

// TopSpec selects the first rows of each key.
type TopSpec struct {
	By []Order `json:"by,omitempty"` // then by event time, then by all columns; nil: by event time alone
	N  int     `json:"n"`
	// ByArrival replaces the order by event time with the order of arrival. It requires N = 1, and
	// no other option.
	ByArrival bool `json:"by_arrival,omitzero"`
	// OfIDs marks a ByArrival that drops redelivered messages. Redelivery follows the job's clock, so
	// Node.TTL does too, and a key that returns after it is a new row instead of a replacement.
	OfIDs bool `json:"of_ids,omitzero"`
	// Latest breaks ties in favor of the later row.
	Latest bool `json:"latest,omitempty"`
	Ties   bool `json:"ties,omitempty"` // also return rows that tie with the last
	// Dense counts tied rows as one, for N and for the rank. It requires Ties.
	Dense bool   `json:"dense,omitempty"`
	Rank  string `json:"rank,omitempty"` // name of a column with the row's number, from 1; empty: none
	// Within starts a new selection when a row is more than this much later than the key's first
	// row or, with Latest, its last row. 0: never.
	Within time.Duration `json:"within,omitempty"`
}

// AggregateSpec describes a grouped aggregation without windows.
type AggregateSpec struct {
	Aggs []Agg `json:"aggs"`
	// Global states that the key is the int64 constant 0, and that its result exists even without rows.
	Global bool `json:"global,omitempty"`
}

// ChangesSpec describes the conversion of a changelog to change events.
type ChangesSpec struct {
	Op string `json:"op"` // name of the column with the kind of change: insert, update or delete
	// Key identifies a result row. With a key, a checkpoint has at most one event per key. Without
	// one, every insert and retraction is an event.
	Key []string `json:"key,omitempty"`
}

// ViewSpec describes a materialized view. Its input is a KeyBy, whose key the planner chooses if it
// is nil.
type ViewSpec struct {
	Name string `json:"name"`
	// Columns lists the column names in order, which a stored table does not record. The planner sets
	// them.
	Columns []string `json:"columns,omitempty"`
	// Published lists the columns that readers see, if these differ from Columns. An edit can thus rename,
	// reorder and drop columns without touching the stored rows.
	Published []PublishedColumn `json:"published,omitempty"`
	// History is how long the view's changes are kept; 0: they are not logged.
	History time.Duration `json:"history,omitempty"`
	// SharesGroups is set if the view stores no rows, and readers compute them from the
	// accumulators of the aggregation before it. Binding clears it unless that is possible.
	SharesGroups bool `json:"shares_groups,omitzero"`
	// Statement identifies the query and its visible columns before optimization. Results with the same one have
	// the same rows, even if their nodes differ. It may be empty.
	Statement string `json:"statement,omitempty"`
}

// PublishedColumn is a stored column of a view under the name that readers know.
type PublishedColumn struct {
	Name   string `json:"name"`
	Stored string `json:"stored"`
}

// Visible returns the columns that readers see.
func (v *ViewSpec) Visible() []PublishedColumn {
	if v.Published != nil {
		return v.Published
	}
	columns := make([]PublishedColumn, len(v.Columns))
	for i, name := range v.Columns {
		columns[i] = PublishedColumn{name, name}
	}
	return columns
}

// IndexSpec describes a secondary index of a materialized view. Its rows come from a backfill of the
// view, through a projection that adds Key and a KeyBy on that column.
type IndexSpec struct {
	Name string  `json:"name"`
	By   []Order `json:"by"` // stored columns of the view
	// Key is the one stream key of all rows, so that they form a single order. It differs between
	// indexes, which spreads them over the partitions.
	Key int64 `json:"key"`
}

// The optimizations of SQL. They shape the state, and so apply only when a statement is first planned.
const (
	JoinOrderRule  = "join-order"  // chooses the order of joins
	ArrayJoinRule  = "array-join"  // hashes a join on the elements of an array
	OrJoinRule     = "or-join"     // hashes a join on each branch of an OR
	RangeJoinRule  = "range-join"  // sorts the inputs of a join on <, > or BETWEEN
	WindowJoinRule = "window-join" // turns a filtered aggregate over whole partitions into a join with GROUP BY

	EagerAggregationRule = "eager-aggregation" // aggregates an input of a join before the join
	DynamicFilterRule    = "dynamic-filter"    // sorts the rows that are compared with a scalar subquery
	SharedIndexRule      = "shared-index"      // joins read the job's tables, and store other indexes once
	DeltaJoinRule        = "delta-join"        // joins are lookups in indexes, and store no intermediate results

	SharedAggregationRule = "shared-aggregation" // a view of a GROUP BY stores no rows
)

// SQLRules returns the names of the optimizations of SQL.
func SQLRules() []string {
	return []string{JoinOrderRule, ArrayJoinRule, OrJoinRule, RangeJoinRule, WindowJoinRule, EagerAggregationRule,
		DynamicFilterRule, SharedIndexRule, DeltaJoinRule, SharedAggregationRule}
}

// LookupSpec describes a join with a table that is not a stream.
type LookupSpec struct {
	How      JoinKind  `json:"how"`   // inner or left
	Names    [2]string `json:"names"` // as in JoinSpec
	On       []On      `json:"on"`
	Where    *Expr     `json:"where,omitempty"`
	Select   []Expr    `json:"select,omitempty"`
	Identity string    `json:"identity,omitempty"` // of the table
	TimeZone string    `json:"time_zone,omitzero"` // as in SourceSpec
	// Columns and Version describe the table when the job started. They are not part of the
	// fingerprint, because the table may change.
	Columns []Column `json:"columns,omitempty"`
	Version string   `json:"version,omitempty"` // empty: the content may change at any time
}

// On equates a column of the stream with a column of the table.
type On struct {
	Column string `json:"column"`
	Table  string `json:"table"`
}

// CaptureSpec describes how a job reads a captured table. The planner sets it.
type CaptureSpec struct {
	Key         []string `json:"key,omitempty"`          // columns that identify a row; nil: the table has no key
	Normalized  bool     `json:"normalized,omitempty"`   // the upserts go to a normalize operator, not to sinks
	ChangesOnly bool     `json:"changes_only,omitempty"` // the source takes no snapshot
	Events      bool     `json:"events,omitempty"`       // the source reads change events
}

// StoredTable describes a captured table whose rows a job has in its state.
type StoredTable struct {
	Columns *arrow.Schema // those that are stored
	// Source has the columns that its source had at the last edit. It is nil unless the job can add columns to
	// the stored rows.
	Source *arrow.Schema
}

// NormalizeSpec describes the operator that stores the current rows of a captured table.
type NormalizeSpec struct {
	Source     string `json:"source"`
	Duplicates bool   `json:"duplicates,omitempty"` // the table has no key, so equal rows are counted
	Versioned  bool   `json:"versioned,omitempty"`  // the input has changecodec.VersionColumn
	ChecksKey  bool   `json:"checks_key,omitempty"` // an insert of a stored key is an error, not an update

	// As is set in a node of KindHistory, which has no Duplicates and no Stored.
	As HistoryKind `json:"as,omitzero"`

	// Stored is the layout of the stored rows; nil: the output columns. It must have a field for each output
	// column. An edit only appends fields, and sets or clears their Column. Older rows are null in a new field.
	Stored []StoredField `json:"stored,omitzero"`
}

// StoredField is a field of the rows that a normalize operator stores.
type StoredField struct {
	Name   string `json:"name"`             // unique among the fields
	Type   string `json:"type"`             // as in Column
	Column string `json:"column,omitempty"` // the input column that it holds; empty: nothing reads the field
}

// DuringSpec describes an operator that keeps expressions of the wall clock up to date. It stamps each
// row with a time at which these have the same values as now. Once that no longer holds, it retracts the
// row, and inserts it with a later stamp.
type DuringSpec struct {
	// Stamp is a timestamptz column of the input, which the operator overwrites. In the expressions below, it
	// stands for the clock.
	Stamp string `json:"stamp"`
	// Watches are the values on which a row depends. Each may assume that the earlier ones stay the same.
	Watches []Watch `json:"watches,omitempty"`
	// Where, if set, is the only use of the stamp. A row is left out while it is false or null. A row for
	// which it fails is passed on, so that a filter downstream can report that.
	Where *Expr `json:"where,omitempty"`
}

// Watch is a step function of the clock for each row. Its next step is found by binary search, so it must
// be monotonic: it never returns to an earlier value.
//
// Calendar arithmetic is only piecewise monotonic. For example, a month before both March 30 and March 31
// is the last day of February. Offsets and Slack describe such exceptions.
type Watch struct {
	Value Expr `json:"value"`
	// Value is monotonic while all Offsets stay the same. None may return to a value within 12 hours.
	Offsets []Expr `json:"offsets,omitempty"`
	// Value is also monotonic over any times that are at least Slack apart.
	Slack time.Duration `json:"slack,omitempty"`
}

// Columns returns the columns that the operator reads, with repetitions.
func (s *DuringSpec) Columns() []string {
	columns := []string{s.Stamp}
	for _, w := range s.Watches {
		columns = w.Value.columns(columns)
		for _, offset := range w.Offsets {
			columns = offset.columns(columns)
		}
	}
	if s.Where != nil {
		columns = s.Where.columns(columns)
	}
	return columns
}

// CallSpec describes the calls of an external function. The node's Impl is the function.
type CallSpec struct {
	Function string `json:"function"` // its name and a digest of its definition
	// Column holds the encoded arguments in the input, and the answer in the output. A null stays
	// null without a call.
	Column    string `json:"column"`
	Type      string `json:"type"`                // of the answer, as in Expr.Type
	Immutable bool   `json:"immutable,omitempty"` // a retraction may call the function again
}
