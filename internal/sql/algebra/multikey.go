package algebra

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A join without an equality is a nested loop. It can still be made of hash joins if a row has several keys:
// the elements of an array, or one key for each branch of an OR. In both forms, each matching pair must appear
// exactly once.
//
// Each branch stores both inputs. A join operator with several keys for each row would avoid that,
// but would have to count matches across lanes.

// maxBranches bounds the joins for one OR. Each stores both inputs.
const maxBranches = 8

// hashMultikey returns a nested loop in terms of hash joins, or else n.
func (o *optimizer) hashMultikey(n *Node) *Node {
	if !o.isMultikey(n) {
		return n
	}
	if m, ok := o.findMembership(n); ok && (n.Kind == plan.InnerJoin || m.side == 1) {
		return o.joinElements(n, m)
	}
	if n.Kind == plan.InnerJoin {
		return o.joinBranches(n)
	}
	return o.joinThroughDomain(n)
}

// isMultikey reports whether hashMultikey rewrites n.
func (o *optimizer) isMultikey(n *Node) bool {
	if n.Op != JoinOp || n.Kind == plan.FullJoin || hasEquality(n) {
		return false
	}
	_, hasArray := o.findMembership(n)
	if branches, _ := o.findBranches(n); !hasArray && branches == nil {
		return false
	}
	left, right := n.Inputs[0], n.Inputs[1]
	isCheap := left.AtMostOneRow() || right.AtMostOneRow()
	// The lowering must see the join as it is, to bound its state.
	usesTime := o.comparesTimes(n.Exprs) && hasEventTime(left) && hasEventTime(right)
	return !isCheap && !usesTime && (n.Kind == plan.InnerJoin || o.suitsDomain(n))
}

// suitsDomain reports whether one row may stand for all left rows that are equal in the columns that the
// condition reads. It would count as one failure, and could not tell -0 from 0.
func (o *optimizer) suitsDomain(join *Node) bool {
	return o.IsTotal(join.Exprs...) && !slices.ContainsFunc(join.reads(), func(c string) bool {
		return join.Inputs[0].Has(c) && o.hasFloat(c)
	})
}

func (c *Columns) hasFloat(column string) bool {
	return types.Contains(c.Type(column), func(t arrow.DataType) bool { return arrow.IsFloating(t.ID()) })
}

func hasEquality(join *Node) bool {
	keys, _ := joinKeys(join)
	return len(keys) > 0
}

// membership is the condition value = ANY (array) of a join.
type membership struct {
	value, array plan.Expr
	side         int // the input that has the array
	index        int // among the conditions
}

func (o *optimizer) findMembership(join *Node) (m membership, ok bool) {
	if !o.applies(plan.ArrayJoinRule) {
		return m, false
	}
	for i, e := range join.Exprs {
		if e.Func != "any" || e.Args[0].Lit.Str != "=" {
			continue
		}
		value, array := e.Args[1], e.Args[2]
		for side, in := range join.Inputs {
			if !readsOnly(array, in) || !readsOnly(value, join.Inputs[1-side]) || !o.IsTotal(value, array) {
				continue
			}
			list, isList := o.MustTypeOf(array).(*arrow.ListType)
			if isList && hasSameEquality(o.MustTypeOf(value), list.Elem()) {
				return membership{value, array, side, i}, true
			}
		}
	}
	return m, false
}

// hasSameEquality reports whether a value of type a equals at most one of several distinct values of type b.
// A float does not: it equals all bigints that round to it.
func hasSameEquality(a, b arrow.DataType) bool {
	isPlainText := func(t arrow.DataType) bool { return t.ID() == arrow.STRING || types.Is(t, types.Varchar) }
	switch {
	case types.IsNested(a), arrow.IsFloating(a.ID()): // the bytes of equal values differ, as in 0 and -0
		return false
	case isPlainText(a) && isPlainText(b):
		return true
	}
	return interchangeable(a, b) || arrow.TypeEqual(a, b)
}

