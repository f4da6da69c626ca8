package binder

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// defaultFrame is RANGE BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW.
var defaultFrame = plan.Frame{Range: true, Start: plan.FrameBound{Unbounded: true}}

func (k *block) windowCall(tree *parser.Call) plan.Expr {
	if !k.clause.windows {
		k.fail(tree, sqlstate.WindowingError, "the window function %s is not allowed in %s", tree.Name, k.clause.name)
	}
	inner := clause{name: "another window function", aggregates: true}
	defer k.enter(inner)()
	w := k.window(tree, inner)
	if tree.Distinct || tree.OrderBy != nil || tree.WithinGroup != nil {
		k.unsupported(tree, "a window function with DISTINCT, ORDER BY or WITHIN GROUP")
	}
	signature, known := aggfunc.Lookup(tree.Name)
	if !known {
		state := sqlstate.UndefinedFunction
		if slices.Contains(kernel.Functions(), tree.Name) {
			state = sqlstate.WrongObjectType
		}
		k.fail(tree, state, "there is no window function %q%s", tree.Name,
			base.DidYouMean(tree.Name, aggfunc.Names()))
	}
	if !signature.IsWindow() {
		return k.expandAggregate(tree, k.arguments(tree, inner), &w.calls)
	}
	f := signature.Func
	if !signature.Accepts(len(tree.Args)) {
		k.fail(tree, sqlstate.UndefinedFunction, "%s cannot take %d arguments", tree.Name, len(tree.Args))
	}
	if tree.Filter != nil {
		k.unsupported(tree.Filter, "FILTER on a function that is not an aggregate")
	}
	c := call{at: tree, agg: plan.Agg{Func: f}}
	if f.IsNavigation() {
		c.args = k.exprs(tree.Args[:1])
	}
	if tree.Nulls == "ignore nulls" {
		return k.ignoringNulls(tree, c, w)
	}
	if at := min(1, len(tree.Args)-1); (at == 1 || f == plan.NtileFunc) && len(k.expr(tree.Args[at]).Columns()) > 0 {
		return k.varying(tree, c, w)
	}
	switch f {
	case plan.LagFunc, plan.LeadFunc:
		return k.shift(tree, c, w)
	case plan.NtileFunc, plan.NthValueFunc:
		last := tree.Args[len(tree.Args)-1]
		n, null := k.constant(last, "an argument of "+tree.Name, arrow.PrimitiveTypes.Int32)
		c.agg.N = max(1, int(n.Int))
		if null {
			return plan.If(plan.Lit(false), k.register(&w.calls, c), nil)
		}
		if n.Int < 1 {
			k.fail(last, invalidCount(f), "the argument of %s must be greater than zero", tree.Name)
		}
	}
	return k.register(&w.calls, c)
}

// invalidCount returns the SQLSTATE for an argument of ntile or nth_value that is less than 1.
func invalidCount(f plan.AggFunc) sqlstate.Code {
	if f == plan.NtileFunc {
		return sqlstate.InvalidTiles
	}
	return sqlstate.InvalidNthValue
}

// varying binds lag, lead, nth_value or ntile with a number that depends on the row. All but ntile select from
// a list of the values in the frame, so they take quadratic time.
func (k *block) varying(tree *parser.Call, c call, w *window) plan.Expr {
	args := k.exprs(tree.Args)
	f, n := c.agg.Func, k.integerArgument(c, args[min(1, len(args)-1)])
	if f == plan.NthValueFunc {
		return plan.Call("subscript", k.register(&w.calls, c.with(plan.ArrayAgg, args[0])), positive(f, n))
	}
	whole := plan.Frame{Start: unbounded, End: unbounded}
	w = k.known(&window{at: w.at, partition: w.partition, order: w.order, frame: whole})
	position, rows := k.register(&w.calls, c.with(plan.RowNumberFunc)), k.register(&w.calls, c.with(plan.CountAgg))
	if f == plan.NtileFunc { // the first buckets have one more row
		n = positive(f, k.register(&w.calls, c.with(plan.FirstValueFunc, n)))
		size, larger, before := rows.Div(n), rows.Mod(n), position.Sub(1)
		bucket := plan.If(before.Lt(larger.Mul(size.Add(1))), before.Div(size.Add(1)), before.Sub(larger).Div(size))
		return plan.Cast(bucket.Add(1), types.Int32)
	}
	target := position.Add(n)
	if f == plan.LagFunc {
		target = position.Sub(n)
	}
	value := plan.Call("subscript", k.register(&w.calls, c.with(plan.ArrayAgg, args[0])), target)
	if len(args) < 3 {
		return value
	}
	return k.finish(tree, plan.If(target.Lt(1).Or(target.Gt(rows)), args[2], value))
}

func (k *block) integerArgument(c call, n plan.Expr) plan.Expr {
	if t := k.MustTypeOf(n); !types.IsInteger(t) {
		k.fail(c.at, sqlstate.UndefinedFunction, "%s takes an integer, not %s", c.agg.Func, types.Name(t))
	}
	return n
}

// positive returns the argument of ntile or nth_value, and fails for the rows in which it is less than 1.
func positive(f plan.AggFunc, n plan.Expr) plan.Expr {
	message := "the argument of " + string(f) + " must be greater than zero"
	return plan.If(plan.Call("assert", plan.Coalesce(n.Gt(0), true), message, string(invalidCount(f))), n, nil)
}

