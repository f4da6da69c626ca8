package binder

import (
	"cmp"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// The default and the greatest value of Env.MaxDepth.
const (
	DefaultMaxDepth = 16
	DepthLimit      = 256
)

// unrolled binds a recursive query that is kept up to date. A plan has no cycles, so it repeats the step for
// each level up to the limit. One further level must add no row, or the query fails.
//
// With UNION, a level keeps the rows that earlier levels have too, because removing them would store all
// earlier rows again at each level. If the further level has only such rows, so would all later ones.
//
// A loop inside one operator would confine the recursion to one lane and a few shapes of query.
// Unrolling allows any step, but each level has its own operators and join state.
func (b *Binder) unrolled(cte parser.CTE, outer *scope, bind func(parser.QueryBody, *scope) Relation) Relation {
	union, depth := b.recursiveUnion(cte), cmp.Or(b.env.MaxDepth, DefaultMaxDepth)
	initial := bind(union.Left, outer)
	initial.Outputs = b.renamed(initial.Outputs, cte.Columns)
	schema := b.recordsFor(initial, nil).Schema
	var result Relation
	for i, o := range initial.Outputs {
		result.Outputs = append(result.Outputs, Output{Name: o.Name, Column: b.New(o.Name, schema.Field(i).Type)})
	}

	tooDeep := b.New("too_deep", types.Int64)
	var levels []*algebra.Node
	level := b.recursiveTerm(union.Left, initial, nil, schema)
	for {
		if !union.All {
			level.Node = level.Node.Aggregate(level.Columns())
		}
		columns := []plan.Expr{plan.Lit(max(0, len(levels)-depth)).As(tooDeep)}
		for i, o := range result.Outputs {
			level.Outputs[i].Name = o.Name
			columns = append(columns, plan.Col(level.Outputs[i].Column).As(o.Column))
		}
		levels = append(levels, level.Node.Project(columns...))
		if len(levels) > depth+1 {
			break
		}
		step := bind(union.Right, &scope{outer: outer, ctes: map[string]Relation{cte.Name.Normalized(): level}})
		b.checkStep(union, initial, step)
		if !union.All && !algebra.IsRowWise(step.Node, level.Node) {
			b.fail(union.Right, sqlstate.Unsupported, "a recursive view with UNION cannot aggregate, rank or limit "+
				"in its step: use UNION ALL with a condition that ends the recursion")
		}
		level = b.recursiveTerm(union.Right, step, nil, schema)
	}

	rows, excess := algebra.Union(levels[:depth+1]...), levels[depth+1]
	if !union.All {
		onlyThere := plan.Agg{Func: plan.MinAgg, Column: tooDeep, Name: b.New(tooDeep, types.Int64)}
		rows = algebra.Union(levels...).Aggregate(result.Columns(), onlyThere)
		excess = rows.Filter(plan.Col(onlyThere.Name).Gt(0))
	}
	message := fmt.Sprintf("the recursive query %q is deeper than %d levels: remove any cycle from its rows, "+
		"or raise the limit, as in CREATE MATERIALIZED VIEW name WITH (max_depth = %d)",
		cte.Name.Name, depth, min(2*depth, DepthLimit))
	result.Node = b.FailUnlessEmpty(rows.Project(algebra.Refs(result.Columns())...), excess, message)
	return result
}
