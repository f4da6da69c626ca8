package algebra

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Op is a relational operator. It determines which fields of a Node are set.
type Op uint8

// The operators.
const (
	ScanOp      Op = iota // Table, and Exprs that rename its columns
	ProjectOp             // Exprs are all output columns
	FilterOp              // Exprs are conjuncts
	JoinOp                // Kind, and Exprs as conjuncts. A right join is a left join with swapped inputs
	AggregateOp           // Keys and Aggs; without keys, there is always one row
	UnionOp               // UNION ALL
	TopOp                 // the first Limit rows of each of the Keys in Order, and perhaps Ties
	WindowOp              // appends Aggs over Frame, partitioned by Keys and in Order
	UnnestOp              // appends the elements of Exprs in step, and perhaps Position

	// These operators use time.
	TimeWindowOp // appends the bounds of Window; sessions are partitioned by Keys
	AsOfOp       // see AsOf
	LookupOp     // see Lookup
	DuringOp     // stamps each row as During says, partitioned by Keys; see clock.go

	// DeltaJoinOp is like a scan of the result of Delta. Its inputs have the rows of the arrangements, in the order
	// of plan.DeltaJoin.Arrangements: a scan with an Index for those of the job.
	DeltaJoinOp

	MatchOp   // the Keys and the measures of each match of Match, partitioned by Keys
	SortOp    // the rows of its input, which a sink must get in Order
	ArrivalOp // appends the processing time as Position; see arrival.go
	ProcessOp // the Keys and the results of Process, partitioned by Keys
)

// Node is an operator with its inputs. The JSON form of its fields is part of an Identity, which jobs store.
type Node struct {
	Op     Op
	Inputs []*Node      `json:"-"`
	Exprs  []plan.Expr  `json:",omitzero"`
	Keys   []string     `json:",omitzero"`
	Aggs   []plan.Agg   `json:",omitzero"`
	Order  []plan.Order `json:",omitzero"`

	Table     *Table        `json:"-"`
	Kind      plan.JoinKind `json:",omitzero"`
	Limit     int           `json:",omitzero"`
	Ties      bool          `json:",omitzero"`
	Dense     bool          `json:",omitzero"` // with Ties: tied rows count as one
	Frame     plan.Frame    `json:",omitzero"`
	Position  string        `json:",omitzero"` // a column that numbers the elements, or the top rows, from 1; empty: none
	KeepEmpty bool          `json:",omitzero"` // a row without elements is padded with nulls
	Preferred string        `json:",omitzero"` // a bool that the Aggs read: the rows for which it is true decide how keys are written

	Window   *TimeWindow `json:",omitzero"`
	Greatest bool        `json:",omitzero"` // the top row has the greatest values in the columns in use, as in the as-of operator
	Lookup   bool        `json:",omitzero"` // the scan is the right input of a LookupOp

	// Change is set if the right input of an AsOfOp is the history of a table; see VersionJoin.
	Change string `json:",omitzero"`

	During *plan.DuringSpec `json:",omitzero"`

	Moving string            `json:",omitzero"` // of a join: the name of the input for plan.JoinSpec.DynamicFilter
	Sorted bool              `json:",omitzero"` // of a join: as in plan.JoinSpec
	Delta  *plan.DeltaJoin   `json:",omitzero"` // the join whose result a scan reads, or see DeltaJoinOp
	Index  *plan.Arrangement `json:",omitzero"` // of a scan that stands for an arrangement of the job
	// sharesFacts is set on a join whose facts are in an index of other joins, so that aggregating them first would
	// not save any state.
	sharesFacts bool

	Match   *plan.MatchSpec `json:",omitzero"`
	Process *Process        `json:",omitzero"`

	// These caches make derived properties linear in the size of a plan with shared nodes.
	columns []string
	free    map[string]bool
	single  *bool // AtMostOneRow
}

