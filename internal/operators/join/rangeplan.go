package join

import (
	"reflect"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
)

// rangePlan describes a join whose probes read a range of a sorted table.
//
// Each row stands for an interval, and two rows can match only if their intervals overlap. In
// "x BETWEEN lo AND hi", these are [x, x] and [lo, hi]. In "x < y", they are [x, ∞) and (-∞, y].
// The join's condition still decides each pair that a probe reads, and reports its failures.
type rangePlan struct {
	sides [2]rangeSide
	// moving is the input that a dynamicFilter holds back, or -1.
	moving int
}

// rangeSide describes the intervals of one input.
type rangeSide struct {
	// operands are the distinct expressions over this input that the inequalities compare. Those of
	// both inputs have a type that orders them as the comparisons do.
	operands  []plan.Expr
	low, high int // the ends, as indices into operands; unbounded if there is none
	isSorted  bool
	mayFail   bool // an operand may have no value
}

const unbounded = -1

// hasIntervals reports whether the table of a sorted side is an interval index. Otherwise it is
// sorted by its only operand.
func (s *rangeSide) hasIntervals() bool { return len(s.operands) > 1 }

// order describes the sort order. Manifests store the text.
func (s *rangeSide) order() string {
	var texts []string
	for _, e := range s.operands {
		texts = append(texts, e.Text())
	}
	if s.hasIntervals() {
		texts = []string{texts[s.low], texts[s.high]}
	}
	return strings.Join(texts, " to ")
}

// operand returns the index of an expression among the operands, and adds it if it is new.
func (s *rangeSide) operand(e plan.Expr) int {
	i := slices.IndexFunc(s.operands, func(other plan.Expr) bool { return reflect.DeepEqual(e, other) })
	if i < 0 {
		i, s.operands = len(s.operands), append(s.operands, e)
	}
	return i
}

// inequality is a conjunct that compares an expression over each input.
type inequality struct {
	operands [2]plan.Expr // by input
	lesser   int          // the input whose operand must not be greater; -1 for <>
	position int          // among the conjuncts
}

// planRanges returns nil unless the join asks for sorted tables, and its condition has a use for
// them.
func (j *joinPlan) planRanges() *rangePlan {
	if j.spec.Where == nil || j.bounded {
		return nil
	}
	for _, s := range j.sides {
		// Rows that expire are sorted by time. With a unique side, a probe must find any row of its
		// key.
		if !s.isOrdered || s.expiry.ends() || s.unique {
			return nil
		}
	}
	conjuncts := j.where.Conjuncts()
	found := j.inequalities(conjuncts)
	if p := j.planDynamicFilter(conjuncts, found); p != nil || !j.spec.Sorted {
		return p
	}
	p := j.bestRanges(conjuncts, found)
	if p != nil {
		p.sides[0].isSorted, p.sides[1].isSorted = !j.spec.Current, true
	}
	return p
}

// inequalities returns the conjuncts that compare the inputs.
func (j *joinPlan) inequalities(conjuncts []plan.Expr) (found []inequality) {
	for position, e := range conjuncts {
		for first := 0; first < 2 && e.IsInequality(); first++ {
			if !j.readsOnly(e.Args[0], first) || !j.readsOnly(e.Args[1], 1-first) {
				continue
			}
			c := inequality{lesser: -1, position: position}
			c.operands[first], c.operands[1-first] = e.Args[0].As(""), e.Args[1].As("")
			switch e.Op {
			case plan.OpLt, plan.OpLe:
				c.lesser = first
			case plan.OpGt, plan.OpGe:
				c.lesser = 1 - first
			}
			found = append(found, c)
		}
	}
	return found
}

// planDynamicFilter returns nil unless the join asks for a dynamic filter, and one would be exact.
func (j *joinPlan) planDynamicFilter(conjuncts []plan.Expr, found []inequality) *rangePlan {
	moving := slices.Index(j.spec.Names[:], j.spec.DynamicFilter)
	if moving < 0 || j.spec.DynamicFilter == "" || j.spec.Current || len(found) < len(conjuncts) {
		return nil
	}
	// An update of the moving input must leave the output of a row alone if it matches before and
	// after.
	m := &j.sides[moving]
	isTimed := j.names.in[0].Timed && j.names.in[1].Timed
	isOutput := len(j.out.reads[moving]) > 0 || j.out.copiesFrom(moving)
	if !m.retracts || m.dependsOnMatch || isTimed || isOutput {
		return nil
	}
	p := j.rangesOf(conjuncts, found...)
	if p == nil || p.sides[1-moving].hasIntervals() {
		return nil
	}
	p.moving, p.sides[1-moving].isSorted = moving, true
	return p
}

