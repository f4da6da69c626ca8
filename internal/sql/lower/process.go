package lower

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

func (l *lowering) process(in Stream, n *algebra.Node, d demand) Stream {
	p := n.Process
	if in.err != nil {
		return in
	}
	if in.rowType().Changelog {
		return in.failing(fmt.Errorf("the process function %s needs rows that never change, but %s", p.Function, in.cause))
	}
	call := &plan.ProcessCall{Function: p.ID, TTL: p.TTL, TimeColumn: p.ResultTime.Column}
	call.Rows = plan.Hash(p.Rows, d.lateness) // the input waits longer for a window with a lateness
	spec := plan.ProcessSpec{Call: call, InTimeOrder: p.Time.Name != ""}
	if spec.InTimeOrder {
		call.LocalTime = types.IsLocalTimestamp(l.Columns.Type(p.Time.Column))
		switch {
		case in.rowType().EventTime.Equals(p.Time.Column), slices.Contains(in.rowType().Time, p.Time.Column):
			in.usesTime = true
		case hasTimeIn(in, p.Time.Column): // such as window_end
			in = l.withEventTime(in, p.Time.Column)
			in.usesTime = true
		case l.Builder.Bounded, isFixed(n) && !l.readsTime(n):
			// The committed watermark of another column would make rows late, or expire them, after a restart.
			call.SortsBy = p.Time.Name
		default:
			return in.failing(fmt.Errorf("ORDER BY of the process function %s must name the WATERMARK column of its "+
				"table: add WATERMARK FOR %s, or remove ORDER BY to get the rows as they arrive", p.Function, p.Time.Name))
		}
	}
	columns := slices.Clone(p.Inputs)
	for _, e := range p.Inputs {
		call.Columns = append(call.Columns, e.Name)
	}
	var keys []string
	var outputs []plan.Expr
	for _, e := range p.Keys {
		keys, outputs = append(keys, e.Name), append(outputs, plan.Col(e.Name).As(e.Column))
	}
	if keys == nil {
		columns, keys = append(columns, plan.Lit(0).As(plan.GlobalKey)), []string{plan.GlobalKey}
	}
	for _, e := range p.Results {
		call.Results = append(call.Results, plan.Column{Name: e.Column, Type: types.ArrowName(l.Columns.Type(e.Name))})
	}
	f := l.Function(p.ID)
	if f.Impl == nil {
		return in.failing(fmt.Errorf("the function %s has been replaced or dropped", p.Function))
	}
	call.KeepsState = f.KeepsState
	rows := in.Select(columns...).keyBy(keys...).Then(plan.Named{Name: l.name("process"), Spec: spec, Impl: f.Impl})
	return rows.Select(append(outputs, p.Results...)...)
}
