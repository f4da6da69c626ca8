package algebra

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
)

// traits describe a relation in time.
type traits struct {
	changes bool // rows may be retracted
	// offsets bounds the distance from the event time to each of these columns. It is nil unless the
	// rows are append-only and have an event time.
	offsets  map[string]span
	windowed bool              // the rows are results of windows, so none is behind the watermark
	clock    []string          // the columns that stand for processing time
	periods  map[string]period // the columns that name a period which contains the event time
	keyed    bool              // the rows have passed a shuffle, so their watermark can be delayed
}

// span is a closed range of durations.
type span struct {
	lo, hi time.Duration
	padded bool // the column may also be null, because of an outer join
}

// plus returns the range of the sums of two durations.
func (s span) plus(lo, hi time.Duration) span { return span{s.lo + lo, s.hi + hi, s.padded} }

func (t traits) isEventTime(column string) bool {
	s, ok := t.offsets[column]
	return ok && s == span{}
}

func (t traits) determinesTime(column string) bool {
	s, ok := t.offsets[column]
	return ok && s.lo == s.hi && !s.padded
}

func (t traits) clone() traits {
	t.offsets, t.periods = maps.Clone(t.offsets), maps.Collect(maps.All(t.periods))
	return t
}

func (t traits) only(columns []string) traits {
	t = t.clone()
	maps.DeleteFunc(t.offsets, func(c string, _ span) bool { return !slices.Contains(columns, c) })
	maps.DeleteFunc(t.periods, func(c string, _ period) bool { return !slices.Contains(columns, c) })
	return t
}

// timePlanner chooses the operators that use time. The meaning of a query never depends on it: each
// construct also has a plain relational form, which serves for inputs that change or have no event time.
// The operators here give the same rows, except that they drop late input. In return, they emit each
// result once and keep bounded state.
type timePlanner struct {
	*Columns
	planned map[*Node]*Node
	traits  map[*Node]traits // of the planned nodes

	mustAppend bool // as in Options
	// awaitsLateRows is set below a window with allowed lateness. A DISTINCT or a group that became final
	// at the watermark would drop the rows that this window still accepts.
	awaitsLateRows map[*Node]bool // has both the original and the planned nodes
}

// planTime removes the time windows and as-of joins from an optimized plan.
func (c *Columns) planTime(root *Node, mustAppend bool) *Node {
	p := &timePlanner{Columns: c, planned: map[*Node]*Node{}, traits: map[*Node]traits{}, mustAppend: mustAppend,
		awaitsLateRows: belowLateness(root, mustAppend)}
	return p.plan(root)
}

func (p *timePlanner) plan(n *Node) *Node {
	if p.planned[n] == nil {
		p.planned[n] = p.rewrite(n)
		if p.awaitsLateRows[n] {
			p.awaitsLateRows[p.planned[n]] = true
		}
	}
	return p.planned[n]
}

func (p *timePlanner) rewrite(original *Node) *Node {
	if original.Op == AggregateOp {
		if n := p.lookUpAfterSessions(original); n != nil {
			return p.plan(n)
		}
		if n := p.aggregateWindows(original); n != nil {
			return n
		}
	}
	n := original.with()
	for _, in := range original.Inputs {
		n.Inputs = append(n.Inputs, p.plan(in))
	}
	switch n.Op {
	case TimeWindowOp:
		return p.expandWindows(n, n.Inputs[0])
	case AsOfOp:
		return p.asOf(n)
	case MatchOp:
		return p.match(n)
	case JoinOp:
		return p.boundJoin(n)
	case FilterOp:
		return p.derive(p.topN(n))
	case AggregateOp:
		if windows := p.regroup(n); windows != nil {
			return windows
		}
	case TopOp:
		return p.finalTop(n)
	case WindowOp:
		return p.finalWindow(n)
	}
	return p.derive(n)
}

