package algebra

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// minDimensions is the size of the smallest star that becomes a delta join. With fewer dimensions, its indexes
// would take about as much space as the one intermediate result that it saves.
const minDimensions = 3

// star describes a node as facts that refer to the keys of dimensions, followed by filters.
type star struct {
	facts      *Node
	dimensions []*Node
	kinds      []plan.JoinKind // by dimension
	equalities []plan.Expr     // each between a column of the facts and one of a dimension
	filters    [][]plan.Expr   // lists of conjuncts; an earlier one may guard a later one
}

// joinStars replaces chains of joins, which would each store the facts with the dimensions so far, by delta joins.
func (o *optimizer) joinStars(root *Node) *Node {
	stars := o.findStars(root)
	if len(stars) == 0 {
		return root
	}
	return replaceOutermost(root, func(n *Node) bool { return stars[n] != nil }, func(n *Node) *Node {
		s := stars[n]
		id, _ := o.identifier(s.facts)
		joined := &Node{Op: DeltaJoinOp, Inputs: append([]*Node{s.facts}, s.dimensions...), Keys: id}
		joined.Kinds, joined.Exprs = s.kinds, s.equalities
		for _, conjuncts := range s.filters {
			joined = joined.Filter(conjuncts...)
		}
		return joined.Project(Refs(n.Columns())...)
	})
}

// findStars describes the nodes that could be delta joins.
func (o *optimizer) findStars(root *Node) map[*Node]*star {
	if !o.HasCheckpoints || !o.applies(plan.DeltaJoinRule) || o.Type(plan.RevisedColumn) != nil {
		return nil
	}
	stars, parents := map[*Node]*star{}, countParents(root)
	below := func(in *Node) *star {
		if parents[in] > 1 {
			return nil
		}
		return stars[in]
	}
	for _, n := range Postorder(root) {
		o.Spend(len(n.Columns()))
		stars[n] = o.starOf(n, below)
	}
	maps.DeleteFunc(stars, func(_ *Node, s *star) bool { return s == nil || len(s.dimensions) < minDimensions })
	return stars
}

// prefersDeltaJoin reports whether a plan has a star whose delta joins, one for each statement that has it, take
// less space than one shared chain of joins. Each takes about two copies of the facts, and the chain takes one
// for each dimension. wanted has the arrangements of the plan.
func (o *optimizer) prefersDeltaJoin(root *Node, wanted []*plan.Arrangement) bool {
	users, level := 1, 0
	for _, a := range wanted {
		if a.Join != nil && a.Level > level {
			users, level = o.Arrangements.Users(a), a.Level
		}
	}
	isCheaper := func(s *star) bool { return 2*users <= len(s.dimensions) }
	return slices.ContainsFunc(slices.Collect(maps.Values(o.findStars(root))), isCheaper)
}

// identifier returns the columns by which a delta join finds a fact. Its result would be right even if they
// were not unique.
func (o *optimizer) identifier(facts *Node) (key []string, ok bool) {
	keys := o.estimates.uniqueKeys(facts)
	i := slices.IndexFunc(keys, func(key []string) bool { return len(key) > 0 })
	if i < 0 {
		return nil, false
	}
	return keys[i], true
}

// starOf returns the description of n, or nil if it has none. below describes an input, unless
// another node reads it too.
func (o *optimizer) starOf(n *Node, below func(*Node) *star) *star {
	switch {
	case slices.Contains(n.reads(), Now):
		return nil
	case n.Op == ProjectOp && n.PassesThrough(n.Columns()):
		return below(n.Inputs[0])
	case n.Op == FilterOp && below(n.Inputs[0]) != nil:
		s := *below(n.Inputs[0])
		s.filters = append(slices.Clip(s.filters), n.Exprs)
		return &s
	case n.Op != JoinOp || n.Kind == plan.FullJoin:
		return nil
	}
	// Extending a star is better than beginning another.
	var begun *star
	for side, in := range n.Inputs {
		if !o.refersToDimension(n, side) {
			continue
		}
		if s := below(in); s != nil {
			if s = s.join(n, side); s != nil {
				return s
			}
		}
		if _, ok := o.identifier(in); ok && begun == nil {
			begun = (&star{facts: in}).join(n, side)
		}
	}
	return begun
}

// refersToDimension reports whether an input of a join can be the facts of a delta join.
func (o *optimizer) refersToDimension(join *Node, side int) bool {
	keys, residual := joinKeys(join)
	if join.Kind != plan.InnerJoin && (side == 1 || residual != nil) {
		return false
	}
	var columns [2][]string
	for _, k := range keys {
		if !o.equatesKeyColumns(k) {
			return false
		}
		for i, e := range k.sides {
			if slices.Contains(columns[i], e.Column) {
				return false
			}
			columns[i] = append(columns[i], e.Column)
		}
	}
	// If the dimension never changes, an ordinary join need not store a fact that has found its row.
	changes := slices.ContainsFunc(Scans(join.Inputs[1-side]), func(n *Node) bool { return n.Table.Changing })
	isTimed := slices.ContainsFunc(Scans(join), func(n *Node) bool { return n.Table.EventTime != "" })
	hasOneMatch := join.testsExistence() || o.estimates.joinsOnKeyOf(join, 1-side)
	return keys != nil && changes && !isTimed && hasOneMatch
}

// join returns s with the other input of a join as a dimension, or nil if that is impossible.
func (s star) join(n *Node, side int) *star {
	dimension := n.Inputs[1-side]
	keys, residual := joinKeys(n)
	var equalities []plan.Expr
	var references []string
	for _, k := range keys {
		equalities, references = append(equalities, k.condition), append(references, k.sides[side].Column)
	}
	if residual != nil {
		s.filters = append(slices.Clip(s.filters), residual)
	}
	// A projection may have dropped a column that the dimension has too, if both read the same node.
	for _, in := range append([]*Node{s.facts}, s.dimensions...) {
		if slices.ContainsFunc(dimension.Columns(), func(c string) bool { return in.Has(c) }) {
			return nil
		}
	}
	if s.facts.Has(references...) {
		s.dimensions, s.kinds = append(slices.Clip(s.dimensions), dimension), append(slices.Clip(s.kinds), n.Kind)
		s.equalities = slices.Concat(s.equalities, equalities)
		return &s
	}
	// In a snowflake, a dimension refers to another. Their join is much smaller than one with the facts.
	i := slices.IndexFunc(s.dimensions, func(d *Node) bool { return d.Has(references...) })
	if i < 0 || (s.kinds[i] != plan.InnerJoin && n.Kind != plan.LeftJoin) {
		return nil
	}
	s.dimensions = slices.Clone(s.dimensions)
	s.dimensions[i] = s.dimensions[i].Join(n.Kind, dimension, equalities...)
	return &s
}
