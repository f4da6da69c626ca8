package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// equivalence partitions columns into classes of equal columns. It is a union-find structure.
type equivalence map[string]string

// class returns the representative of the class of a column.
func (q equivalence) class(column string) string {
	parent, ok := q[column]
	if !ok {
		return column
	}
	q[column] = q.class(parent)
	return q[column]
}

// add merges the classes of the operands of an equality, and reports whether they were different.
func (q equivalence) add(equality plan.Expr) bool {
	a, b := q.class(equality.Args[0].Column), q.class(equality.Args[1].Column)
	if a != b {
		q[b] = a
	}
	return a != b
}

// joinGraph records which inputs of a tree of inner joins refer to the keys of which others.
//
// The text of a query need not say so directly. In "a JOIN b USING (shop) JOIN c USING (shop,
// sale)", the shop of c is equated with the shop of a, although c refers to the key (shop, sale) of b.
type joinGraph struct {
	*optimizer
	equal   equivalence // by all conditions
	applied equivalence // by the conditions of the joins that have been chosen
	// hasImplied is set if two columns are equal although no condition may say so.
	hasImplied bool
	values     map[string][]plan.Expr // by column: the expressions that conditions equate it with
	isRead     map[string]bool        // the columns of these conditions
	hasTime    bool                   // of some input
}

func (o *optimizer) newJoinGraph(inputs []*Node, conditions []plan.Expr) *joinGraph {
	g := &joinGraph{optimizer: o, equal: equivalence{}, applied: equivalence{}}
	g.values, g.isRead = map[string][]plan.Expr{}, map[string]bool{}
	if len(inputs) < 3 || !o.applies(plan.JoinOrderRule) {
		return g
	}
	g.hasTime = slices.ContainsFunc(inputs, hasEventTime)
	for _, e := range conditions {
		sides, _ := equality(e)
		if g.isTransitive(e) {
			g.equal.add(e)
			g.hasImplied = g.hasImplied || g.isRead[sides[0].Column] || g.isRead[sides[1].Column]
		}
		for i, side := range sides {
			if side.Op == plan.OpCol {
				g.values[side.Column] = append(g.values[side.Column], sides[1-i])
			}
		}
		for _, column := range ColumnsOf(sides...) {
			g.isRead[column] = true
		}
	}
	return g
}

// isTransitive reports whether e equates two columns such that either may stand for the other in
// another equality.
func (g *joinGraph) isTransitive(e plan.Expr) bool {
	if !equatesColumns(e) || readsClock(e) {
		return false
	}
	if g.hasTime && g.comparesTimes([]plan.Expr{e}) {
		return false // The lowering needs the equality as it is, to bound the state of a join.
	}
	return hasSameEquality(g.Type(e.Args[0].Column), g.Type(e.Args[1].Column))
}

// equatedColumns returns the columns of n that equalities read.
func (g *joinGraph) equatedColumns(n *Node) []string {
	columns, _ := partition(n.Columns(), func(c string) bool { return g.isRead[c] })
	return columns
}

// conditionsBetween returns the conditions that read exactly two operands, by their indices in
// ascending order. It includes the result of completeKey.
func (g *joinGraph) conditionsBetween(parts []operand, conditions []plan.Expr) map[[2]int][]plan.Expr {
	owner := map[string]int{}
	for i, in := range parts {
		for _, c := range in.Columns() {
			owner[c] = i
		}
	}
	between := map[[2]int][]plan.Expr{}
	for _, e := range conditions {
		var read []int
		for _, c := range e.Columns() {
			read = append(read, owner[c])
		}
		if read = slices.Compact(slices.Sorted(slices.Values(read))); len(read) == 2 {
			between[[2]int(read)] = append(between[[2]int(read)], e)
		}
	}
	for j := 0; g.hasImplied && j < len(parts); j++ {
		g.Spend(0)
		for i := range j {
			pair := [2]int{i, j}
			if implied := g.completeKey(parts[i], parts[j], between[pair]); implied != nil {
				between[pair] = append(between[pair], implied...)
			}
		}
	}
	return between
}