// derive computes the traits of a node and of its inputs, unless they are known. It errs towards a
// changelog, which every operator accepts.
func (p *timePlanner) derive(n *Node) *Node {
	if _, known := p.traits[n]; known {
		return n
	}
	var in traits
	for _, input := range slices.Backward(n.Inputs) {
		in = p.traits[p.derive(input)]
	}
	t := traits{changes: true}
	switch n.Op {
	case ScanOp:
		t = scanTraits(n)
	case ProjectOp:
		t = in.projected(n.Exprs)
	case FilterOp, UnnestOp:
		t = in
	case ArrivalOp:
		t = in
		t.clock = append(slices.Clip(t.clock), n.Position)
	case LookupOp:
		t = in
		t.keyed = t.keyed || n.joinsCurrentRows()
	case UnionOp:
		t = p.unionTraits(n)
	case TopOp:
		if n.KeepFirst {
			t = in
		}
	case WindowOp:
		if n.Order != nil && in.isEventTime(n.Order[0].Column) && !n.Order[0].Descending && looksBack(n) {
			t = in
		}
	}
	p.traits[n] = t
	return n
}

func scanTraits(n *Node) traits {
	t := traits{changes: n.Table.Changing}
	if n.Table.EventTime != "" && !t.changes {
		t.offsets = map[string]span{}
	}
	for _, e := range n.Exprs {
		if t.offsets != nil && e.Column == n.Table.EventTime {
			t.offsets[e.Name] = span{}
		}
	}
	return t
}

// looksBack reports whether window functions need no later rows.
func looksBack(n *Node) bool {
	measuresValues := n.Frame.Range && (n.Frame.Start.Number != "" || n.Frame.Start.SortColumn > 0)
	endsAtCurrentRow := n.Frame.End == plan.FrameBound{} && !measuresValues
	looksAhead := func(a plan.Agg) bool {
		return slices.Contains([]plan.AggFunc{plan.LeadFunc, plan.NtileFunc, plan.PercentRankFunc,
			plan.CumeDistFunc}, a.Func)
	}
	return endsAtCurrentRow && !slices.ContainsFunc(n.Aggs, looksAhead)
}

func (t traits) projected(columns []plan.Expr) traits {
	out := t.only(nil)
	out.clock = nil
	for _, e := range columns {
		base, shift := shifted(e)
		if s, ok := t.offsets[base.Column]; ok {
			out.offsets[e.Name] = s.plus(shift, shift)
		}
		if of, ok := t.periodOf(e); ok {
			out.periods[e.Name] = of
		}
		if shift == 0 && slices.Contains(t.clock, base.Column) {
			out.clock = append(out.clock, e.Name)
		}
	}
	return out
}

func (p *timePlanner) unionTraits(n *Node) traits {
	t := p.traits[n.Inputs[0]].clone()
	for _, in := range n.Inputs[1:] {
		other := p.traits[in]
		t.changes, t.windowed, t.clock = t.changes || other.changes, t.windowed && other.windowed, nil
		t.keyed, t.periods = t.keyed || other.keyed, nil
		for c, s := range t.offsets {
			if o, ok := other.offsets[c]; ok {
				t.offsets[c] = span{min(s.lo, o.lo), max(s.hi, o.hi), s.padded || o.padded}
			} else {
				delete(t.offsets, c)
			}
		}
		if other.offsets == nil {
			t.offsets = nil
		}
	}
	return t
}

// shifted splits a time into an operand and a constant duration that is added to it. It looks through casts
// between the timestamp types, which keep the value.
func shifted(e plan.Expr) (base plan.Expr, shift time.Duration) {
	constant := func(i int) time.Duration { return time.Duration(e.Args[i].Lit.Int) * time.Microsecond }
	switch {
	case e.Op == plan.OpCast && strings.HasPrefix(e.Type, "timestamp"):
		return shifted(e.Args[0])
	case e.Op == plan.OpAdd && e.Args[0].Lit.Kind == "duration":
		base, shift = shifted(e.Args[1])
		return base, shift + constant(0)
	case e.Op == plan.OpAdd && e.Args[1].Lit.Kind == "duration":
		base, shift = shifted(e.Args[0])
		return base, shift + constant(1)
	case e.Op == plan.OpSub && e.Args[1].Lit.Kind == "duration":
		base, shift = shifted(e.Args[0])
		return base, shift - constant(1)
	}
	return e, 0
}

