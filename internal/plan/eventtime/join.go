package eventtime

import (
	"math"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Comparisons splits conditions into comparisons of the forms a < b and a <= b. An equality yields two.
// Other conditions yield none.
func Comparisons(conditions ...plan.Expr) (all []plan.Expr) {
	for _, e := range conditions {
		a := e.Args
		switch e.Operation() {
		case plan.OpLt, plan.OpLe:
			all = append(all, e)
		case plan.OpGt:
			all = append(all, a[1].Lt(a[0]))
		case plan.OpGe:
			all = append(all, a[1].Le(a[0]))
		case plan.OpEq:
			all = append(all, a[0].Le(a[1]), a[1].Le(a[0]))
		case "between":
			all = append(all, a[1].Le(a[0]), a[0].Le(a[2]))
		}
	}
	// a - b < c becomes a < b + c, and c < a - b becomes b + c < a.
	for i, e := range all {
		switch x, y := e.Args[0], e.Args[1]; {
		case x.Op == plan.OpSub && isFixedInterval(y) && !isFixedInterval(x.Args[1]):
			all[i].Args = []plan.Expr{x.Args[0], x.Args[1].Add(y)}
		case y.Op == plan.OpSub && isFixedInterval(x) && !isFixedInterval(y.Args[1]):
			all[i].Args = []plan.Expr{y.Args[1].Add(x), y.Args[0]}
		}
	}
	return all
}

// Constraint is the difference constraint Earlier <= Later + Slack, between two columns.
type Constraint struct {
	Earlier, Later string
	Slack          time.Duration
}

// Constraints returns the constraints that some conjuncts imply.
func Constraints(conditions ...plan.Expr) (all []Constraint) {
	for _, e := range Comparisons(conditions...) {
		a, aShift := ShiftedWithin(e.Args[0])
		b, bShift := ShiftedWithin(e.Args[1])
		if slack := bShift.Hi - aShift.Lo; a.Op == plan.OpCol && b.Op == plan.OpCol && slack.Abs() <= MaxSlack {
			all = append(all, Constraint{a.Column, b.Column, slack})
		}
	}
	return all
}

// offsets returns the offsets of the two columns, if they belong to the given inputs.
func (c Constraint) offsets(earlier, later Trait) (x, y Span, ok bool) {
	a, hasEarlier := earlier.Columns[c.Earlier]
	b, hasLater := later.Columns[c.Later]
	return a.Offset, b.Offset, hasEarlier && hasLater
}

// Join describes the inputs and the condition of a join. The inputs must have no column name in common.
type Join struct {
	Kind        plan.JoinKind
	Left, Right Trait
	Constraints []Constraint
}

// Distance bounds the time from the left event time of a pair to the right one.
type Distance struct {
	Span // an end without a bound is math.MinInt64 or math.MaxInt64
	// Limit is the left column from which the upper bound follows.
	Limit string
}

func (d Distance) hasLowerBound() bool { return d.Lo > math.MinInt64 }
func (d Distance) hasUpperBound() bool { return d.Hi < math.MaxInt64 }

// HasBound reports whether at least one end has a bound.
func (d Distance) HasBound() bool { return d.hasLowerBound() || d.hasUpperBound() }

// IsBounded reports whether both ends have a bound, and some pair can satisfy them.
func (d Distance) IsBounded() bool { return d.hasLowerBound() && d.hasUpperBound() && d.Lo <= d.Hi }

// Distance returns the bounds that the condition of the join implies.
func (j Join) Distance() Distance {
	d := Distance{Span: Span{math.MinInt64, math.MaxInt64}}
	for _, c := range j.Constraints {
		if x, y, ok := c.offsets(j.Left, j.Right); ok {
			d.Lo = max(d.Lo, x.Lo-y.Hi-c.Slack)
		} else if x, y, ok := c.offsets(j.Right, j.Left); ok && y.Hi+c.Slack-x.Lo < d.Hi {
			d.Hi, d.Limit = y.Hi+c.Slack-x.Lo, c.Later
		}
	}
	return d
}

// Result returns the trait of the joined rows, given the bounds that the operator enforces. A pair has the later of its
// event times, and a row without a partner the last time at which it could have matched. It does not decide on Settles.
func (j Join) Result(d Distance) Trait {
	out := Trait{IsWindowed: j.Kind == plan.InnerJoin && j.Left.IsWindowed && j.Right.IsWindowed}
	if d.hasUpperBound() {
		for name, c := range j.Left.Moved(max(0, d.Lo), max(0, d.Hi)).Columns {
			c.Padded = c.Padded || j.Kind == plan.FullJoin || j.Kind == plan.RightJoin
			out = out.With(name, c)
		}
	}
	if d.hasLowerBound() {
		for name, c := range j.Right.Moved(-min(0, d.Hi), -min(0, d.Lo)).Columns {
			c.Padded = c.Padded || j.Kind == plan.FullJoin || j.Kind == plan.LeftJoin
			out = out.With(name, c)
		}
	}
	if j.Kind != plan.InnerJoin {
		return out
	}
	// A column that the condition compares has a direct bound to both event times, which may be tighter.
	for _, constraint := range j.Constraints {
		x, y, ok := constraint.offsets(j.Left, j.Right)
		if !ok {
			x, y, ok = constraint.offsets(j.Right, j.Left)
		}
		c, has := out.Columns[constraint.Later]
		if lo := min(y.Lo, x.Lo-constraint.Slack); ok && has && lo > c.Offset.Lo {
			c.Offset.Lo = lo
			c.Period = tighter(c)
			out = out.With(constraint.Later, c)
		}
	}
	return out
}

// tighter returns the period of a column whose offset has become more exact than that period, so that rows with
// the same value still share their deadline. It returns nil if the column has no period.
func tighter(c Column) *Period {
	if c.Period == nil {
		return nil
	}
	last := func(value plan.Expr) plan.Expr { return add(value, -c.Offset.Lo) }
	return &Period{Last: last, Length: c.Offset.Hi - c.Offset.Lo}
}