// bestRanges chooses among the inequalities. It prefers two that bound one value, then any two in
// opposite directions, and then a single one.
func (j *joinPlan) bestRanges(conjuncts []plan.Expr, found []inequality) (best *rangePlan) {
	found = slices.DeleteFunc(found, func(c inequality) bool { return c.lesser < 0 })
	for i, first := range found {
		for _, second := range found[i+1:] {
			if first.lesser == second.lesser {
				continue
			}
			p := j.rangesOf(conjuncts, first, second)
			if p != nil && (!p.sides[0].hasIntervals() || !p.sides[1].hasIntervals()) {
				return p
			}
			if best == nil {
				best = p
			}
		}
	}
	for i := 0; best == nil && i < len(found); i++ {
		best = j.rangesOf(conjuncts, found[i])
	}
	return best
}

// rangesOf returns the intervals that some inequalities define, or nil if they cannot be used.
func (j *joinPlan) rangesOf(conjuncts []plan.Expr, chosen ...inequality) *rangePlan {
	// The failure of a pair is retracted by whichever row leaves first, so the probes of both rows
	// must agree on it. They may read different pairs outside the ranges, which therefore must not
	// fail.
	for position, e := range conjuncts[:chosen[len(chosen)-1].position] {
		isChosen := slices.ContainsFunc(chosen, func(c inequality) bool { return c.position == position })
		if !isChosen && !e.OnlyCompares() {
			return nil
		}
	}
	common, ok := j.comparedType(chosen)
	if !ok {
		return nil
	}
	p := &rangePlan{moving: -1}
	for i := range p.sides {
		s := &p.sides[i]
		s.low, s.high = unbounded, unbounded
		for _, c := range chosen {
			e := c.operands[i]
			if common != nil {
				e = plan.Cast(e, common)
			}
			s.mayFail = s.mayFail || e.Op != plan.OpCol
			operand := s.operand(e)
			switch c.lesser {
			case i:
				s.low = operand
			case 1 - i:
				s.high = operand
			}
		}
	}
	return p
}

// readsOnly reports whether a resolved expression reads some columns of a side, and no others.
func (j *joinPlan) readsOnly(e plan.Expr, side int) bool {
	from := j.columnsFor(e).from
	return len(from) > 0 && !slices.ContainsFunc(from, func(s pairSource) bool { return s.side != side })
}

// comparedType reports whether a single type orders all operands as their comparisons do. It
// returns that type if the operands must be cast to it.
func (j *joinPlan) comparedType(chosen []inequality) (common arrow.DataType, ok bool) {
	var first arrow.DataType
	areSame, areNumbers, areIntegers, rounding := true, true, true, 0
	for _, c := range chosen {
		hasFloat := false
		for _, e := range c.operands {
			p, err := kernel.Compile(e, j.columnsFor(e).schema)
			if err != nil { // Bind reports it
				return nil, false
			}
			t := p.Type()
			if first == nil {
				first = t
			}
			areSame = areSame && arrow.TypeEqual(t, first) && types.Collation(t) == types.Collation(first)
			areNumbers = areNumbers && types.IsNumeric(t)
			areIntegers = areIntegers && arrow.IsSignedInteger(t.ID())
			hasFloat = hasFloat || arrow.IsFloating(t.ID())
		}
		if hasFloat {
			rounding++
		}
	}
	switch {
	case areSame:
		return nil, types.Orderable(first) && !types.IsNested(first) // a comparison of rows has its own rule for nulls
	case areIntegers:
		return nil, true // their sort keys do not depend on the width
	case areNumbers && rounding == len(chosen):
		return types.Float64, true
	case areNumbers && rounding == 0:
		return types.Numeric, true
	}
	return nil, false
}
