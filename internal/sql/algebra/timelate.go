package algebra

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// CheckLateness returns an error if Optimize has planned windows over a stream that would accept rows beyond their
// allowed lateness. Only a window operator enforces that limit.
func (c *Columns) CheckLateness() error {
	if !c.ignoresLateness {
		return nil
	}
	return errors.New("lateness needs an aggregation directly over the windows of an append-only stream: aggregate " +
		"before any join, top-N or use of now(), and write count(DISTINCT ...) instead of an earlier DISTINCT. " +
		"To accept all late rows instead, remove the table's WATERMARK")
}

// carriedBy returns a step before a window operator that also passes on the columns of the output.
func (l LateOutput) carriedBy(step *Node) *Node {
	for _, e := range l.Columns {
		if !step.Has(e.Column) { // only a projection drops columns
			step = step.Inputs[0].Project(slices.Concat(step.Exprs, Refs([]string{e.Column}))...)
		}
	}
	return step
}

// belowLateness returns the nodes from which the inputs of windows with allowed lateness are computed.
// Unless the result must be append-only, it includes the inputs of correlated subqueries: the outer query
// keeps its late rows, so their subqueries must too.
func belowLateness(root *Node, mustAppend bool) map[*Node]bool {
	below := map[*Node]bool{}
	for _, n := range slices.Backward(Postorder(root)) {
		hasLateness := n.Op == TimeWindowOp && n.Window.Lateness > 0
		if below[n] || hasLateness || (n.decorrelated && !mustAppend) {
			for _, in := range n.Inputs {
				below[in] = true
			}
		}
	}
	return below
}

// latestFirings turns the results of windows with allowed lateness into a changelog, in which each firing
// replaces the earlier ones.
func (p *timePlanner) latestFirings(windows *Node) *Node {
	w, pane := windows.Window, p.New("pane", types.Int64)
	windows.Position = pane
	if w.Kind != plan.SessionWindow {
		return &Node{Op: TopOp, Inputs: []*Node{windows}, Keys: append(slices.Clip(windows.Keys), w.End),
			Order: []plan.Order{{Column: pane, Descending: true}}, Limit: 1}
	}
	// A late row may extend or merge sessions, so a firing replaces all those within its bounds.
	var copies, on []plan.Expr
	later := func(column string) plan.Expr {
		copies = append(copies, p.Define(column, plan.Col(column)))
		return plan.Col(copies[len(copies)-1].Name)
	}
	for _, key := range windows.Keys {
		on = append(on, NotDistinct(plan.Col(key), later(key)))
	}
	on = append(on, later(pane).Gt(plan.Col(pane)), later(w.Start).Le(plan.Col(w.Start)),
		later(w.End).Ge(plan.Col(w.End)))
	// The filter keeps all rows. By reading the number, it tells the job's planner that firings are handled.
	return windows.Join(plan.AntiJoin, windows.Project(copies...), on...).Filter(plan.Col(pane).Ge(0))
}
