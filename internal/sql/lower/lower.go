package lower

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// Query is an optimized statement.
type Query struct {
	Columns *algebra.Columns // gets the columns that the operators need in addition
	Root    *algebra.Node
	Prefix  string         // of the names of its operators
	Timing  algebra.Timing // of the result
	// Inputs has the rows of the tables that the plan has already, by their ID. The other tables need a Source.
	Inputs map[string]*plan.Node
	TTL    time.Duration // bounds the state that has no other bound; 0: none
	// MaySpread is set if the plan can run on several lanes; see plan.Function.Spreads.
	MaySpread bool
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
	streams map[request]Stream
	scans   map[*algebra.Node]Stream
	timed   map[*algebra.Node]bool   // see readsTime
	given   map[*algebra.Node]Stream // see asNode
	parents map[*algebra.Node][]*algebra.Node
}

// Lower adds the operators of a query. Result.Rows has the first error.
func (t Target) Lower(q Query) Result {
	t.ttl = q.TTL
	t.maySpread = q.MaySpread
	l := &lowering{
		Target:  t,
		Query:   q,
		result:  Result{Connectors: map[*plan.Node]*algebra.Table{}},
		counts:  map[string]int{},
		streams: map[request]Stream{},
		scans:   map[*algebra.Node]Stream{},
		timed:   map[*algebra.Node]bool{},
		given:   map[*algebra.Node]Stream{},
		parents: algebra.ParentsOf(q.Root),
	}
	if err := algebra.CheckClock(q.Root); err != nil {
		return Result{Rows: t.Of(nil).failing(err)}
	}
	l.result.Rows = l.rows(q.Root, demand{Timing: q.Timing})
	if l.result.Rows.err == nil && l.result.Late != nil { // an attempt that was given up may have left a window behind
		l.result.Late = slices.DeleteFunc(l.result.Late, func(late LateRows) bool {
			return !t.Builder.Reaches(late.Window, l.result.Rows.node)
		})
	}
	return l.result
}

// demand holds a parent's requirements for a node.
type demand struct {
	algebra.Timing
	// lateness is the time by which the watermark must trail the tables' watermark, for the windows downstream.
	lateness time.Duration
}

// request is a node with one demand. A node with several parents is lowered once for each of their demands.
type request struct {
	*algebra.Node
	demand
}

// rows returns the operators of a node.
func (l *lowering) rows(n *algebra.Node, d demand) Stream {
	if s, ok := l.given[n]; ok {
		return s
	}
	if !l.readsTime(n) { // all demands get the same operators
		d = demand{Timing: l.Timing}
	}
	s, ok := l.streams[request{n, d}]
	if !ok {
		l.Columns.Spend(len(n.Columns()))
		if s = l.node(n, d); s.cause == "" && s.rowType().Changelog {
			s.cause = l.causeOfChanges(n, d)
		}
		l.streams[request{n, d}] = s
	}
	return s
}

// readsTime reports whether n reads an event time or the processing time.
func (l *lowering) readsTime(n *algebra.Node) bool {
	reads, ok := l.timed[n]
	if ok {
		return reads
	}
	if s, isGiven := l.given[n]; isGiven {
		reads = s.rowType().Timed || s.rowType().ProcTime != nil
	} else if n.Op == algebra.ScanOp && l.Inputs[n.Table.ID] != nil {
		t := l.Builder.TypeOf(l.Inputs[n.Table.ID])
		reads = t.Timed || t.ProcTime != nil
	} else {
		hasWatermark := n.Op == algebra.ScanOp && n.Table.EventTime != ""
		reads = hasWatermark || n.Op == algebra.ArrivalOp || slices.ContainsFunc(n.Inputs, l.readsTime)
	}
	l.timed[n] = reads
	return reads
}

// input returns the operators of an input of n.
func (l *lowering) input(n *algebra.Node, i int, d demand) Stream {
	asked := demand{Timing: d.OfInput(n, i), lateness: d.lateness}
	if n.Op == algebra.TimeWindowOp {
		asked.lateness = n.Window.Lateness
	} else if !asked.UsesTime {
		asked.lateness = 0
	}
	in := l.rows(n.Inputs[i], asked)
	// If the rows have no event time anyway, nothing is gained by waiting for them, or by dropping late ones.
	if asked.UsesTime && !d.UsesTime && len(in.rowType().EventTime.Columns) == 0 {
		return l.rows(n.Inputs[i], demand{})
	}
	return in
}

