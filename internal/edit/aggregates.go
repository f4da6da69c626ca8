package edit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Accumulators are stored under names that never change; see plan.Agg.State. An aggregate that an edit
// adds gets a name that no stored row has, and so reads as empty. It is null in the windows that
// were open; see plan.Agg.NullIfPartial.

// hasAccumulators reports whether a node stores its aggregates. For an over, see keepsRunningResults.
func hasAccumulators(n *plan.Node) bool { return n.Aggregate != nil || n.Window != nil }

// callOf returns everything that determines the state of an aggregate of n, as one expression.
func callOf(n *plan.Node, a plan.Agg) plan.Expr {
	e := plan.Expr{Part: fmt.Sprint(a.Func, a.Distinct, a.Shape)}
	if n.Aggregate != nil && aggfunc.IsOrderedSet(a.Func) { // a group stores the result for its fraction
		e.Part += fmt.Sprint(" at ", a.Quantile)
	}
	for _, column := range []string{a.Column, a.By} {
		if column != "" {
			e.Args = append(e.Args, plan.Col(column))
		}
	}
	for _, o := range a.OrderBy {
		e.Part = fmt.Sprint(e.Part, o.Descending, o.NullsFirst)
		e.Args = append(e.Args, plan.Col(o.Column))
	}
	if a.Filter != nil {
		e.Part += " where"
		e.Args = append(e.Args, *a.Filter)
	}
	return e
}

// aggregateMatch pairs the aggregates of a node with the aggregates of the stored node that it
// continues.
type aggregateMatch struct {
	from      []int // by aggregate: the index of the stored aggregate, or -1
	isInexact bool  // the argument of some aggregate has the same formula, but stems from other rows
}

func (m aggregateMatch) addsAny() bool { return slices.Contains(m.from, -1) }

// matchAggregates pairs aggregates by their digests, so that they may be renamed and reordered.
func (c *comparison) matchAggregates(n, s *plan.Node) aggregateMatch {
	m := aggregateMatch{from: slices.Repeat([]int{-1}, len(n.Aggs()))}
	pair := func(matches func(k, i int) bool) (found bool) {
		for k := range n.Aggs() {
			for i := 0; i < len(s.Aggs()) && m.from[k] < 0; i++ {
				if !slices.Contains(m.from, i) && matches(k, i) {
					m.from[k], found = i, true
				}
			}
		}
		return found
	}
	sameName := func(k, i int) bool { return n.Aggs()[k].Name == s.Aggs()[i].Name }
	sameDigest := func(k, i int) bool {
		return (k == i && c.areIdentical(n, s)) || c.next.accumulator(n, k) == c.stored.accumulator(s, i)
	}
	pair(func(k, i int) bool { return sameName(k, i) && sameDigest(k, i) })
	pair(sameDigest)
	// A changed filter upstream applies to new rows, and does not reset the aggregate.
	sameFormula := func(k, i int) bool { return c.formulas.next.accumulator(n, k) == c.formulas.stored.accumulator(s, i) }
	keepsName := pair(func(k, i int) bool { return sameName(k, i) && sameFormula(k, i) })
	m.isInexact = pair(sameFormula) || keepsName
	return m
}

// whyNotAggregates explains why the aggregates of a node cannot use the groups of a stored node, or returns "".
func (c *comparison) whyNotAggregates(n, s *plan.Node, m aggregateMatch) string {
	switch {
	case !m.addsAny():
		return ""
	case c.next.input(n, 0).Changelog:
		return "a new aggregate would get retractions of rows that it has not counted"
	case len(s.Aggs()) > 0 && slices.Max(m.from) < 0:
		return "none of its aggregates is computed as before"
	}
	return ""
}

// countsBranchesApart reports whether a stored node aggregates literals that tag the branches of a
// union, as INTERSECT does. Its accumulators would be wrong if two branches had changed places.
func (c *comparison) countsBranchesApart(s *plan.Node) bool {
	for k := range s.Aggs() {
		if c.formulas.stored.isTag[c.formulas.stored.accumulator(s, k)] {
			return true
		}
	}
	return false
}

// keepsRunningResults reports whether an over can use the accumulators of a stored over. A frame with an unbounded
// start has these instead of its rows, and stores them by position.
func (c *comparison) keepsRunningResults(n, s *plan.Node) bool {
	isAccumulator := func(column *pb.Column) bool { return column.Aggregate != nil }
	if !s.Over.AppendOnly || !slices.ContainsFunc(c.stored.tables[s.Name][0].Columns, isAccumulator) {
		return true
	}
	if len(n.Aggs()) != len(s.Aggs()) {
		return false
	}
	for k := range n.Aggs() {
		if c.formulas.next.accumulator(n, k) != c.formulas.stored.accumulator(s, k) {
			return false
		}
	}
	return true
}

// nameAccumulators gives the aggregates of a node the accumulators of the stored node that it continues.
func (c *comparison) nameAccumulators(node, s *plan.Node, m aggregateMatch) {
	isSameList := len(m.from) == len(s.Aggs()) && !m.addsAny() && slices.IsSorted(m.from)
	for k, i := range m.from {
		a := &node.Aggs()[k]
		if i < 0 {
			a.State = fmt.Sprintf("e%d-%d-%d", c.manifest.Term, c.manifest.Epoch, k)
			a.Partial, a.NullIfPartial = true, hasWindows(node)
			continue
		}
		was := s.Aggs()[i]
		a.Partial, a.NullIfPartial = was.Partial, was.NullIfPartial
		a.State = s.StateOf(i)
		if isSameList { // the default names still apply, if they did
			a.State = was.State
		}
	}
}

// hasWindows reports whether the groups of an aggregation close.
func hasWindows(n *plan.Node) bool { return n.Window != nil || n.ClosesAt != "" }

// isPartial reports whether a column of a node is an aggregate that lacks earlier rows.
func isPartial(n *plan.Node, column string) bool {
	return slices.ContainsFunc(n.Aggs(), func(a plan.Agg) bool { return a.Partial && a.Name == column })
}

func sameJSON(a, b any) bool {
	x, errA := json.Marshal(a)
	y, errB := json.Marshal(b)
	return errA == nil && errB == nil && bytes.Equal(x, y)
}