// Table is a relation that a query can scan.
type Table struct {
	Name   string
	Schema *arrow.Schema
	Key    []string // the primary key; nil: none
	OID    uint32   // in the catalog of a session; may be 0
	// Numbers has the number of each column in that catalog. It is nil if they count from 1 without gaps.
	Numbers []int `json:",omitzero"`
	// ID identifies the rows of a table of a job, and ColumnID the values of one of its columns. If ColumnID
	// is nil, the name does.
	ID       string
	ColumnID func(name string) string
	Constant *Records // its rows, if they are part of the statement
	// StoredNames has the name that Source gives each column, if that is not its name in Schema.
	StoredNames map[string]string
	// TypeModifiers describes columns to clients; see connectors.WithTypeModifiers. It may be nil.
	TypeModifiers map[string]int32
	// Collation is the default of the database that has the table. It is empty if that is Sabot's.
	Collation string
	// JSONCollations has the collation of the text that ->> extracts from a column, if that is not
	// the default. It may be nil.
	JSONCollations map[string]string
	// Rows estimates the number of rows. It is 0 if that is unknown; see also Options.Rows.
	Rows float64
	// WholeRows is the Rows of the table from which Narrow has made this one. It may be 0.
	WholeRows float64 `json:",omitzero"`
	// Shareable is set if ID also identifies the rows of the table in other statements; see Arrangement.
	Shareable bool
	// RejectsRecords is set if a statement loses each record that has a bad value in any column or
	// field that it reads. Only statements with the same columns can share an arrangement.
	RejectsRecords bool
	// IsStoredByKey is set if the job stores the current rows of the table by Key, so that joins can read them there.
	IsStoredByKey bool

	// The next fields describe the source of a job. A query that runs once ignores time.
	Changing  bool   // rows may be retracted
	EventTime string // the column of the watermark; empty: none
	// TimeColumns are the columns of a view that bound its event time, as window_end does.
	TimeColumns []string
	Fixed       bool   // the job reads it once, and it then ends
	ProcTime    string // a column of Schema that is declared AS PROCTIME(), which Source lacks
	// Lookup is the connector for lookups. It is nil if the table has none.
	Lookup     connectors.Table
	LookupZone string // as in plan.LookupSpec.TimeZone

	// Narrow returns a table that has the rows of a demand, and may lack the others. It may be nil.
	Narrow func(Demand) *Table

	// Source returns the operators that produce the rows: a source with the given name, and then any conversions.
	// It is called for each scan. It is nil if a job provides the rows itself; see lower.Query.
	Source func(name string) []plan.Spec
	// Complete returns the steps that compute and check those of the given columns that Source leaves to each
	// scan, so that a value on which this fails affects only the statements that use it. It may be nil.
	Complete func(columns []string) []plan.Spec
	// Plain reports whether Complete neither computes a column nor reads it to compute another. It then returns
	// the checks that Complete would apply. It is nil if Complete is.
	Plain func(column string) (checks []plan.Expr, ok bool)
}

// Columns returns the names of the output columns. The caller must not modify them.
func (n *Node) Columns() []string {
	if n.columns != nil {
		return n.columns
	}
	var all []string
	switch {
	case n.Op == AggregateOp, n.Op == MatchOp, n.Op == ProcessOp:
		all = n.Keys
	case n.Op == JoinOp && !n.testsExistence(), n.Op == AsOfOp, n.Op == LookupOp:
		all = slices.Concat(n.Inputs[0].Columns(), n.Inputs[1].Columns())
	case n.Op != ScanOp && n.Op != ProjectOp && n.Op != DeltaJoinOp:
		all = n.Inputs[0].Columns()
	}
	n.columns = slices.Clip(slices.Concat(all, n.defines()))
	return n.columns
}

// defines returns the columns that n computes, or lists in a projection.
func (n *Node) defines() (names []string) {
	if n.Op == ScanOp || n.Op == ProjectOp || n.Op == UnnestOp || n.Op == DeltaJoinOp {
		for _, e := range n.Exprs {
			names = append(names, e.Name)
		}
	}
	for _, a := range n.Aggs {
		names = append(names, a.Name)
	}
	if n.Match != nil {
		for _, m := range n.Match.Measures {
			names = append(names, m.Name)
		}
	}
	if n.Process != nil {
		for _, e := range n.Process.Results {
			names = append(names, e.Name)
		}
	}
	if n.Position != "" {
		names = append(names, n.Position)
	}
	if n.Window != nil {
		names = append(names, n.Window.Start, n.Window.End)
	}
	return names
}

// reads returns the columns that n itself refers to.
func (n *Node) reads() (names []string) {
	if n.Op == ScanOp || n.Op == DeltaJoinOp {
		return nil
	}
	names = append(ColumnsOf(n.Exprs...), n.Keys...)
	for _, a := range n.Aggs {
		names = append(names, a.Columns()...)
	}
	if n.During != nil {
		names = append(names, n.During.Columns()...)
	}
	if n.Match != nil {
		names = append(names, n.Match.Reads()...)
	}
	if n.Process != nil {
		names = append(names, ColumnsOf(n.Process.Inputs...)...)
	}
	if n.Change != "" {
		names = append(names, n.Change)
	}
	if n.Window != nil {
		names = append(append(names, n.Window.Time), ColumnsOf(n.Window.Late.Columns...)...)
	}
	for _, o := range n.Order {
		names = append(names, o.Column)
	}
	return names
}

// Free returns the columns of enclosing queries that n or its inputs read. The caller must not modify
// the set.
func (n *Node) Free() map[string]bool {
	if n.free != nil {
		return n.free
	}
	n.free = setOf(n.reads())
	for _, in := range n.Inputs {
		for _, c := range in.Columns() {
			delete(n.free, c)
		}
	}
	for _, in := range n.Inputs {
		for c := range in.Free() {
			n.free[c] = true
		}
	}
	return n.free
}

func (n *Node) testsExistence() bool { return n.Kind == plan.SemiJoin || n.Kind == plan.AntiJoin }

// Has reports whether n has all the given output columns.
func (n *Node) Has(columns ...string) bool {
	return !slices.ContainsFunc(columns, func(c string) bool { return !slices.Contains(n.Columns(), c) })
}

// PassesThrough reports whether a projection leaves the columns as they are.
func (n *Node) PassesThrough(columns []string) bool {
	return !slices.ContainsFunc(n.Exprs, func(e plan.Expr) bool {
		return e.Column != e.Name && slices.Contains(columns, e.Name)
	})
}