// joinElements joins on the distinct elements of the array. That multiplies the rows of its input, whose
// unmatched rows therefore must not be part of the result.
func (o *optimizer) joinElements(n *Node, m membership) *Node {
	element := o.New("element", o.MustTypeOf(m.array).(*arrow.ListType).Elem())
	join := n.with(slices.Clone(n.Inputs)...)
	join.Inputs[m.side] = &Node{Op: UnnestOp, Inputs: []*Node{n.Inputs[m.side]},
		Exprs: []plan.Expr{plan.Call("array_distinct", m.array).As(element)}}
	join.Exprs = slices.Clone(n.Exprs)
	join.Exprs[m.index] = m.value.Eq(plan.Col(element))
	return join.Project(Refs(n.Columns())...)
}

// findBranches returns the branches of an OR that all have a key, and the other conditions of the join.
func (o *optimizer) findBranches(join *Node) (branches, others []plan.Expr) {
	if !o.applies(plan.OrJoinRule) {
		return nil, nil
	}
	lacksKey := func(branch plan.Expr) bool {
		alone := join.Inputs[0].Join(plan.InnerJoin, join.Inputs[1], branch)
		_, hasArray := o.findMembership(alone)
		return !hasArray && !hasEquality(alone)
	}
	for i, e := range join.Exprs {
		branches = nil
		for _, branch := range operands(plan.OpOr, e) {
			branches = append(branches, o.splitIn(branch)...)
		}
		isShortOr := len(branches) > 1 && len(branches) <= maxBranches
		if isShortOr && !slices.ContainsFunc(branches, lacksKey) && o.IsTotal(e) {
			return branches, slices.Delete(slices.Clone(join.Exprs), i, i+1)
		}
	}
	return nil, nil
}

// splitIn returns x IN (a, b) as x = a and x = b, and any other condition as it is.
func (c *Columns) splitIn(e plan.Expr) (equalities []plan.Expr) {
	if e.Func != "in" {
		return []plan.Expr{e}
	}
	for _, candidate := range e.Args[1:] {
		// IN gives its operands a common type, and a literal has none of its own.
		if len(candidate.Columns()) == 0 || !hasSameEquality(c.MustTypeOf(e.Args[0]), c.MustTypeOf(candidate)) {
			return []plan.Expr{e}
		}
		equalities = append(equalities, e.Args[0].Eq(candidate))
	}
	return equalities
}

// joinBranches returns an inner join as the union of one join for each branch. A pair belongs to the first
// branch that is true for it.
func (o *optimizer) joinBranches(n *Node) *Node {
	branches, others := o.findBranches(n)
	var joins []*Node
	var noneBefore []plan.Expr
	for _, branch := range branches {
		o.Spend(len(n.Columns()))
		join := n.Inputs[0].Join(plan.InnerJoin, n.Inputs[1], slices.Concat([]plan.Expr{branch}, noneBefore, others)...)
		if m, ok := o.findMembership(join); ok && !hasEquality(join) {
			join = o.joinElements(join, m)
		}
		joins = append(joins, join)
		noneBefore = append(noneBefore, plan.Coalesce(branch, false).Not())
	}
	return Union(joins...)
}

// joinThroughDomain reduces a left, semi or anti join to an inner one. As for a correlated subquery, the
// distinct values that the condition reads on the left find their matches. Each left row then looks up its own.
func (o *optimizer) joinThroughDomain(n *Node) *Node {
	left, right := n.Inputs[0], n.Inputs[1]
	d := &decorrelator{Columns: o.Columns, left: left, outer: setOf(left.Columns())}
	outer, _ := partition(n.reads(), func(c string) bool { return d.outer[c] })
	domain := d.domain(outer)
	matches := o.hashMultikey(domain.node.Join(plan.InnerJoin, right, d.rewrite(domain, n.Exprs)...))
	if n.testsExistence() { // the last join would otherwise store every pair
		matches = matches.Aggregate(domain.columns())
	}
	return left.Join(n.Kind, matches, d.matchesOuter(domain)...).Project(Refs(n.Columns())...)
}
