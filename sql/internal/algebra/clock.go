package algebra

import (
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

const day = 24 * time.Hour

// filterByClock replaces conditions on now() with the periods in which each row satisfies them. For a
// given row, a condition can change only at a few times, so one probe decides each period between them.
// Other uses of the clock remain, and Build reports them.
func (p *timePlanner) filterByClock(n *Node) *Node {
	if n.Op != FilterOp || !slices.Contains(n.reads(), Now) {
		return p.derive(n)
	}
	timed, others := partition(n.Exprs, readsClock)
	breakpoints, ok := p.breakpoints(combine(plan.OpAnd, timed))
	if !ok {
		return p.derive(n)
	}
	var finite []any
	for _, t := range breakpoints {
		finite = append(finite, plan.Cast(plan.If(plan.Call("isfinite", t), t, nil), types.TimestampTZ))
	}
	times := p.Define("breakpoints", plan.Call("array_sort", plan.Call("array_distinct",
		plan.Call("array_remove", plan.Call("array", finite...), nil))))
	from, until := p.New("from", types.TimestampTZ), p.New("until", types.TimestampTZ)
	periods := &Node{Op: UnnestOp, Inputs: []*Node{n.Inputs[0].Filter(others...).Extend(times)}, Exprs: []plan.Expr{
		plan.Call("array_prepend", nil, plan.Col(times.Name)).As(from),
		plan.Col(times.Name).As(until), // shorter, so the last period has no end
	}}
	probe := plan.Coalesce(plan.Col(from), plan.Col(until).Sub(time.Microsecond), time.Unix(0, 0))
	valid := periods.Filter(substitute(timed, map[string]plan.Expr{Now: plan.Cast(probe, types.TimestampTZ)})...)
	return p.derive(&Node{Op: DuringOp, Inputs: []*Node{valid}, Keys: []string{from, until}})
}

func readsClock(e plan.Expr) bool { return slices.Contains(e.Columns(), Now) }

// breakpoints returns times that include all at which the value of e changes. It returns false unless e
// reads the clock only in comparisons with values that do not.
func (c *Columns) breakpoints(e plan.Expr) (times []plan.Expr, ok bool) {
	if e.Op == plan.OpNe {
		e.Op = plan.OpEq
	}
	all := comparisons(e)
	for _, comparison := range all {
		value, clock, atValue := comparison.Args[0], comparison.Args[1], comparison.Op == plan.OpLe
		if readsClock(value) {
			value, clock, atValue = clock, value, !atValue
		}
		if !readsClock(clock) {
			continue
		}
		if readsClock(value) {
			return nil, false
		}
		if t, _ := c.TypeOf(clock); clock.Op == plan.OpSub && t != nil && types.IsInterval(t) &&
			!readsClock(clock.Args[1]) { // the age of a row, in which a month has 30 days
			age := plan.Lit(time.Microsecond).Mul(plan.Cast(plan.Cast(value, types.Interval), types.Int64))
			clock, value = clock.Args[0], plan.Cast(clock.Args[1], types.TimestampTZ).Add(age)
		}
		if t, _ := c.TypeOf(value); t != nil && (t.ID() == arrow.DATE32 || t.ID() == arrow.TIMESTAMP) {
			value = plan.If(plan.Call("isfinite", value), value, nil)
		}
		value = plan.Cast(value, types.TimestampTZ)
		if !atValue {
			value = value.Add(time.Microsecond)
		}
		found := c.crossings(clock, value)
		times = append(times, found...)
		if found == nil {
			return nil, false
		}
	}
	for i := 0; all == nil && i < len(e.Args); i++ {
		found, ok := c.breakpoints(e.Args[i])
		times = append(times, found...)
		if !ok {
			return nil, false
		}
	}
	return times, e.Column != Now
}

// crossings returns times that include all at which clock >= value changes, or nil for an unknown
// expression of the clock.
func (c *Columns) crossings(clock, value plan.Expr) []plan.Expr {
	clock, shift := shifted(clock)
	if shift != 0 {
		value = value.Sub(shift)
	}
	before := value.Sub(time.Microsecond)
	switch a := clock.Args; {
	case clock.Column == Now:
		return []plan.Expr{value}
	case clock.Op == plan.OpCast && clock.Type == types.ArrowName(types.Date):
		return c.crossings(a[0], plan.TruncateTime(before, day).Add(day))
	case clock.Op == plan.OpAdd && !readsClock(a[0]):
		return c.sumCrossings(a[1], a[0], value)
	case clock.Op == plan.OpAdd && !readsClock(a[1]):
		return c.sumCrossings(a[0], a[1], value)
	case clock.Op == plan.OpSub && !readsClock(a[1]):
		return c.sumCrossings(a[0], a[1].Neg(), value)
	case clock.Func == "date_trunc" && len(a) == 2 && a[0].Lit.Kind == "string":
		unit := "1 " + a[0].Lit.Str
		if a[0].Lit.Str == "quarter" {
			unit = "3 months"
		}
		return c.crossings(a[1], plan.Call(clock.Func, a[0], before).Add(plan.Cast(unit, types.Interval)))
	}
	return nil
}

// sumCrossings is like crossings for clock + addend, where addend is an interval or a number of days.
func (c *Columns) sumCrossings(clock, addend, value plan.Expr) (times []plan.Expr) {
	switch t, err := c.TypeOf(addend); {
	case err == nil && types.IsInteger(t):
		return c.crossings(clock, value.Sub(plan.Lit(day).Mul(addend)))
	case err != nil || !types.IsInterval(t):
		return nil
	}
	// Months are added first, and move a day that the resulting month lacks to its last one. The sum
	// therefore skips the last days of some months, and passes the last day of others up to four times.
	months := plan.Call("date_trunc", "month", addend)
	value = value.Sub(addend.Sub(months))
	first := value.Sub(months)
	candidates := []plan.Expr{plan.If(first.Add(months).Eq(value), first, plan.TruncateTime(first, day).Add(day))}
	for days := range time.Duration(3) {
		again := first.Add((days + 1) * day)
		repeats := again.Add(months).Eq(value)
		candidates = append(candidates, plan.If(repeats, again, nil),
			plan.If(repeats, plan.TruncateTime(again, day), nil))
	}
	for _, candidate := range candidates {
		found := c.crossings(clock, candidate)
		if times = append(times, found...); found == nil || len(times) > maxBreakpoints {
			return nil
		}
	}
	return times
}

// maxBreakpoints allows two intervals with months in a row. Each multiplies the size of the plan.
const maxBreakpoints = 49
