package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// maxGroupingSets bounds the operators of a query, which has one aggregation for each set.
const maxGroupingSets = 256

// groupTerm is one occurrence of an expression in GROUP BY.
type groupTerm struct {
	item
	output int // the index of the item of the select list that it stands for, or -1
}

func (k *block) groupBy(list []parser.Expr, items []item) {
	var terms []groupTerm
	addTerm := func(tree parser.Expr) int {
		terms = append(terms, k.groupTerm(tree, items))
		return len(terms) - 1
	}
	sets := [][]int{nil} // of indices into terms
	for _, tree := range list {
		sets = k.product(tree, sets, k.groupingSets(tree, addTerm))
	}
	if len(sets) > 1 {
		k.separateEqualOutputs(terms, items)
	}
	g := &k.grouping
	keyOf := make([]int, len(terms))
	for i, term := range terms {
		// A window operator can group only by bounds, from which the time follows.
		if end, ok := k.endOfWindowTime(term.expr); ok && len(sets) == 1 {
			term.expr = plan.Col(end)
		}
		if g.index(term.expr) < 0 {
			g.keys = append(g.keys, term.item)
		}
		keyOf[i] = g.index(term.expr)
	}
	g.sets = make([][]int, len(sets))
	for i, set := range sets {
		for _, term := range set {
			g.sets[i] = append(g.sets[i], keyOf[term])
		}
	}
}

// dropDuplicateSets applies GROUP BY DISTINCT.
func (g *grouping) dropDuplicateSets() {
	var distinct [][]int
	for _, set := range g.sets {
		set = slices.Compact(slices.Sorted(slices.Values(set)))
		if !slices.ContainsFunc(distinct, func(known []int) bool { return slices.Equal(known, set) }) {
			distinct = append(distinct, set)
		}
	}
	g.sets = distinct
}

// separateEqualOutputs gives an item of the select list a column of its own if GROUP BY has both it and
// an earlier, equal item. In SELECT id AS a, id AS b ... GROUP BY a, ROLLUP (b), only b becomes null.
func (k *block) separateEqualOutputs(terms []groupTerm, items []item) {
	for i, it := range slices.Backward(items) {
		isGrouped := slices.ContainsFunc(terms, func(t groupTerm) bool { return t.output == i })
		if !isGrouped || !slices.ContainsFunc(terms, func(t groupTerm) bool {
			return t.output < i && algebra.Equal(t.expr, it.expr)
		}) {
			continue
		}
		column := k.define(it.name, it.expr)
		k.deferred[column.Name] = &deferred{at: it.at, value: column}
		items[i].expr = plan.Col(column.Name)
		for t := range terms {
			if terms[t].output == i {
				terms[t].expr = items[i].expr
			}
		}
	}
}

func (k *block) product(at node, a, b [][]int) (sets [][]int) {
	if len(a)*len(b) > maxGroupingSets {
		k.fail(at, sqlstate.TooComplex, "the query has more than %d grouping sets", maxGroupingSets)
	}
	for _, x := range a {
		for _, y := range b {
			sets = append(sets, slices.Concat(x, y))
		}
	}
	return sets
}

// groupingSets expands one item of GROUP BY. addTerm binds an expression, and returns its index.
func (k *block) groupingSets(tree parser.Expr, addTerm func(parser.Expr) int) (sets [][]int) {
	o, ok := tree.(*parser.Operation)
	if !ok || !slices.Contains([]string{"row", "rollup", "cube", "grouping sets"}, o.Op) {
		return [][]int{{addTerm(tree)}}
	}
	prefix := [][]int{nil}
	if o.Op != "grouping sets" {
		sets = prefix
	}
	for _, arg := range o.Args {
		next := k.groupingSets(arg, addTerm)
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

// groupTerm binds an expression of GROUP BY. Unlike in ORDER BY, a column of FROM takes precedence over
// an alias.
func (k *block) groupTerm(tree parser.Expr, items []item) groupTerm {
	in, output := clause{name: "GROUP BY", sets: true}, -1
	if n, ok := tree.(*parser.Name); !ok || Find(k.scope.columns, outputName, n.Parts[0]) == nil {
		output = k.outputIndex(in, tree, items)
	}
	var e plan.Expr
	if output >= 0 {
		e = items[output].expr
	} else {
		e = k.in(in, tree)
		output = slices.IndexFunc(items, func(it item) bool { return algebra.Equal(it.expr, e) })
	}
	g := &k.grouping
	for _, c := range e.Columns() {
		if slices.ContainsFunc(g.calls, func(a call) bool { return a.agg.Name == c }) || k.windows.defines(c) {
			k.fail(tree, sqlstate.GroupingError, "aggregates and window functions are not allowed in GROUP BY")
		}
	}
	k.checkComparable(tree, e)
	return groupTerm{item{"key", e, tree}, output}
}

func (k *block) groupingCall(c *parser.Call) plan.Expr {
	m := mask{column: k.New("grouping", types.Int32)}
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
		k.fail(c, sqlstate.GroupingError, "grouping takes 1 to 31 keys of GROUP BY, where an aggregate is allowed")
	}
	k.grouping.masks = append(k.grouping.masks, m)
	return plan.Col(m.column)
}

// aggregate builds the aggregation. Each grouping set has its own, over the same input.
func (k *block) aggregate() {
	g := &k.grouping
	k.addGroupedSets()
	aggs := k.addDependentKeys()
	columns := []string{}
	for _, key := range g.keys {
		columns = append(columns, k.column(key.at, key.name, key.expr))
	}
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
	for _, arg := range g.direct {
		if len(g.sets) > 1 {
			k.unsupported(arg.at, "with grouping sets, a rank of a value that is not a constant")
		}
		k.ready(arg.at, arg.expr) // fails for a column that is not grouped
	}
}

func (k *block) maskOf(m mask, set []int) (bits int32) {
	for _, arg := range m.args {
		i := k.grouping.index(arg.expr)
		if i < 0 {
			k.fail(arg.at, sqlstate.GroupingError, "the arguments of grouping must be keys of GROUP BY")
		}
		bits *= 2
		if !slices.Contains(set, i) {
			bits++
		}
	}
	return bits
}

// addDependentKeys groups by the other columns of a table if every grouping set has its primary key.
// For an excluded column, it returns an aggregate instead, which counts only if the result needs it.
func (k *block) addDependentKeys() (aggs []plan.Agg) {
	g := &k.grouping
	isLacking := func(column string) bool {
		key := g.index(plan.Col(column))
		return slices.ContainsFunc(g.sets, func(set []int) bool { return !slices.Contains(set, key) })
	}
	for _, t := range k.scope.tables {
		if t.key == nil || slices.ContainsFunc(t.key, isLacking) {
			continue
		}
		for _, c := range append(slices.Clip(t.columns), Output{Name: "present", Column: t.present}) {
			e := plan.Col(c.Column)
			if g.index(e) >= 0 || k.mentions[c.Column] == nil {
				continue
			}
			if k.excluded[c.Column] != "" {
				aggs = append(aggs, plan.Agg{Func: plan.MaxAgg, Column: c.Column, Name: c.Column})
				continue
			}
			for i := range g.sets {
				g.sets[i] = append(g.sets[i], len(g.keys))
			}
			g.keys = append(g.keys, item{c.Name, e, g.keys[0].at})
		}
	}
	return aggs
}
