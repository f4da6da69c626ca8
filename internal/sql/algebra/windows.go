package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// TimeWindow assigns rows to tumbling, hopping, cumulating or session windows. A row appears once for each
// of its windows, and not at all if its time is null.
type TimeWindow struct {
	plan.WindowSpec            // without Aggs
	Time            string     // the column with the time of a row
	Start, End      string     // the new columns, which have the type of Time
	Late            LateOutput `json:",omitzero"`
}

// LateOutput says where a window operator sends the rows that have missed all their windows.
type LateOutput struct {
	Table   string      // empty: they are only counted
	Columns []plan.Expr // columns of the operator's input, under their names in the table
}

// ExpandWindows returns a TimeWindowOp over in, in its relational form, which works for any input. It computes the bounds
// as ordinary columns.
func (c *Columns) ExpandWindows(n, in *Node) *Node {
	w, t := n.Window, plan.Col(n.Window.Time)
	in = in.Filter(t.IsNotNull())
	if w.Kind == plan.SessionWindow {
		return c.expandSessions(n, in)
	}
	start := plan.TruncateTime(t, w.Size)
	end := start.Add(w.Size)
	isPlain := w.Kind == plan.TumblingWindow && w.SizeMonths == 0 && w.TimeZone == "" && w.Offset == 0
	if !isPlain {
		geometry := w.WindowSpec
		geometry.Lateness = 0
		ends := geometry.Call(plan.WindowEnds, t).As(c.New("bound", c.Type(w.Time)))
		in, end = &Node{Op: UnnestOp, Inputs: []*Node{in}, Exprs: []plan.Expr{ends}}, plan.Col(ends.Name)
		start = geometry.Call(plan.WindowStart, end)
	}
	return in.Extend(c.Convert(start, c.Type(w.Start)).As(w.Start), c.Convert(end, c.Type(w.End)).As(w.End))
}

// expandSessions numbers the sessions of each partition by counting the gaps before each row.
func (c *Columns) expandSessions(n, in *Node) *Node {
	w, t := n.Window, plan.Col(n.Window.Time)
	byTime := func(in *Node, a plan.Agg) *Node {
		return &Node{Op: WindowOp, Inputs: []*Node{in}, Keys: n.Keys, Order: []plan.Order{{Column: w.Time}},
			Frame: plan.Frame{Range: true, Start: plan.FrameBound{Unbounded: true}}, Aggs: []plan.Agg{a}}
	}
	previous := plan.Agg{Func: plan.LagFunc, N: 1, Column: w.Time, Name: c.New("previous", c.Type(w.Time))}
	gap := c.Define("gap", t.Gt(plan.Col(previous.Name).Add(w.Gap)))
	session := plan.Agg{Func: plan.CountAgg, Filter: new(plan.Col(gap.Name)), Name: c.New("session", types.Int64)}
	numbered, last := byTime(byTime(in, previous).Extend(gap), session), c.New("last", c.Type(w.Time))
	whole := plan.FrameBound{Unbounded: true}
	bounds := &Node{Op: WindowOp, Inputs: []*Node{numbered}, Keys: append(slices.Clip(n.Keys), session.Name),
		Frame: plan.Frame{Start: whole, End: whole},
		Aggs: []plan.Agg{{Func: plan.MinAgg, Column: w.Time, Name: w.Start},
			{Func: plan.MaxAgg, Column: w.Time, Name: last}}}
	return bounds.Extend(c.Convert(plan.Col(last).Add(w.Gap), c.Type(w.End)).As(w.End))
}

// WindowAggregation is an aggregation by the bounds of a TimeWindowOp, which one window operator can compute.
type WindowAggregation struct {
	*TimeWindow
	Windows *Node // the TimeWindowOp
	// Steps are the projections, filters and unnests between the two, in order and without the bounds. They have no inputs.
	Steps []*Node
	// Keys are the keys of the aggregation other than bounds.
	Keys []string
	// Bounds maps the remaining keys to Start or End.
	Bounds map[string]string
}

// AsWindowAggregation returns false if n is another node, or if a window operator would compute something else.
func AsWindowAggregation(n *Node) (a WindowAggregation, ok bool) {
	if n.Op != AggregateOp {
		return a, false
	}
	var steps []*Node
	at := n.Inputs[0]
	for ; at.Op == ProjectOp || at.Op == FilterOp || at.Op == UnnestOp; at = at.Inputs[0] {
		steps = append(steps, at)
	}
	if at.Op != TimeWindowOp {
		return a, false
	}
	a = WindowAggregation{TimeWindow: at.Window, Windows: at}
	a.Bounds = map[string]string{a.Start: a.Start, a.End: a.End}
	partitionOf := map[string]string{} // the key of the sessions that each column copies
	for _, key := range at.Keys {
		partitionOf[key] = key
	}
	for _, step := range slices.Backward(steps) {
		if !a.addStep(step) {
			return a, false
		}
		if step.Op == ProjectOp {
			partitionOf = copiesOf(partitionOf, step.Exprs)
		}
	}
	for _, agg := range n.Aggs {
		if a.readsBounds(agg.Columns()) {
			return a, false
		}
	}
	var bounds []string
	bounds, a.Keys = partition(n.Keys, func(key string) bool { return a.Bounds[key] != "" })
	a.Bounds = copiesOf(a.Bounds, Refs(bounds))
	switch a.Kind {
	case plan.CumulatingWindow: // several windows share their start
		return a, slices.ContainsFunc(bounds, func(key string) bool { return a.Bounds[key] == a.End })
	case plan.SessionWindow:
		grouped := map[string]bool{}
		for _, key := range a.Keys {
			grouped[partitionOf[key]] = true
		}
		return a, bounds != nil && !grouped[""] && len(grouped) == len(at.Keys)
	}
	return a, bounds != nil
}

// addStep adds a step that applies to rows which have no window yet. It returns false if the step needs the windows.
func (a *WindowAggregation) addStep(step *Node) bool {
	if step.Op != ProjectOp {
		a.Steps = append(a.Steps, step.with())
		return a.Kind != plan.SessionWindow && !a.readsBounds(step.reads()) // sessions are formed before rows are dropped
	}
	projection := step.with()
	projection.Exprs = nil
	for _, e := range step.Exprs {
		switch {
		case a.Bounds[e.Column] != "":
			// The operator provides it.
		case a.readsBounds(e.Columns()):
			return false
		default:
			projection.Exprs = append(projection.Exprs, e)
		}
	}
	for _, e := range a.Late.Columns {
		if plan.IndexOfName(projection.Exprs, e.Column) < 0 {
			projection.Exprs = append(projection.Exprs, Refs([]string{e.Column})...)
		}
	}
	a.Steps, a.Bounds = append(a.Steps, projection), copiesOf(a.Bounds, step.Exprs)
	return true
}

func (a *WindowAggregation) readsBounds(columns []string) bool {
	return slices.ContainsFunc(columns, func(column string) bool { return a.Bounds[column] != "" })
}

// copiesOf maps the columns of a projection to the origins of the columns that they copy.
func copiesOf(origins map[string]string, projection []plan.Expr) map[string]string {
	copies := map[string]string{}
	for _, e := range projection {
		if origin := origins[e.Column]; origin != "" {
			copies[e.Name] = origin
		}
	}
	return copies
}