// shift binds lag or lead.
func (k *block) shift(tree *parser.Call, c call, w *window) plan.Expr {
	offset, null := types.Value{Int: 1}, false
	if len(tree.Args) > 1 {
		offset, null = k.constant(tree.Args[1], "an offset of "+tree.Name, arrow.PrimitiveTypes.Int32)
	}
	if c.agg.N = int(offset.Int); c.agg.N < 0 {
		opposite := map[plan.AggFunc]plan.AggFunc{plan.LagFunc: plan.LeadFunc, plan.LeadFunc: plan.LagFunc}
		c.agg.N, c.agg.Func = -c.agg.N, opposite[c.agg.Func]
	}
	if c.agg.N == 0 {
		return plan.If(plan.Lit(null), nil, c.args[0])
	}
	value := k.register(&w.calls, c)
	if len(tree.Args) < 3 {
		return value
	}
	return k.finish(tree, plan.If(k.register(&w.calls, c.with(c.agg.Func)), value, k.expr(tree.Args[2])))
}

// window binds the OVER clause of a call, and returns the first equal one.
func (k *block) window(tree *parser.Call, c clause) *window {
	spec := k.inherit(tree, *tree.Over, k.windows.named)
	w := &window{at: tree, partition: k.exprs(spec.PartitionBy), order: k.sortKeys(c, spec.OrderBy, nil),
		frame: defaultFrame}
	for i, e := range w.partition {
		k.checkComparable(spec.PartitionBy[i], e)
	}
	if spec.Frame != nil && spec.Frame.Unit == "groups" { // that is a range of dense ranks
		if w.order == nil {
			k.fail(tree, sqlstate.WindowingError, "GROUPS needs an ORDER BY clause")
		}
		w = k.known(w)
		rank := k.register(&w.calls, call{at: tree, agg: plan.Agg{Func: plan.DenseRankFunc}})
		w = &window{at: tree, after: w, partition: w.partition, order: []sortKey{{expr: rank, at: tree}}}
	}
	if spec.Frame != nil {
		k.setFrame(w, spec.Frame)
	}
	return k.known(w)
}

func (b *Binder) checkWindowNames(windows []parser.NamedWindow) {
	defined := map[string]bool{}
	for _, w := range windows {
		name := w.Name.Normalized()
		if defined[name] {
			b.fail(&w.Name, sqlstate.WindowingError, "WINDOW defines %q twice", name)
		}
		defined[name] = true
	}
}

// inherit completes a window from the named window that it refers to.
func (k *block) inherit(at node, w parser.Window, named []parser.NamedWindow) parser.Window {
	if w.Name == "" {
		return w
	}
	found := Find(named, func(n parser.NamedWindow) string { return n.Name.Normalized() },
		plan.Identifier{Name: w.Name})
	if found == nil {
		k.fail(at, sqlstate.UndefinedObject, "there is no window %q", w.Name)
	}
	from := k.inherit(at, *named[found[0]].Window, named[:found[0]])
	overridesOrder := w.OrderBy != nil && from.OrderBy != nil
	overridesFrame := from.Frame != nil && (w.Frame != nil || w.OrderBy != nil)
	if w.PartitionBy != nil || overridesOrder || overridesFrame {
		k.fail(at, sqlstate.WindowingError, "the OVER clause cannot override a clause of window %q", w.Name)
	}
	if w.OrderBy != nil {
		from.OrderBy = w.OrderBy
	}
	if w.Frame != nil {
		from.Frame = w.Frame
	}
	return from
}

// followsInput reports whether a window without ORDER BY depends on the order of its input, and not on
// its rows being peers.
func (w *window) followsInput() (follows bool) {
	if w.frame.Exclude == plan.ExcludeGroup || w.frame.Exclude == plan.ExcludeTies {
		return false
	}
	for _, c := range w.calls {
		switch f := c.agg.Func; {
		case f == plan.RowNumberFunc, f == plan.NtileFunc, f.IsNavigation(), f == plan.ArrayAgg:
			follows = true
		case f.IsRanking():
			return false
		}
	}
	return follows || (!w.frame.Range && !(w.frame.Start.Unbounded && w.frame.End.Unbounded))
}

// addWindows builds one operator for each distinct OVER clause.
func (k *block) addWindows() {
	var last []*algebra.Node
	for _, w := range k.windows.all {
		if w.calls == nil {
			continue
		}
		n := &algebra.Node{Op: algebra.WindowOp, Frame: w.frame, Order: k.orderColumns(w.order)}
		if w.order == nil && k.order != nil && w.followsInput() {
			n.Order = k.order
			if w.frame.Range { // all rows are peers
				n.Frame.Range, n.Frame.Start.Unbounded, n.Frame.End.Unbounded = false, true, true
			}
		}
		for _, e := range w.partition {
			n.Keys = append(n.Keys, k.column(w.at, "partition", e))
		}
		for _, c := range w.calls {
			n.Aggs = append(n.Aggs, k.columnsFor(c))
		}
		n.Keys = unique(n.Keys)
		// A row that waits for its successor loses its event time, so these functions follow all others.
		if n.LooksAhead() {
			if !slices.ContainsFunc(k.windows.all, func(other *window) bool { return other.after == w }) {
				last = append(last, n)
				continue
			}
			// Another window needs the results now. The frame is the default, so only lead can wait.
			isLead := func(a plan.Agg) bool { return a.Func == plan.LeadFunc }
			leads := &algebra.Node{Op: n.Op, Frame: n.Frame, Order: n.Order, Keys: n.Keys}
			leads.Aggs = slices.DeleteFunc(slices.Clone(n.Aggs), func(a plan.Agg) bool { return !isLead(a) })
			last, n.Aggs = append(last, leads), slices.DeleteFunc(n.Aggs, isLead)
		}
		n.Inputs, k.node = []*algebra.Node{k.node}, n
	}
	for _, n := range last {
		n.Inputs, k.node = []*algebra.Node{k.node}, n
	}
}