// completeKey returns the implied equalities that a join needs besides on to cover a unique key of
// one operand. It returns nil if there are none, or if on suffices.
func (g *joinGraph) completeKey(a, b operand, on []plan.Expr) (fewest []plan.Expr) {
	var given []joinKey
	if on != nil {
		given, _ = joinKeys(a.Join(plan.InnerJoin, b.Node, on...))
	}
	pair := [2]operand{a, b}
	for side, in := range pair {
		for _, key := range g.estimates.uniqueKeys(in.Node) {
			_, missing := partition(key, func(column string) bool {
				return slices.ContainsFunc(given, func(k joinKey) bool { return k.sides[side].Column == column })
			})
			if len(missing) == 0 {
				return nil
			}
			implied := g.equateWith(missing, pair[1-side])
			if implied != nil && (fewest == nil || len(implied) < len(fewest)) {
				fewest = implied
			}
		}
	}
	return fewest
}

// equateWith returns an implied equality between each of some columns and a column of another
// operand, or nil if one of them has no such column.
func (g *joinGraph) equateWith(columns []string, other operand) (implied []plan.Expr) {
	for _, column := range columns {
		class := g.equal.class(column)
		i := slices.IndexFunc(other.equated, func(c string) bool { return g.equal.class(c) == class })
		if i < 0 {
			return nil
		}
		implied = append(implied, plan.Col(other.equated[i]).Eq(plan.Col(column)))
	}
	return implied
}

// apply returns the chosen join of two operands. It completes a key if it can, and omits the
// equalities that follow from the earlier joins.
func (g *joinGraph) apply(a, b operand, on []plan.Expr) operand {
	if !g.hasImplied {
		return a.join(b, on)
	}
	on = append(on, g.completeKey(a, b, on)...)
	// The equalities of a key stay in any case, so that later steps recognize the key.
	var ofKey []plan.Expr
	for side := range 2 {
		covering, _ := g.estimates.coveredKey(a.join(b, on).Node, side)
		for _, k := range covering {
			ofKey = append(ofKey, k.condition)
			if g.isTransitive(k.condition) {
				g.applied.add(k.condition)
			}
		}
	}
	var needed []plan.Expr
	for _, e := range on {
		isOfKey := slices.ContainsFunc(ofKey, func(other plan.Expr) bool { return Equal(e, other) })
		if isOfKey || !g.isTransitive(e) || g.applied.add(e) {
			needed = append(needed, e)
		}
	}
	return a.join(b, needed)
}

// findRoot returns the index of an operand from which keys lead to all others, or -1. Each of its
// rows then has at most one result, and some order of joins has no intermediate result with more
// rows.
func (g *joinGraph) findRoot(parts []operand) int {
	isExcluded := make([]bool, len(parts))
	for i := range parts {
		if isExcluded[i] {
			continue
		}
		reached := g.reachable(parts, i)
		if !slices.Contains(reached, false) {
			return i
		}
		for j := range parts { // these reach no more than i does
			isExcluded[j] = isExcluded[j] || reached[j]
		}
	}
	return -1
}

// reachable reports for each operand whether a row of parts[from] determines its row, through keys.
func (g *joinGraph) reachable(parts []operand, from int) []bool {
	g.Spend(1)
	reached, known := make([]bool, len(parts)), map[string]bool{}
	reach := func(i int) {
		reached[i] = true
		for _, c := range parts[i].equated {
			known[g.equal.class(c)] = true
		}
	}
	isKnown := func(column string) bool { return known[g.equal.class(column)] }
	isComputable := func(e plan.Expr) bool { return every(e.Columns(), isKnown) }
	isDetermined := func(column string) bool {
		return isKnown(column) || slices.ContainsFunc(g.values[column], isComputable)
	}
	isCovered := func(key []string) bool { return every(key, isDetermined) }
	reach(from)
	for grew := true; grew; {
		grew = false
		for i, in := range parts {
			if !reached[i] && slices.ContainsFunc(g.estimates.uniqueKeys(in.Node), isCovered) {
				reach(i)
				grew = true
			}
		}
	}
	return reached
}

// keepsRoot reports whether keys still lead from the root to all operands after two of them, at i <
// j, have been joined. A join hides the key of the operand that it looks up. That key may be the
// only path to a third operand, whose columns in turn lead to the join's own key.
func (g *joinGraph) keepsRoot(parts []operand, i, j int, on []plan.Expr) bool {
	if parts[i].isRoot || parts[j].isRoot {
		return true
	}
	after := slices.Clone(parts)
	after[i] = parts[i].join(parts[j], on)
	after = slices.Delete(after, j, j+1)
	root := slices.IndexFunc(after, func(in operand) bool { return in.isRoot })
	return root < 0 || !slices.Contains(g.reachable(after, root), false)
}
