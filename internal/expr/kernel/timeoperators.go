package kernel

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// temporalOperators lists the arithmetic on temporal types. The operands of + and * may be swapped.
// Unlike in PostgreSQL, an integer can be added to a timestamp, as microseconds.
var temporalOperators = map[plan.ExprOp][]overload{
	plan.OpAdd: {
		{"date integer", types.Date, func(r *timeRow) { r.addDays(r.int(1)) }},
		{"interval interval", types.Interval, func(r *timeRow) { r.setInterval(r.interval(0).Add(r.interval(1))) }},
		{"timestamp interval", nil, func(r *timeRow) { r.add(calendar.UTC, 1) }},
		{"time interval", types.Time, func(r *timeRow) { r.addToClock(1) }},
		{"timestamp time", nil, func(r *timeRow) { r.addMicros(r.int(1)) }},
		{"timestamp integer", nil, func(r *timeRow) { r.addMicros(r.int(1)) }},
	},
	plan.OpSub: {
		{"date date", types.Int32, func(r *timeRow) {
			r.setInt(r.int(0)-r.int(1), max(abs(r.int(0)), abs(r.int(1))) < types.InfiniteDate)
		}},
		{"date integer", types.Date, func(r *timeRow) { r.addDays(-r.int(1)) }},
		{"interval interval", types.Interval, func(r *timeRow) { r.setInterval(r.interval(0).Sub(r.interval(1))) }},
		{"time time", types.Interval, func(r *timeRow) { r.setInterval(microsInterval(r.int(0)-r.int(1)), true) }},
		{"timestamp timestamp", types.Interval, func(r *timeRow) {
			t, u := r.int(0), r.int(1)
			r.setInterval(calendar.Elapsed(t-u), calendar.InRange(t) && calendar.InRange(u))
		}},
		{"timestamp interval", nil, func(r *timeRow) { r.add(calendar.UTC, -1) }},
		{"time interval", types.Time, func(r *timeRow) { r.addToClock(-1) }},
		{"timestamp time", nil, func(r *timeRow) { r.addMicros(-r.int(1)) }},
		{"timestamp integer", nil, func(r *timeRow) { r.addMicros(-r.int(1)) }},
	},
	plan.OpMul: {
		{"interval integer", types.Interval, func(r *timeRow) { r.setInterval(r.interval(0).Times(r.int(1))) }},
		{"interval number", types.Interval, func(r *timeRow) { r.setInterval(r.interval(0).Scale(r.float(1), 1)) }},
	},
	plan.OpDiv: {{"interval number", types.Interval, func(r *timeRow) {
		if r.float(1) == 0 {
			r.fail(numeric.ErrDivisionByZero)
		}
		r.setInterval(r.interval(0).Scale(1, r.float(1)))
	}}},
	plan.OpMod: {},
	plan.OpNeg: {{"interval", types.Interval, func(r *timeRow) { r.setInterval(r.interval(0).Times(-1)) }}},
}

func microsInterval(us int64) calendar.Interval { return calendar.Interval{Micros: us} }

func (r *timeRow) addMicros(us int64) { r.setInt(calendar.UTC.Add(r.int(0), microsInterval(us))) }

// add returns the timestamp in the first argument plus or minus the interval in the second.
func (r *timeRow) add(z *calendar.Zone, sign int64) {
	v, ok := r.interval(1).Times(sign)
	r.check(ok)
	r.setInt(z.Add(r.int(0), v))
}

func (r *timeRow) addToClock(sign int64) {
	r.setInt(calendar.ClockOf(r.int(0)+r.interval(1).Micros%calendar.Day*sign), true)
}

func (r *timeRow) addDays(n int64) {
	if date := r.int(0); abs(date) >= types.InfiniteDate {
		r.setInt(date, true)
	} else {
		r.setInt(date+n, calendar.InRange(n) && abs(date+n) < types.InfiniteDate)
	}
}

// temporalArithmetic compiles an operator of temporalOperators.
func temporalArithmetic(op plan.ExprOp, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if op == plan.OpMul || op == plan.OpDiv {
		if err := adoptAll(args, argTypes, types.Float64); err != nil {
			return nil, nil, err
		}
	}
	for _, o := range temporalOperators[op] {
		a, ts := args, argTypes
		if (op == plan.OpAdd || op == plan.OpMul) && !o.accepts(a, ts) {
			a, ts = []node{a[1], a[0]}, []arrow.DataType{ts[1], ts[0]}
		}
		if !o.accepts(a, ts) {
			continue
		}
		n, t, err := o.bind(a, ts)
		if err != nil {
			return nil, nil, err
		}
		if isDate(ts[0]) && isTimestamp(t) {
			t = types.Timestamp
		}
		return vectorized(op, o, n.(*timeCall)), t, nil
	}
	if slices.ContainsFunc(argTypes, types.IsInterval) {
		return nil, nil, fmt.Errorf("%s does not take %s: %s", symbolOf(op), types.Names(argTypes), intervalHint)
	}
	return nil, nil, operandTypeError(op, argTypes)
}

const intervalHint = "extract(epoch from v) converts an interval to seconds, and cast(v as bigint) to microseconds"

// vectorized replaces the two operations that are common in filters and join conditions.
func vectorized(op plan.ExprOp, o overload, c *timeCall) node {
	switch o.params {
	case "timestamp timestamp":
		return &difference{c}
	case "timestamp interval":
		if by, ok := constantMicros(c.args[1]); ok && op == plan.OpAdd {
			return &timeShift{c.args[0], by}
		} else if ok {
			return &timeShift{c.args[0], -by}
		}
	}
	return c
}