// with returns a copy of n with other inputs. The caller may still change its fields.
func (n *Node) with(inputs ...*Node) *Node {
	clone := *n
	clone.Inputs, clone.columns, clone.free, clone.single = inputs, nil, nil, nil
	return &clone
}

// Over returns a copy of n with another input.
func (n *Node) Over(input *Node) *Node { return n.with(input) }

// Project returns the given named expressions over the rows of n.
func (n *Node) Project(columns ...plan.Expr) *Node {
	return &Node{Op: ProjectOp, Inputs: []*Node{n}, Exprs: columns}
}

// Extend appends named expressions to the rows of n.
func (n *Node) Extend(columns ...plan.Expr) *Node {
	if len(columns) == 0 {
		return n
	}
	return n.Project(append(Refs(n.Columns()), columns...)...)
}

// Filter returns the rows of n that satisfy all conditions.
func (n *Node) Filter(conditions ...plan.Expr) *Node {
	if len(conditions) == 0 {
		return n
	}
	return &Node{Op: FilterOp, Inputs: []*Node{n}, Exprs: Conjuncts(conditions...)}
}

// Join joins n with an input that reads none of its columns.
func (n *Node) Join(kind plan.JoinKind, right *Node, on ...plan.Expr) *Node {
	return &Node{Op: JoinOp, Kind: kind, Inputs: []*Node{n, right}, Exprs: Conjuncts(on...)}
}

// Aggregate groups n by columns that it has. Without aggregates, it removes duplicates.
func (n *Node) Aggregate(keys []string, aggs ...plan.Agg) *Node {
	return &Node{Op: AggregateOp, Inputs: []*Node{n}, Keys: keys, Aggs: aggs}
}

// Union returns the rows of all inputs, which must have the same columns.
func Union(inputs ...*Node) *Node {
	union := &Node{Op: UnionOp}
	for _, in := range inputs {
		if in.Op == UnionOp {
			union.Inputs = append(union.Inputs, in.Inputs...)
		} else {
			union.Inputs = append(union.Inputs, in)
		}
	}
	if len(union.Inputs) == 1 {
		return union.Inputs[0]
	}
	return union
}

// AtMostOneRow reports whether n certainly has no second row, for any values of its free columns.
func (n *Node) AtMostOneRow() bool {
	if n.single == nil { // inputs may be shared, so a plain recursion could take exponential time
		n.single = new(n.atMostOneRow())
	}
	return *n.single
}

func (n *Node) atMostOneRow() bool {
	switch n.Op {
	case ScanOp:
		return n.Table == unit
	case AggregateOp:
		return len(n.Keys) == 0 || n.Inputs[0].AtMostOneRow()
	case TopOp:
		keepsOne := len(n.Keys) == 0 && n.Limit <= 1 && !n.Ties
		return keepsOne || n.Inputs[0].AtMostOneRow()
	case JoinOp:
		return n.Inputs[0].AtMostOneRow() &&
			(n.testsExistence() || (n.Kind != plan.FullJoin && n.Inputs[1].AtMostOneRow()))
	case UnionOp, UnnestOp, TimeWindowOp, LookupOp, DeltaJoinOp, ProcessOp:
		return false
	}
	return n.Inputs[0].AtMostOneRow()
}

// Postorder returns each node of a plan once, after its inputs.
func Postorder(root *Node) (all []*Node) {
	seen := map[*Node]bool{}
	var visit func(*Node)
	visit = func(n *Node) {
		if !seen[n] {
			seen[n] = true
			for _, in := range n.Inputs {
				visit(in)
			}
			all = append(all, n)
		}
	}
	visit(root)
	return all
}

// readsOnly reports whether e reads some columns of n, and no others.
func readsOnly(e plan.Expr, n *Node) bool { return len(e.Columns()) > 0 && n.Has(e.Columns()...) }

// ParentsOf returns the nodes that read each node of a plan.
func ParentsOf(root *Node) map[*Node][]*Node {
	parents := map[*Node][]*Node{}
	for _, n := range Postorder(root) {
		for _, in := range n.Inputs {
			parents[in] = append(parents[in], n)
		}
	}
	return parents
}

func callsExternal(n *Node) bool { return slices.ContainsFunc(n.Exprs, plan.Expr.CallsExternal) }

// callsForPairs reports whether an external call in e needs both inputs of a join.
func callsForPairs(e plan.Expr, left, right *Node) bool {
	if !e.CallsExternal() || left.Has(e.Columns()...) || right.Has(e.Columns()...) {
		return false
	}
	inOperand := func(arg plan.Expr) bool { return callsForPairs(arg, left, right) }
	return e.Func == plan.External || isBranch(e) || slices.ContainsFunc(e.Args, inOperand)
}

func isBranch(e plan.Expr) bool { return e.Op == plan.OpIf || e.Op == plan.OpCoalesce }

// Scans returns the scans of a plan.
func Scans(root *Node) []*Node {
	return slices.DeleteFunc(Postorder(root), func(n *Node) bool { return n.Op != ScanOp })
}
