package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/parser"
)

// maxGroupingSets bounds the operators of a query, which has one aggregation for each set.
const maxGroupingSets = 256

func (k *block) groupBy(list []parser.Expr, items []item) {
	k.grouping.sets = [][]int{nil}
	for _, tree := range list {
		k.grouping.sets = k.product(tree, k.grouping.sets, k.groupingSets(tree, items))
	}
}

func (k *block) product(at node, a, b [][]int) (sets [][]int) {
	if len(a)*len(b) > maxGroupingSets {
		k.fail(at, parser.TooComplex, "the query has more than %d grouping sets", maxGroupingSets)
	}
	for _, x := range a {
		for _, y := range b {
			sets = append(sets, slices.Concat(x, y))
		}
	}
	return sets
}

// groupingSets expands one item of GROUP BY.
func (k *block) groupingSets(tree parser.Expr, items []item) (sets [][]int) {
	o, ok := tree.(*parser.Operation)
	if !ok || !slices.Contains([]string{"row", "rollup", "cube", "grouping sets"}, o.Op) {
		return [][]int{{k.groupKey(tree, items)}}
	}
	prefix := [][]int{nil}
	if o.Op != "grouping sets" {
		sets = prefix
	}
	for _, arg := range o.Args {
		next := k.groupingSets(arg, items)
		switch o.Op {
		case "row":
			sets = k.product(o, sets, next)
		case "cube":
			sets = k.product(o, sets, append(next, nil))
		case "rollup":
			prefix = k.product(o, prefix, next)
			sets = slices.Concat(prefix, sets)
		default:
			sets = slices.Concat(sets, next)
		}
	}
	return sets
}

// groupKey returns the index of an expression among the keys. Unlike in ORDER BY, a column of FROM takes
// precedence over an alias.
func (k *block) groupKey(tree parser.Expr, items []item) int {
	if n, ok := tree.(*parser.Name); ok && Find(k.scope.columns, outputName, n.Parts[0]) != nil {
		items = nil
	}
	e, g := k.outputOrExpr(clause{name: "GROUP BY"}, tree, items), &k.grouping
	for _, c := range e.Columns() {
		if slices.ContainsFunc(g.calls, func(a call) bool { return a.agg.Name == c }) || k.windows.defines(c) {
			k.fail(tree, parser.GroupingError, "aggregates and window functions are not allowed in GROUP BY")
		}
	}
	if g.index(e) < 0 {
		g.keys = append(g.keys, item{"key", e, tree})
	}
	return g.index(e)
}

func (k *block) groupingCall(c *parser.Call) plan.Expr {
	m := mask{column: k.New("grouping", types.Int64)}
	for _, arg := range c.Args {
		m.args = append(m.args, item{expr: k.in(clause{name: "grouping"}, arg), at: arg})
	}
	// Like an aggregate, the call belongs to the innermost query whose columns it reads.
	for s := k.scope; s != nil; s = s.outer {
		if s.block != nil && slices.ContainsFunc(m.args, func(arg item) bool {
			return slices.ContainsFunc(arg.expr.Columns(), func(c string) bool { return s.block.input.Has(c) })
		}) {
			k = s.block
			break
		}
	}
	if !k.clause.aggregates || len(c.Args) == 0 || len(c.Args) > 31 {
		k.fail(c, parser.GroupingError, "grouping takes 1 to 31 keys of GROUP BY, where an aggregate is allowed")
	}
	k.grouping.masks, k.narrow[m.column] = append(k.grouping.masks, m), true
	return plan.Col(m.column)
}

// aggregate builds the aggregation. Each grouping set has its own, over the same input.
func (k *block) aggregate() {
	g := &k.grouping
	k.addGroupedSets()
	k.addDependentKeys()
	columns := []string{}
	for _, key := range g.keys {
		columns = append(columns, k.column(key.at, key.name, key.expr))
	}
	var aggs []plan.Agg
	for _, c := range g.calls {
		aggs = append(aggs, k.columnsFor(c))
	}
	var branches []*algebra.Node
	for _, set := range g.sets {
		var keys []string
		var extra []plan.Expr
		for i, c := range columns {
			if slices.Contains(set, i) {
				keys = append(keys, c)
			} else {
				extra = append(extra, plan.Cast(nil, k.Type(c)).As(c))
			}
		}
		for _, m := range g.masks {
			extra = append(extra, plan.Lit(k.maskOf(m, set)).As(m.column))
		}
		branches = append(branches, k.node.Aggregate(keys, aggs...).Extend(extra...))
	}
	k.node, k.computed, g.columns = algebra.Union(branches...), nil, columns
}

func (k *block) maskOf(m mask, set []int) (bits int64) {
	for _, arg := range m.args {
		i := k.grouping.index(arg.expr)
		if i < 0 {
			k.fail(arg.at, parser.GroupingError, "the arguments of grouping must be keys of GROUP BY")
		}
		bits *= 2
		if !slices.Contains(set, i) {
			bits++
		}
	}
	return bits
}

// addDependentKeys groups by the other columns of a table if the query groups by its primary key.
func (k *block) addDependentKeys() {
	g := &k.grouping
	for _, t := range k.scope.tables {
		if len(g.sets) != 1 || t.key == nil ||
			slices.ContainsFunc(t.key, func(c string) bool { return g.index(plan.Col(c)) < 0 }) {
			continue
		}
		for _, c := range append(slices.Clip(t.columns), Output{Name: "present", Column: t.present}) {
			if e := plan.Col(c.Column); g.index(e) < 0 && k.mentions[c.Column] != nil {
				g.sets[0], g.keys = append(g.sets[0], len(g.keys)), append(g.keys, item{c.Name, e, g.keys[0].at})
			}
		}
	}
}
