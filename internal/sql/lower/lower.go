package lower

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// Query is an optimized statement.
type Query struct {
	Columns *algebra.Columns // gets the columns that the operators need in addition
	Root    *algebra.Node
	Prefix  string // of the names of its operators
	// Inputs has the rows of the tables that the plan has already, by their ID. The other tables need a Source.
	Inputs map[string]*plan.Node
}

// Result describes the operators of a Query.
type Result struct {
	Rows Stream // has the columns of Query.Root, and perhaps more
	// Connectors has the table of each source and lookup that has been added.
	Connectors map[*plan.Node]*algebra.Table
	Late       []LateRows
}

// LateRows is a window operator whose late rows a table gets.
type LateRows struct {
	algebra.LateOutput
	Window *plan.Node
}

// lowering is one call of Lower.
type lowering struct {
	Target
	Query
	result  Result
	counts  map[string]int // operators by kind
	streams map[*algebra.Node]Stream
	parents map[*algebra.Node][]*algebra.Node
}

// Lower adds the operators of a query. Result.Rows has the first error.
func (t Target) Lower(q Query) Result {
	l := &lowering{
		Target:  t,
		Query:   q,
		result:  Result{Connectors: map[*plan.Node]*algebra.Table{}},
		counts:  map[string]int{},
		streams: map[*algebra.Node]Stream{},
		parents: algebra.ParentsOf(q.Root),
	}
	if err := algebra.CheckClock(q.Root); err != nil {
		return Result{Rows: t.Of(nil).failing(err)}
	}
	for _, n := range algebra.Postorder(q.Root) {
		q.Columns.Spend(len(n.Columns()))
		if !n.Lookup { // otherwise its parent asks the connector
			l.streams[n] = l.node(n)
		}
	}
	l.result.Rows = l.streams[q.Root]
	return l.result
}

// name returns the name of the next operator of a kind.
func (l *lowering) name(kind string) string {
	l.counts[kind]++
	return fmt.Sprintf("%s.%s-%d", l.Prefix, kind, l.counts[kind])
}

func (l *lowering) node(n *algebra.Node) Stream {
	if n.Op == algebra.ScanOp {
		return l.scan(n)
	}
	in := l.streams[n.Inputs[0]]
	switch n.Op {
	case algebra.ProjectOp:
		return l.project(in, n.Exprs)
	case algebra.FilterOp:
		if l.scanFilter(n.Inputs[0]) == n { // the scan has applied it
			return in
		}
		return filter(in, n.Exprs)
	case algebra.JoinOp:
		return l.join(n)
	case algebra.DeltaJoinOp:
		return l.deltaJoin(n)
	case algebra.AsOfOp:
		if n.Change != "" {
			return l.versions(n)
		}
		return l.asOf(n)
	case algebra.LookupOp:
		if in.traits().Changelog {
			return l.lookupFromChanges(n)
		}
		return l.lookup(n)
	case algebra.ArrivalOp:
		return l.stamp(in, n)
	case algebra.AggregateOp:
		return l.aggregate(in, n)
	case algebra.RetimeOp:
		return in.Then(*n.Retime)
	case algebra.DuringOp:
		return l.keyBy(in, n.Keys).Then(named(l.name("clock"), *n.During))
	case algebra.UnionOp:
		return l.union(n)
	case algebra.TopOp:
		return l.top(in, n)
	case algebra.WindowOp:
		return l.over(in, n)
	case algebra.MatchOp:
		return l.match(in, n)
	}
	return l.unnest(in, n)
}

// scan filters before it renames the columns, so that the planner can push the filter into the source.
func (l *lowering) scan(n *algebra.Node) Stream {
	t, name := n.Table, l.name("scan")
	rows := l.Of(l.Inputs[t.ID])
	if rows.node == nil {
		steps := t.Source(name)
		rows = l.Add(steps[0])
		l.result.Connectors[rows.node] = t
		rows = rows.Then(steps[1:]...)
	}
	var conditions []plan.Expr
	if parent := l.scanFilter(n); parent != nil {
		conditions = parent.Exprs
	}
	guards, others := l.Columns.SplitScanFilter(n, conditions)
	rows = filter(rows, guards)
	if t.Complete != nil {
		rows = rows.Then(t.Complete(algebra.ColumnsOf(n.Exprs...))...)
	}
	return l.project(filter(rows, others), n.StoredExprs())
}

// scanFilter returns the filter that is the only parent of a scan, or nil.
func (l *lowering) scanFilter(n *algebra.Node) *algebra.Node {
	if parents := l.parents[n]; n.Op == algebra.ScanOp && len(parents) == 1 && parents[0].Op == algebra.FilterOp {
		return parents[0]
	}
	return nil
}

// filter applies some conjuncts, if there are any.
func filter(in Stream, conditions []plan.Expr) Stream {
	if len(conditions) == 0 {
		return in
	}
	return in.Then(plan.FilterSpec{Condition: algebra.And(conditions)})
}

// project selects columns. It marks the casts between timestamp types, so that the planner still knows the event time.
func (l *lowering) project(in Stream, columns []plan.Expr) Stream {
	columns = slices.Clone(columns)
	for i, e := range columns {
		columns[i].KeepsTime = e.Op == plan.OpCast && e.Args[0].Op == plan.OpCol && strings.HasPrefix(e.Type, "timestamp")
	}
	return in.Select(l.atLeastOne(columns)...)
}

// atLeastOne returns some columns, or a constant if there are none, because a batch needs a column.
func (l *lowering) atLeastOne(columns []plan.Expr) []plan.Expr {
	if len(columns) == 0 {
		return []plan.Expr{l.constant()}
	}
	return columns
}

func (l *lowering) constant() plan.Expr { return l.Columns.Define("zero", plan.Lit(0)) }

// keyBy partitions a stream. Without keys, all rows go to one lane.
func (l *lowering) keyBy(in Stream, keys []string) Stream {
	if len(keys) > 0 {
		return in.keyBy(keys...)
	}
	key := l.constant()
	return in.extend(key).keyBy(key.Name)
}

// union needs its inputs in one stage. Unless all inputs are still in the stage of the sources, it
// shuffles them.
func (l *lowering) union(n *algebra.Node) Stream {
	columns := l.atLeastOne(algebra.Refs(n.Columns()))
	var inputs []Stream
	shuffles := false
	for _, in := range n.Inputs {
		rows := l.streams[in].Select(columns...)
		shuffles = shuffles || (rows.err == nil && l.Builder.IsShuffled(rows.node))
		inputs = append(inputs, rows)
	}
	for i := 0; shuffles && i < len(inputs); i++ {
		inputs[i] = inputs[i].keyBy(columns[0].Name)
	}
	return l.Add(plan.UnionSpec{}, inputs...)
}

func (l *lowering) unnest(in Stream, n *algebra.Node) Stream {
	// The operator removes a list that is a plain column, so it gets a copy.
	lists := slices.Clone(n.Exprs)
	for i, e := range lists {
		if e.Op == plan.OpCol {
			list := l.Columns.Define("list", e)
			in, lists[i] = in.extend(list), plan.Col(list.Name).As(e.Name)
		}
	}
	return in.Then(plan.UnnestSpec{Lists: lists, Position: n.Position, KeepEmpty: n.KeepEmpty})
}