// asNode returns a node that stands for rows which have been lowered, and have the columns of n.
func (l *lowering) asNode(rows Stream, n *algebra.Node) *algebra.Node {
	leaf := n.Project(algebra.Refs(n.Columns())...)
	l.given[leaf] = rows
	return leaf
}

// name returns the name of the next operator of a kind.
func (l *lowering) name(kind string) string {
	l.counts[kind]++
	return fmt.Sprintf("%s.%s-%d", l.Prefix, kind, l.counts[kind])
}

func (l *lowering) node(n *algebra.Node, d demand) Stream {
	switch n.Op {
	case algebra.ScanOp:
		return l.delayed(l.sharedScan(n), d)
	case algebra.JoinOp:
		return l.join(n, d)
	case algebra.DeltaJoinOp:
		return l.deltaJoin(n, d)
	case algebra.AsOfOp:
		if n.Change != "" {
			return l.versions(n, d)
		}
		return l.asOf(n, d)
	case algebra.LookupOp:
		if l.input(n, 0, d).rowType().Changelog {
			return l.lookupFromChanges(n, d)
		}
		return l.lookup(n, d)
	case algebra.AggregateOp:
		return l.aggregate(n, d)
	case algebra.UnionOp:
		return l.union(n, d)
	case algebra.ArrivalOp:
		if n.Inputs[0].Op == algebra.ScanOp { // the rows arrive before the shuffle that delays their watermark
			return l.delayed(l.stamp(l.input(n, 0, demand{Timing: d.Timing}), n), d)
		}
		return l.stamp(l.input(n, 0, d), n)
	case algebra.TopOp:
		if first, ok := l.firstArrivalsWithLateness(n, d); ok {
			return first
		}
	}
	in := l.input(n, 0, d)
	switch n.Op {
	case algebra.ProjectOp:
		return l.project(in, n.Exprs)
	case algebra.FilterOp:
		if l.scanFilter(n.Inputs[0]) == n { // the scan has applied it
			return in
		}
		return filter(in, n.Exprs)
	case algebra.TimeWindowOp:
		return l.expandWindows(in, n)
	case algebra.DuringOp:
		return l.keyBy(in, n.Keys).Then(named(l.name("clock"), *n.During))
	case algebra.TopOp:
		return l.top(in, n, d)
	case algebra.WindowOp:
		return l.over(in, n, d)
	case algebra.SortOp:
		return l.sort(in, n)
	case algebra.MatchOp:
		return l.match(in, n)
	case algebra.ProcessOp:
		return l.process(in, n, d)
	}
	return l.unnest(in, n)
}

// sharedScan returns the operators of a scan, which are the same for all demands.
func (l *lowering) sharedScan(n *algebra.Node) Stream {
	rows, ok := l.scans[n]
	if !ok {
		rows = l.scan(n)
		t := rows.rowType().EventTime
		rows.usesTime = t.IsWindowed || t.Settles // it is a view of windows
		l.scans[n] = rows
	}
	return rows
}

// delayed returns the rows of a table with a watermark that allows for the lateness of windows. Delaying it this early
// keeps the operators before these windows from dropping rows that the windows would accept.
func (l *lowering) delayed(rows Stream, d demand) Stream {
	if d.lateness == 0 || len(rows.rowType().EventTime.Columns) == 0 {
		return rows
	}
	return l.shuffled(rows).Then(plan.RetimeSpec{Delay: d.lateness})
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
	out := in.extend(key).keyBy(key.Name)
	if in.shuffles == 0 { // one lane gets the rows of each split in order, as if it had read them itself
		out.shuffles = 0
	}
	return out
}

// union needs its inputs in one stage. Unless all inputs are still in the stage of the sources, it
// shuffles them.
func (l *lowering) union(n *algebra.Node, d demand) Stream {
	columns := l.atLeastOne(algebra.Refs(n.Columns()))
	var inputs []Stream
	shuffles := false
	for i := range n.Inputs {
		rows := l.input(n, i, d).Select(columns...)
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
