package sql

import (
	"cmp"
	"context"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/binder"
	"github.com/sabot-stream/sabot/sql/internal/published"
	"github.com/sabot-stream/sabot/sql/parser"
)

// explain shows the operators that would keep the query of a statement up to date, and their state.
func (x *execution) explain(ctx context.Context, e *parser.Explain, out Output) error {
	q, _ := e.Statement.(*parser.Query)
	view := false
	switch s := e.Statement.(type) {
	case *parser.CreateView:
		q, view = s.Query, s.Materialized
	case *parser.Insert:
		q = s.Query
	}
	if q == nil {
		return x.errorAt(e.Statement, sqlstate.Unsupported, "EXPLAIN takes a query, CREATE VIEW or INSERT")
	}
	catalog := x.snapshot(ctx)
	catalog.asJob = true
	b := catalog.binderFor(binder.Env{Parameters: x.Parameters})
	r, err := b.Query(q)
	if x.jobs.InUse() && !view {
		// A query over the views of a job runs once, so the time is a constant that can bound an index scan.
		b = catalog.binder()
		r, err = b.Query(q)
	}
	if err != nil {
		return err
	}
	if x.secretTable != "" && !x.access.isOwner() {
		return problem(sqlstate.InsufficientPrivilege, "permission denied: the plan would show the variables from which "+
			"the table %q computes its columns", x.secretTable)
	}
	job := sabot.NewJob("query")
	job.At(x.File)
	rows := b.Build(job, "query", b.Optimize(r.Node, r.Columns(), x.optimizations()))
	if view {
		rows.View("result")
	} else {
		rows.Changes().Immediate("result", &resultSink{})
	}
	p, err := x.plan(job)
	if err != nil {
		return err
	}
	graph, err := catalog.bindPlan(p)
	if err != nil {
		return err
	}
	for _, n := range graph.Nodes {
		if effect := published.DescribeIndexScan(n.Spec.Impl); effect != "" {
			n.Applied = append(n.Applied, planner.AppliedRule{Name: plan.IndexScanRule, Effect: effect})
		}
	}
	var lines [][]string
	for line := range strings.Lines(x.access.redact(graph.Describe() + graph.StateNotes())) {
		lines = append(lines, []string{strings.TrimSuffix(line, "\n")})
	}
	return writeStrings(out, []string{"QUERY PLAN"}, lines)
}

// bindPlan describes the inputs of a plan, without reading or changing them, and binds it.
func (s *snapshot) bindPlan(p *plan.Plan) (_ *planner.Graph, err error) {
	ctx, schemas := dryrun.With(s.ctx, nil), map[string]*arrow.Schema{}
	for i, n := range p.Nodes {
		var schema *arrow.Schema
		if n.Lookup != nil {
			if schema, _, err = n.Impl.(connectors.Table).Describe(ctx,
				connectors.DescribeRequest{Env: s.env()}); err != nil {
				return nil, s.inputFailed("a lookup table", err)
			}
			p.Nodes[i] = planner.WithTable(n, planner.TableColumns(schema), "")
		} else if n.Source != nil {
			if schema, _, err = n.Impl.(connectors.Source).Describe(ctx,
				connectors.DescribeRequest{Env: s.env()}); err != nil {
				return nil, s.inputFailed(cmp.Or(s.inputs[n.Name], "an input"), err)
			}
			schemas[n.Name] = connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema)
			n.Source.Retracts = s.scans[n.Name] != nil
		}
	}
	return planner.BindWithin(func(bytes int64) error { return s.memory.Check(s.ctx, bytes) }, p, schemas)
}
