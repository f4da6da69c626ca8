package algebra

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The clock is planned in three steps:
//
//  1. hoistClock moves each value that changes all the time, such as now() - at, up to where it is compared or
//     rounded.
//  2. stampRows puts a DuringOp below each operator that reads the clock. The operator reads its stamp instead.
//     clockAnalysis finds the watches that tell when a stamp is out of date.
//  3. keyStampedRows partitions these operators, once their columns are known.
//
// Any other use of the clock remains, and Build reports it.

func (o *optimizer) stampRows(root *Node, keep []string) *Node {
	if !root.Free()[Now] {
		return root
	}
	// A column that nothing reads must neither be refused, nor turn a stream into a changelog.
	live := map[string]bool{}
	for _, n := range Postorder(prune(root, keep)) {
		for _, name := range n.defines() {
			live[name] = true
		}
	}
	return o.transform(root, func(n *Node) *Node {
		if !slices.Contains(n.reads(), Now) {
			return n
		}
		var stamped *Node
		switch n.Op {
		case FilterOp:
			stamped = o.filterByClock(n.Inputs[0], n.Exprs)
		case JoinOp:
			stamped = o.joinByClock(n)
		case ProjectOp, AggregateOp:
			return o.computeByClock(n, live)
		case UnnestOp, WindowOp:
			stamped = o.computeByClock(n, live)
		default:
			return n
		}
		return stamped.Project(Refs(n.Columns())...) // without the stamps
	})
}

// stamp returns the rows of n with a stamp for some expressions, and these expressions with the stamp in
// place of the clock. It returns false unless they change in steps that the columns of n determine.
func (c *Columns) stamp(n *Node, exprs []plan.Expr) (_ *Node, stamped []plan.Expr, ok bool) {
	watches, ok := c.watchesOf(n, exprs...)
	if !ok {
		return n, exprs, false
	}
	column := c.Define("clock", plan.Cast(nil, types.TimestampTZ))
	atStamp := map[string]plan.Expr{Now: plan.Col(column.Name)}
	spec := &plan.DuringSpec{Stamp: column.Name}
	for _, w := range watches {
		w.Value, w.Offsets = Substitute([]plan.Expr{w.Value}, atStamp)[0], Substitute(w.Offsets, atStamp)
		spec.Watches = append(spec.Watches, w)
	}
	return &Node{Op: DuringOp, Inputs: []*Node{n.Extend(column)}, During: spec}, Substitute(exprs, atStamp), true
}

// filterByClock applies the other conditions first, so that fewer rows are stored, unless a condition on the clock
// may guard them.
func (c *Columns) filterByClock(in *Node, conditions []plan.Expr) *Node {
	first := slices.IndexFunc(conditions, readsClock)
	if first < 0 {
		return in.Filter(conditions...)
	}
	early, timed := partition(conditions[first:], func(e plan.Expr) bool { return c.IsTotal(e) })
	n, timed, ok := c.stamp(in.Filter(slices.Concat(conditions[:first], early)...), timed)
	if ok {
		n.During.Where = new(combine(plan.OpAnd, timed))
	}
	return n.Filter(timed...)
}

// computeByClock stamps the input of an operator for its expressions, and for the filters of its aggregates.
func (c *Columns) computeByClock(original *Node, live map[string]bool) *Node {
	n := original.with(original.Inputs[0])
	n.Exprs, n.Aggs = slices.Clone(n.Exprs), slices.Clone(n.Aggs)
	var places []*plan.Expr
	for i, e := range n.Exprs {
		if live[e.Name] && readsClock(e) {
			places = append(places, &n.Exprs[i])
		}
	}
	for i, a := range n.Aggs {
		if live[a.Name] && a.Filter != nil && readsClock(*a.Filter) {
			n.Aggs[i].Filter = new(*a.Filter)
			places = append(places, n.Aggs[i].Filter)
		}
	}
	n.Inputs[0] = c.stampInPlace(n.Inputs[0], places)
	return n
}

func (c *Columns) stampInPlace(n *Node, places []*plan.Expr) *Node {
	if places == nil {
		return n
	}
	var exprs []plan.Expr
	for _, e := range places {
		exprs = append(exprs, *e)
	}
	n, exprs, _ = c.stamp(n, exprs) // Build reports a clock that remains
	for i, e := range places {
		*e = exprs[i]
	}
	return n
}

// joinByClock stamps the inputs of a join, or filters the pairs of an inner join.
func (c *Columns) joinByClock(original *Node) *Node {
	n := original.with(slices.Clone(original.Inputs)...)
	n.Exprs = slices.Clone(n.Exprs)
	var onPairs []plan.Expr
	if n.Kind == plan.InnerJoin {
		onPairs, n.Exprs = partition(n.Exprs, func(e plan.Expr) bool { return c.needsPairs(original, e) })
	}
	var places [2][]*plan.Expr
	for i, e := range n.Exprs {
		if side, ok := c.stampedSide(original, e); ok {
			places[side] = append(places[side], &n.Exprs[i])
		}
	}
	for side, in := range n.Inputs {
		n.Inputs[side] = c.stampInPlace(in, places[side])
	}
	return c.filterByClock(n, onPairs)
}

// needsPairs reports whether a condition of a join must be watched for each pair of rows.
func (c *Columns) needsPairs(join *Node, condition plan.Expr) bool {
	_, ok := c.stampedSide(join, condition)
	return !ok && readsClock(condition)
}

// stampedSide returns the input of a join whose stamp should stand for the clock in a condition. A new stamp
// replaces all pairs of its row. For a condition on both inputs, that is worthwhile only if it is a join key,
// or if the join is full and so has no other form.
func (c *Columns) stampedSide(join *Node, condition plan.Expr) (side int, ok bool) {
	timed := []plan.Expr{condition}
	if operands, _ := equality(condition); operands != nil {
		timed = operands
	}
	timed, _ = partition(timed, readsClock)
	for side, in := range join.Inputs {
		if len(timed) == 0 || (join.Kind != plan.FullJoin && !over(in.Columns())(timed[0])) {
			continue
		}
		if _, ok := c.watchesOf(in, condition); ok {
			return side, true
		}
	}
	return 0, false
}

// keyStampedRows chooses the keys of each DuringOp of a pruned plan. A timer reads all rows of its key, so
// few rows may share one.
func (c *Columns) keyStampedRows(root *Node) {
	for _, n := range Postorder(root) {
		if n.Op != DuringOp {
			continue
		}
		columns := n.Columns()
		if unique := c.estimates.uniqueKeys(n); len(unique) > 0 {
			columns = unique[0]
		}
		n.Keys, _ = partition(columns, func(column string) bool {
			return column != n.During.Stamp && types.CheckComparable(c.Type(column)) == nil
		})
	}
}

// CheckClock returns an error if an optimized plan uses the clock in a way that cannot be kept up to date.
func CheckClock(root *Node) error {
	if root.Free()[Now] {
		return errors.New("now() may change the result of this query all the time: compare it with a column, " +
			"round it as in date_trunc('hour', now()), or advance the clock in steps with " +
			"CREATE MATERIALIZED VIEW name WITH (clock = '1m')")
	}
	return nil
}
