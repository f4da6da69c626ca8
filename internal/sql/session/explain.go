package session

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/lower"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
	"github.com/sabot-stream/sabot/internal/sql/published"
)

// explain shows the operators that would keep the query of a statement up to date, and their state.
func (x *execution) explain(ctx context.Context, e *parser.Explain, out Output) error {
	q, _ := e.Statement.(*parser.Query)
	view, env := false, binder.Env{Parameters: x.Parameters}
	var lowered lower.Query // has only the options of the statement
	switch s := e.Statement.(type) {
	case *parser.CreateView:
		options, err := declared.OptionsOfView(x.Source, s)
		if err != nil {
			return err
		}
		q, view = s.Query, s.Materialized
		env.ClockStep, env.MaxDepth = options.Clock, options.MaxDepth
		lowered.TTL = *cmp.Or(options.StateTTL, &lowered.TTL)
		lowered.Timing = algebra.TimingOf(options.Emit == declared.EmitFinal, lowered.TTL > 0)
	case *parser.Insert:
		q, lowered.Timing = s.Query, algebra.TimingOf(true, false)
	}
	if q == nil {
		return x.errorAt(e.Statement, sqlstate.Unsupported, "EXPLAIN takes a query, CREATE VIEW or INSERT")
	}
	x.unwrapPlaceholders(q)
	catalog := x.snapshot(ctx)
	catalog.asJob, catalog.followsTables = true, true
	b := catalog.binderFor(env)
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
	options := x.optimizations()
	options.Timing = lowered.Timing
	lowered.Root = b.Optimize(r.Node, r.Columns(), options)
	described := explanation{NodeType: "Result"}
	if e.Costs {
		described.estimate = estimateOf(lowered.Root, columnsOf(b, r))
	}
	steps := changesTo(&resultSink{})
	if view {
		spec := plan.ViewSpec{Name: resultName}
		spec.SharesGroups = !slices.Contains(options.DisabledRules, plan.SharedAggregationRule)
		steps = []plan.Spec{plan.KeyBySpec{}, plan.Named{Name: resultName, Spec: spec}}
	}
	builder := planner.NewBuilder(catalog.describeSource)
	builder.Limit = func(bytes int64) error { return x.memory.Check(ctx, bytes) }
	if err := x.lower(builder, b, lowered, steps); err != nil {
		return err
	}
	graph, err := builder.Graph(queryName)
	if err != nil {
		return err
	}
	for _, n := range graph.Nodes {
		if effect := published.DescribeIndexScan(n.Spec.Impl); effect != "" {
			n.Applied = append(n.Applied, planner.AppliedRule{Name: plan.IndexScanRule, Effect: effect})
		}
	}
	for line := range strings.Lines(x.access.redact(graph.Describe() + graph.StateNotes())) {
		described.Operators = append(described.Operators, strings.TrimSuffix(line, "\n"))
	}
	if e.JSON {
		return described.writeJSON(out)
	}
	return described.writeText(out)
}

// placeholder matches the subquery that postgres_fdw writes for a parameter when it asks for a cost.
var placeholder = regexp.MustCompile(`^\(*SELECT null::[\w .]+(\([\d,]+\))?\)*$`)

// unwrapPlaceholders replaces these subqueries with their constants. Otherwise a lookup would seem
// to be a scan, and postgres_fdw would never choose it for a join.
func (x *execution) unwrapPlaceholders(q *parser.Query) {
	for _, outer := range parser.NodesOf[*parser.Cast](q) {
		subquery, ok := outer.Of.(*parser.Subquery)
		if !ok || !placeholder.MatchString(subquery.Pos().In(x.Source)) {
			continue
		}
		if body, ok := subquery.Query.Body.(*parser.Select); ok && body.From == nil {
			outer.Of = body.Items[0].Expr
		}
	}
}

const planColumn = "QUERY PLAN"

// explanation presents a whole plan as one node of a plan of Postgres.
type explanation struct {
	NodeType  string   `json:"Node Type"`
	*estimate          // nil with COSTS OFF
	Operators []string // the lines of the text format
}

type estimate struct {
	StartupCost float64 `json:"Startup Cost"`
	TotalCost   float64 `json:"Total Cost"`
	Rows        float64 `json:"Plan Rows"`
	Width       int     `json:"Plan Width"` // bytes of a row
}

// estimateOf uses the units of Postgres, since postgres_fdw compares the cost with its own.
func estimateOf(root *algebra.Node, columns []Column) *estimate {
	const (
		rowsPerCost   = 100  // the inverse of the default cpu_tuple_cost
		variableWidth = 32   // what Postgres assumes without statistics
		maxRows       = 1e18 // the estimate for many cross joins may be infinite
	)
	rows, total := algebra.Estimate(root)
	e := &estimate{TotalCost: min(total, maxRows) / rowsPerCost, Rows: math.Round(min(rows, maxRows))}
	for _, c := range columns {
		_, size, _ := pgtypes.Describe(c.Type)
		if size < 0 {
			size = variableWidth
		}
		e.Width += int(size)
	}
	return e
}

func (e explanation) writeText(out Output) error {
	var lines [][]string
	if e.estimate != nil {
		lines = append(lines, []string{fmt.Sprintf("%s  (cost=%.2f..%.2f rows=%.0f width=%d)",
			e.NodeType, e.StartupCost, e.TotalCost, e.Rows, e.Width)})
	}
	for _, line := range e.Operators {
		lines = append(lines, []string{line})
	}
	return writeStrings(out, []string{planColumn}, lines)
}

func (e explanation) writeJSON(out Output) error {
	var document strings.Builder
	encoder := json.NewEncoder(&document)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode([]map[string]explanation{{"Plan": e}}); err != nil {
		return err
	}
	if err := out.Begin([]Column{{Name: planColumn, Type: types.JSONText}}); err != nil {
		return err
	}
	result := newRecordBuilder(arrow.NewSchema([]arrow.Field{{Name: planColumn, Type: types.JSONText}}, nil))
	result.AppendString(0, strings.TrimSpace(document.String()))
	result.rows++
	return out.Rows(result.record())
}

// describeSource returns the columns of a source, without reading or changing its input.
func (s *snapshot) describeSource(n *plan.Node) (*arrow.Schema, error) {
	schema, _, err := n.Impl.(connectors.Source).Describe(dryrun.With(s.ctx, nil), connectors.DescribeRequest{Env: s.env()})
	if err != nil {
		return nil, s.inputFailed(cmp.Or(s.inputs[n.Name], "an input"), err)
	}
	return connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema), nil
}