// comparisons splits conditions into comparisons of the forms a < b and a <= b. An equality yields two.
// Other conditions yield none.
func comparisons(conditions ...plan.Expr) (all []plan.Expr) {
	for _, e := range conditions {
		a := e.Args
		switch e.Operation() {
		case plan.OpLt, plan.OpLe:
			all = append(all, e)
		case plan.OpGt:
			all = append(all, a[1].Lt(a[0]))
		case plan.OpGe:
			all = append(all, a[1].Le(a[0]))
		case plan.OpEq:
			all = append(all, a[0].Le(a[1]), a[1].Le(a[0]))
		case "between":
			all = append(all, a[1].Le(a[0]), a[0].Le(a[2]))
		}
	}
	// a - b < c becomes a < b + c, and c < a - b becomes b + c < a.
	for i, e := range all {
		switch x, y := e.Args[0], e.Args[1]; {
		case x.Op == plan.OpSub && isFixedInterval(y) && !isFixedInterval(x.Args[1]):
			all[i].Args = []plan.Expr{x.Args[0], x.Args[1].Add(y)}
		case y.Op == plan.OpSub && isFixedInterval(x) && !isFixedInterval(y.Args[1]):
			all[i].Args = []plan.Expr{y.Args[1].Add(x), y.Args[0]}
		}
	}
	return all
}

// topN turns a filter on row_number, rank or dense_rank into a top-N operator, which keeps only the
// first rows. As a window function, one new first value would renumber the whole partition.
func (p *timePlanner) topN(filter *Node) *Node {
	w := filter.Inputs[0]
	if w.Op != WindowOp || len(w.Aggs) != 1 {
		return filter
	}
	f := w.Aggs[0].Func
	if f != plan.RowNumberFunc && f != plan.RankFunc && f != plan.DenseRankFunc {
		return filter
	}
	rank, in := w.Aggs[0].Name, w.Inputs[0]
	for i, condition := range filter.Exprs {
		bounds := comparisons(condition)
		at := slices.IndexFunc(bounds, func(e plan.Expr) bool {
			return e.Args[0].Column == rank && e.Args[1].Lit.Kind == "int64"
		})
		if at < 0 {
			continue
		}
		limit := bounds[at].Args[1].Lit.Int
		if bounds[at].Op == plan.OpLt {
			limit--
		}
		if limit < 1 || limit > MaxTop {
			continue
		}
		top := &Node{Op: TopOp, Inputs: w.Inputs, Keys: w.Keys, Order: w.Order, Limit: int(limit), Position: rank}
		rest := filter.Exprs
		top.Ties = f != plan.RowNumberFunc
		top.Dense = f == plan.DenseRankFunc && limit > 1 // both ranks are 1 for the same rows
		if len(bounds) == 1 || (limit == 1 && condition.Op == plan.OpEq) {
			rest = slices.Delete(slices.Clone(rest), i, i+1)
		}
		if in.Op == RetimeOp && p.hasDeadline(in.Inputs[0], w.Keys) && in.Retime.Column != "" {
			in = in.Inputs[0] // finalWindow has delayed the watermark, which finalTop does not need
			top.Inputs = []*Node{in}
		}
		if limit > 1 {
			return p.finalTop(top).Filter(rest...)
		}
		top.Position = ""
		top.KeepFirst = !top.Ties && len(w.Order) == 1 && !w.Order[0].Descending &&
			p.traits[in].isEventTime(w.Order[0].Column)
		return p.finalTop(top).Extend(plan.Lit(1).As(rank)).Filter(rest...)
	}
	return filter
}

// MaxTop is the largest limit for a top-N operator. Beyond it, a window function numbers the rows.
const MaxTop = 1 << 20
