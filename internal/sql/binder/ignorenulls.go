package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// nonNulls binds a window function with IGNORE NULLS. One operator numbers the rows, and a second
// one selects a value by its number with arg_min or arg_max, which skip nulls. If the frame has no
// start, these store one value for each key.
type nonNulls struct {
	*block
	of       call
	value    plan.Expr
	written  *window // the OVER clause
	numbered *window // computes position
	position plan.Expr
}

var unbounded = plan.FrameBound{Unbounded: true}

func (k *block) ignoringNulls(tree *parser.Call, c call, w *window) plan.Expr {
	s := nonNulls{block: k, of: c, value: c.args[0], written: w}
	s.numbered = k.known(&window{at: w.at, after: w.after, partition: w.partition, order: w.order, frame: defaultFrame})
	s.position = k.register(&s.numbered.calls, c.with(plan.RowNumberFunc))
	switch c.agg.Func {
	case plan.FirstValueFunc:
		return k.register(&s.frame(s.numbered).calls, c.with(plan.ArgMinAgg, s.value, s.position))
	case plan.LastValueFunc:
		return k.register(&s.frame(s.numbered).calls, c.with(plan.ArgMaxAgg, s.value, s.position))
	case plan.NthValueFunc:
		return s.nth(tree.Args[1])
	}
	return s.neighbor(tree)
}

// rows returns a window in the order of the positions, so that all operators agree on ties.
func (s nonNulls) rows(after *window, frame plan.Frame) *window {
	order := append(slices.Clip(s.written.order), sortKey{expr: s.position, at: s.of.at})
	return &window{at: s.of.at, after: after, partition: s.written.partition, order: order, frame: frame}
}

// frame returns the window of the OVER clause for a later operator.
func (s nonNulls) frame(after *window) *window {
	w, f := s.rows(after, s.written.frame), s.written.frame
	isOffset := func(b plan.FrameBound) bool { return b != plan.FrameBound{} && !b.Unbounded }
	usesPeers := f.Range || f.Exclude == plan.ExcludeGroup || f.Exclude == plan.ExcludeTies
	if (f.Range && (isOffset(f.Start) || isOffset(f.End))) || (usesPeers && !s.ordersByArrival()) {
		w.order = s.written.order
	}
	return s.known(w)
}

// ordersByArrival reports whether the order ends with proctime(), in which no two rows are peers.
func (s nonNulls) ordersByArrival() bool {
	if len(s.written.order) == 0 {
		return false
	}
	last := s.written.order[len(s.written.order)-1].expr.Column
	return last == algebra.ProcTime || s.procTimes[last]
}

// seen returns the number of values up to the current row, and the window that computes it.
func (s nonNulls) seen() (plan.Expr, *window) {
	w := s.known(s.rows(s.numbered, plan.Frame{Start: unbounded}))
	return s.register(&w.calls, s.of.with(plan.CountAgg, s.value)), w
}

// element returns a value of a frame by its index, which takes time in proportion to the frame.
func (s nonNulls) element(w *window, index plan.Expr) plan.Expr {
	list := s.of.with(plan.ArrayAgg, s.value)
	list.filter = new(s.value.IsNotNull())
	return plan.Call("subscript", s.register(&w.calls, list), index)
}

func (s nonNulls) nth(tree parser.Expr) plan.Expr {
	n := s.expr(tree)
	if len(n.Columns()) == 0 {
		n = s.cast(tree, n, types.Int32)
	}
	index := positive(plan.NthValueFunc, s.integerArgument(s.of, n))
	if f := s.written.frame; len(n.Columns()) > 0 || !f.Start.Unbounded || f.Exclude != "" {
		return s.element(s.frame(s.numbered), index)
	}
	seen, counted := s.seen()
	selected := s.of.with(plan.ArgMinAgg, s.value, s.position)
	selected.filter = new(seen.Eq(index))
	return s.register(&s.frame(counted).calls, selected)
}

// neighbor binds lag or lead.
func (s nonNulls) neighbor(tree *parser.Call) plan.Expr {
	var offset, other plan.Expr // a positive offset counts back
	if len(tree.Args) > 1 && len(s.expr(tree.Args[1]).Columns()) > 0 {
		offset = s.integerArgument(s.of, s.expr(tree.Args[1]))
		if s.of.agg.Func == plan.LeadFunc {
			offset = offset.Neg()
		}
		seen, _ := s.seen()
		index := seen.Sub(offset).Add(plan.If(offset.Gt(0).And(s.value.IsNull()), 1, 0))
		other = s.element(s.known(s.rows(s.numbered, plan.Frame{Start: unbounded, End: unbounded})), index)
	} else {
		n, null := types.Value{Int: 1}, false
		if len(tree.Args) > 1 {
			n, null = s.constant(tree.Args[1], "an offset of "+tree.Name, types.Int32)
		}
		if null || n.Int == 0 {
			return plan.If(plan.Lit(null), nil, s.value)
		}
		other = s.earlier(int(max(n.Int, -n.Int)), (n.Int < 0) != (s.of.agg.Func == plan.LeadFunc))
	}
	if len(tree.Args) == 3 {
		other = s.finish(tree, plan.Coalesce(other, s.expr(tree.Args[2])))
	}
	if offset.Op == "" {
		return other
	}
	return plan.If(offset.Eq(0), s.value, plan.If(offset.IsNull(), nil, other))
}

// earlier returns the nth value before the current row, or after it if the order is reversed.
func (s nonNulls) earlier(n int, reversed bool) plan.Expr {
	rows := func(after *window, frame plan.Frame) *window {
		w := s.rows(after, frame)
		if reversed {
			w.order = []sortKey{{expr: s.position, descending: true, at: s.of.at}}
		}
		return w
	}
	value, after := s.value, s.numbered
	if n > 1 { // in a partition without nulls, a plain lag goes back the rest of the way
		w := rows(after, defaultFrame)
		w.partition = append(slices.Clip(w.partition), s.value.IsNull())
		lag := s.of.with(plan.LagFunc, s.value)
		lag.agg.N, after = n-1, s.known(w)
		value = s.register(&after.calls, lag)
	}
	nearest := plan.ArgMaxAgg
	if reversed {
		nearest = plan.ArgMinAgg
	}
	w := s.known(rows(after, plan.Frame{Start: unbounded, End: plan.FrameBound{Number: "-1"}}))
	return s.register(&w.calls, s.of.with(nearest, value, s.position))
}
