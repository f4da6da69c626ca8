package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Demand describes the rows that a plan needs from a scan. It names columns of the table's Schema. The plan
// still filters and sorts, so a table may return more rows, and in any order.
type Demand struct {
	Conditions []plan.Expr
	// If Limit is positive, the plan needs only that many of the rows that satisfy the conditions: the first
	// in Order. With Ties, it also needs all rows that tie with the last of them.
	Order []plan.Order
	Limit int
	Ties  bool

	UsesIndexes bool // plan.IndexScanRule applies
}

// narrower passes demands to tables.
type narrower struct {
	usesIndexes bool
	parents     map[*Node]int // of the optimizer
}

// narrow returns a scan that meets a demand on its outputs.
func (w narrower) narrow(scan *Node, d Demand) *Node {
	if scan.Table.Narrow == nil {
		return scan
	}
	d = d.below(scan)
	d.Conditions = Substitute(d.Conditions, definitionsOf(scan))
	d.UsesIndexes = w.usesIndexes
	return &Node{Op: ScanOp, Exprs: scan.Exprs, Table: scan.Table.Narrow(d)}
}

// below returns the demand with its order in terms of the input of a projection or a scan. The order ends
// before a computed column, so all rows that tie up to there are needed.
func (d Demand) below(n *Node) Demand {
	definitions := definitionsOf(n)
	d.Order = slices.Clone(d.Order)
	for i, o := range d.Order {
		e := definitions[o.Column]
		if e.Op != plan.OpCol {
			d.Order, d.Ties = d.Order[:i], true
			break
		}
		d.Order[i].Column = e.Column
	}
	return d
}

// pushLimit narrows a scan to its first rows, for ORDER BY with LIMIT, or for a single min or max.
// Conditions must have been pushed.
func (w narrower) pushLimit(n *Node) *Node {
	var d Demand
	switch {
	case len(n.Keys) > 0, n.Dense: // the limit does not bound the number of rows
		return n
	case n.Op == TopOp:
		d = Demand{Order: n.Order, Limit: n.Limit, Ties: n.Ties}
	case n.Op == AggregateOp && len(n.Aggs) == 1 && isExtreme(n.Aggs[0]):
		a := n.Aggs[0]
		d = Demand{Order: []plan.Order{{Column: a.Column, Descending: a.Func == plan.MaxAgg}}, Limit: 1}
	default:
		return n
	}
	n.Inputs[0] = w.limitScan(n.Inputs[0], d)
	return n
}

func isExtreme(a plan.Agg) bool {
	return (a.Func == plan.MinAgg || a.Func == plan.MaxAgg) && a.Filter == nil
}

// limitScan passes a demand without conditions down to a scan, through projections and the scan's filter. It
// returns n itself if there is no such scan, or if other operators need these rows too.
func (w narrower) limitScan(n *Node, d Demand) *Node {
	if w.parents[n] > 1 || len(d.Order) == 0 {
		return n
	}
	var in *Node
	switch {
	case n.Op == ScanOp:
		return w.narrow(n, d)
	case n.Op == ProjectOp:
		in = w.limitScan(n.Inputs[0], d.below(n))
	case n.Op == FilterOp && n.Inputs[0].Op == ScanOp:
		d.Conditions = n.Exprs
		in = w.limitScan(n.Inputs[0], d)
	case n.Op == JoinOp && n.Kind == plan.LeftJoin:
		return w.limitLeftInput(n, d)
	default:
		return n
	}
	if in == n.Inputs[0] {
		return n
	}
	return n.with(in)
}

// limitLeftInput narrows the left input of a left join to its first rows, each of which yields at least
// one result. It keeps their ties, among which the columns of the right input may decide.
func (w narrower) limitLeftInput(join *Node, d Demand) *Node {
	left := join.Inputs[0]
	if i := slices.IndexFunc(d.Order, func(o plan.Order) bool { return !left.Has(o.Column) }); i >= 0 {
		d.Order = d.Order[:i]
	}
	d.Ties = true
	narrowed := w.limitScan(left, d)
	if narrowed == left {
		return join
	}
	return join.with(narrowed, join.Inputs[1])
}

// ScanConditions returns the conditions by which a plan filters a scan, in terms of the table's Schema. It
// reports false if the plan does anything else but project these rows.
func ScanConditions(n *Node) (conditions []plan.Expr, ok bool) {
	for n.Op == ProjectOp {
		n = n.Inputs[0]
	}
	for n.Op == FilterOp {
		conditions, n = slices.Concat(n.Exprs, conditions), n.Inputs[0]
	}
	if n.Op != ScanOp {
		return nil, false
	}
	return Substitute(conditions, definitionsOf(n)), true
}
