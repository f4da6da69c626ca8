package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/lower"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// open starts the job of a query. If it is bounded, it runs once, to the end of its input.
func (x *execution) open(ctx context.Context, b *binder.Binder, r binder.Relation, sink *resultSink,
	bounded bool) (*inline.Flow, error) {
	if b.Recursions != nil { // a query that runs once has computed them
		return nil, problem(sqlstate.Unsupported, "a recursive query cannot be kept up to date: run it once")
	}
	root := b.Optimize(r.Node, sink.columns, x.optimizations())
	selected := []plan.Expr{b.Define("result", plan.Lit(true))} // there may be no other column
	selected = append(selected, algebra.Refs(slices.Compact(slices.Sorted(slices.Values(sink.columns))))...)
	flow, err := inline.Open(ctx, queryName, x.db.opt.Now, func(builder *planner.Builder) error {
		builder.Bounded = bounded
		steps := append([]plan.Spec{plan.ProjectSpec{Columns: selected}}, changesTo(sink)...)
		return x.lower(builder, b, lower.Query{Root: root}, steps)
	})
	if err != nil {
		return nil, err
	}
	if err := x.chooseState(ctx, flow); err != nil {
		return nil, err // The flow has opened no reader.
	}
	x.charge(flow, sink)
	return flow, nil
}

// The names of the job of a statement, and of its last operator.
const queryName, resultName = "query", "result"

// changesTo returns the steps that write the changes of a query's result to a sink.
func changesTo(sink *resultSink) []plan.Spec {
	return []plan.Spec{plan.ChangesSpec{Op: "op"}, plan.Named{Name: resultName, Spec: plan.ImmediateSinkSpec{}, Impl: sink}}
}

// lower adds the operators of an optimized query to a builder, and then some more steps.
func (x *execution) lower(builder *planner.Builder, b *binder.Binder, q lower.Query, steps []plan.Spec) error {
	defer builder.Enter(planner.Scope{Prefix: queryName, Label: queryName, At: cmp.Or(x.File, queryName)})()
	target := lower.Target{Builder: builder, Function: x.db.shared.functions.InPlan, Admit: x.admission()}
	q.Columns, q.Prefix = b.Columns, queryName
	lowered := target.Lower(q)
	if _, err := lowered.Rows.Then(steps...).Node(); err != nil {
		return err
	}
	for n, t := range lowered.Connectors {
		n.Owner = cmp.Or(t.Name, n.Owner)
	}
	return nil
}

// optimizations returns the options of the optimizer for the statement.
func (x *execution) optimizations() algebra.Options {
	disabled := x.db.opt.DisabledRules
	if x.Settings.Value("enable_indexscan") == "off" {
		disabled = append(slices.Clip(disabled), plan.IndexScanRule)
	}
	return algebra.Options{DisabledRules: disabled}
}

// charge makes a flow count against the memory of the statement, and among the rows of the session.
func (x *execution) charge(flow *inline.Flow, sink *resultSink) {
	sink.memory = x.memory
	flow.Memory, flow.Read = x.memory, &x.RowsRead
}

// retracts reports whether the result of a flow from open is a changelog.
func retracts(f *inline.Flow) bool {
	nodes := f.Graph.Nodes
	return nodes[nodes[len(nodes)-1].Spec.Inputs[0]].In[0].Changelog
}