// constantMicros returns the length of a constant interval without months.
func constantMicros(n node) (int64, bool) {
	c, ok := n.(*constInterval)
	if !ok {
		return 0, false
	}
	v := types.IntervalOf(c.v)
	us, ok := v.TotalMicros()
	return us, ok && v.Months == 0 && calendar.InRange(us)
}

// timeShift adds a constant number of microseconds to timestamps.
type timeShift struct {
	a  node
	by int64
}

func (o *timeShift) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	for i, t := range a.Ints {
		out.Ints[i] = t + o.by
		if calendar.InRange(t) && calendar.InRange(t+o.by) {
			continue
		}
		out.Ints[i] = t
		if !calendar.Infinite(t) && !out.IsNull(i) {
			f.fail(i, sqlstate.TimeOverflow.Errorf("the result is out of range for the type timestamp"))
		}
	}
	return out
}

// difference is t - u, which intervalMicros can compute without building intervals.
type difference struct{ *timeCall }

// intervalMicros returns a cheap node for the length of an interval in microseconds, or nil.
func intervalMicros(n node) node {
	if us, ok := constantMicros(n); ok {
		return &constInt{us}
	}
	d, ok := n.(*difference)
	if !ok {
		return nil
	}
	return &strict{d.args, types.Int, func(f *frame, a []*result, out *result) {
		for i, t := range a[0].Ints {
			u := a[1].Ints[i]
			out.Ints[i] = t - u
			if (!calendar.InRange(t) || !calendar.InRange(u)) && !out.IsNull(i) {
				f.fail(i, sqlstate.TimeOverflow.Errorf("the result is out of range for the type interval"))
			}
		}
	}}
}

// compareIntervals compares by span, so that '1 day' equals '24 hours'.
func compareIntervals(op plan.ExprOp, a, b node) node {
	if x, y := intervalMicros(a), intervalMicros(b); x != nil && y != nil {
		return &intCompare{op, x, y}
	}
	span := func(n node) node {
		return &strict{[]node{n}, types.Bytes, func(_ *frame, a []*result, out *result) {
			out.str = func(i int) string {
				v := a[0].str(i) // empty in a failed row
				return v[:min(len(v), types.IntervalSpanSize)]
			}
		}}
	}
	return &stringCompare{op, span(a), span(b)}
}

// coerceBranches parses the string literals among the branches of a conditional, in place, if
// another branch is temporal.
func coerceBranches(args []node, argTypes []arrow.DataType) (err error) {
	k := slices.IndexFunc(argTypes, isTemporal)
	for i, a := range args {
		if c, ok := a.(*constString); ok && k >= 0 && err == nil && types.IsString(argTypes[i]) {
			args[i], argTypes[i], err = temporalLiteral(c.v, argTypes[k])
		}
	}
	return err
}

var temporalCasts = []overload{
	{"time", types.Interval, func(r *timeRow) { r.setInterval(microsInterval(r.int(0)), true) }},
	{"interval", types.Int64, func(r *timeRow) { r.setInt(r.interval(0).TotalMicros()) }},
	{"interval", types.Time, func(r *timeRow) { r.setInt(calendar.ClockOf(r.interval(0).Micros), true) }},
	{"timestamp", types.Time, func(r *timeRow) { r.setInt(calendar.ClockOf(r.int(0)), calendar.InRange(r.int(0))) }},
	{"integer", types.Time, func(r *timeRow) { r.setInt(r.int(0), types.TimeOfDay(r.int(0)).Valid()) }},
}

// castTemporal converts n from type t to u. It returns nil if the general rules apply.
func castTemporal(n node, t, u arrow.DataType) node {
	text, literal := n.(*constString)
	switch {
	case isNull(t):
	case isTimestamp(t) && isTimestamp(u):
		return n
	case literal && types.IsString(t) && isTemporal(u):
		constant, _, _ := temporalLiteral(text.v, u) // if it is invalid, the general rules report that
		return constant
	case types.IsString(t) && isTemporal(u):
		return parseTemporal(n, u)
	case isInstant(t) && u.ID() == arrow.STRING:
		return timestampText(n, t)
	case types.IsInterval(t) && u.ID() == arrow.STRING:
		return &timeCall{args: []node{n}, typ: u, run: func(r *timeRow) {
			r.out.Data = r.interval(0).Append(r.out.Data)
		}}
	case u == types.Int64 && intervalMicros(n) != nil:
		return intervalMicros(n)
	}
	for _, o := range temporalCasts {
		if timeParameters[o.params].accepts(t) && !isDate(t) && arrow.TypeEqual(o.result, u) {
			return &timeCall{args: []node{n}, typ: u, run: o.run}
		}
	}
	return nil
}

func parseTemporal(n node, t arrow.DataType) node {
	return &timeCall{args: []node{n}, typ: t, run: func(r *timeRow) {
		v, ok := parseTemporalValue(t, r.string(0))
		switch {
		case !ok:
			r.fail(invalidInput(r.string(0), t))
		case types.IsInterval(t):
			r.setString(v.Bytes)
		default:
			r.setInt(v.Int, true)
		}
	}}
}

// timestampText writes PostgreSQL's text form, such as 2024-01-02 10:00:00+00.
func timestampText(n node, t arrow.DataType) node {
	return &timeCall{args: []node{n}, typ: types.String, run: func(r *timeRow) {
		r.out.Data = types.AppendPostgresTime(r.out.Data, t, r.int(0), calendar.UTC, false)
	}}
}
