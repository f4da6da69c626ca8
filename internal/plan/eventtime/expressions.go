package eventtime

import (
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

const (
	day = 24 * time.Hour
	// maxClockChange is the largest change of a zone's clock in modern times, other than across the date line.
	maxClockChange = 3 * time.Hour
	// maxZoneOffset bounds the difference between any local time and UTC.
	maxZoneOffset = 16 * time.Hour
	// MaxSlack keeps the sums of offsets from overflowing.
	MaxSlack = 100 * 366 * day
)

// truncations has the windows whose starts date_trunc returns, by unit.
var truncations = map[string]plan.WindowSpec{
	"second":  {Size: time.Second},
	"minute":  {Size: time.Minute},
	"hour":    {Size: time.Hour},
	"day":     {Size: day},
	"week":    {Size: 7 * day, FromMonday: true},
	"month":   {SizeMonths: 1},
	"quarter": {SizeMonths: 3},
	"year":    {SizeMonths: 12},
}

// Scope describes the input of some expressions.
type Scope struct {
	Trait
	// IsInstant reports whether an expression has the type timestamptz.
	IsInstant func(plan.Expr) bool
}

// Describe returns the relation of an expression to the event time, or false if its distance is unbounded. It
// knows copies, casts, sums with constants, conversions between time zones, and the functions that round a time down.
func (s Scope) Describe(e plan.Expr) (c Column, ok bool) {
	if len(s.Columns) == 0 {
		return c, false
	}
	e, shift := Shifted(e)
	if e.Op == plan.OpCol {
		c, ok = s.Columns[e.Column]
	} else if e.Func == "timezone" {
		c, ok = s.Describe(e.Args[1])
		c.Offset, c.Period = c.Offset.Plus(-maxZoneOffset, maxZoneOffset), nil
	} else if e.Func == plan.WindowStart {
		c, ok = s.describeStart(e)
	} else {
		c, ok = s.describeRounded(e)
	}
	if !ok || shift.Abs() > MaxSlack {
		return Column{}, false
	}
	c.Offset = c.Offset.Plus(shift, shift)
	if was := c.Period; was != nil && shift != 0 {
		last := func(value plan.Expr) plan.Expr { return was.Last(value.Sub(shift)) }
		c.Period = &Period{Last: last, Length: was.Length, Varies: was.Varies}
	}
	return c, c.Offset.Lo >= -MaxSlack && c.Offset.Hi <= MaxSlack
}

// describeRounded is Describe for the start of the tumbling window that contains a time.
func (s Scope) describeRounded(e plan.Expr) (c Column, ok bool) {
	var w plan.WindowSpec
	var operand plan.Expr
	switch {
	case e.Op == plan.OpTruncate:
		w.Size, operand = e.Width, e.Args[0]
	case e.Op == plan.OpCast && e.Type == types.ArrowName(types.Date):
		w.Size, operand = day, e.Args[0]
	case e.Func == "date_bin" && len(e.Args[2].Columns()) == 0:
		stride, _ := lengthOf(e.Args[0])
		w.Size, operand = stride.Hi, e.Args[1]
	case e.Func == "date_trunc" && (len(e.Args) == 2 || e.Args[2].Lit.Kind == "string"):
		w, operand = truncations[strings.ToLower(e.Args[0].Lit.Str)], e.Args[1]
		if len(e.Args) == 3 && longest(w) >= day { // shorter units have the same length in all zones
			w.TimeZone = e.Args[2].Lit.Str
		}
	}
	length := longest(w)
	if length <= 0 || length > MaxSlack {
		return c, false
	}
	if c, ok = s.Describe(operand); !ok {
		return c, false
	}
	w.Slide, w.SlideMonths = w.Size, w.SizeMonths
	start := startOf(w, c.Offset)
	c.Offset, c.Period = start.Offset, start.Period
	if w.TimeZone != "" { // where midnight occurs twice, date_trunc returns the second one even for the hour before it
		c.Offset.Hi += maxClockChange
	}
	// A local day, as in at::date outside UTC, ends at a known instant, although its offset is vague.
	if operand.Func == "timezone" && operand.Args[0].Op == plan.OpLit && s.IsInstant(operand.Args[1]) {
		instant, _ := s.Describe(operand.Args[1])
		c.Period = periodOf(instant.Offset, length+maxClockChange, func(start plan.Expr) plan.Expr {
			return plan.Call("timezone", operand.Args[0], plan.Cast(lastEnd(w)(start), types.Timestamp))
		})
		c.Period.Varies = true
	}
	return c, true
}

// DescribeElement is Describe for the elements of a list. It knows plan.WindowEnds.
func (s Scope) DescribeElement(list plan.Expr) (c Column, ok bool) {
	if list.Func != plan.WindowEnds {
		return c, false
	}
	c, ok = s.Describe(list.Args[0])
	length := longest(plan.WindowsOf(list))
	// Cumulating windows share their start, so DeadlineOf must prefer the end. Its period is a little shorter.
	c.Period = periodOf(c.Offset, length-time.Microsecond, func(end plan.Expr) plan.Expr { return end })
	c.Offset = c.Offset.Plus(time.Microsecond, length)
	return c, ok && length <= MaxSlack
}

// describeStart is Describe for plan.WindowStart, whose operand is an element of plan.WindowEnds.
func (s Scope) describeStart(e plan.Expr) (Column, bool) {
	end, ok := s.Describe(e.Args[0])
	if !ok {
		return end, false
	}
	w := plan.WindowsOf(e)
	operand := end.Offset.Plus(-time.Microsecond, -longest(w))
	start := startOf(w, operand)
	start.Padded = end.Padded
	return start, true
}

// startOf describes the start of a window that contains a time with the given offset.
func startOf(w plan.WindowSpec, of Span) Column {
	length := longest(w)
	c := Column{Offset: of.Plus(time.Microsecond-length, 0), Period: periodOf(of, length, lastEnd(w))}
	c.Period.Varies = variesInLength(w)
	return c
}

// OfResults returns the trait of the results of event-time windows, whose bounds are in the given columns. keys
// describes the key columns of the input. The event time of a result is the last microsecond of its window, or the
// end of its session.
func OfResults(w plan.WindowSpec, keys Trait, start, end string) Trait {
	if w.Kind == plan.SessionWindow {
		t := keys.Moved(w.Gap, w.Gap).With(end, Column{})
		t.IsWindowed = true
		return t
	}
	length := longest(w)
	if length > MaxSlack {
		return Trait{}
	}
	first := Column{Offset: Span{time.Microsecond - length, time.Microsecond - length}}
	if w.Kind == plan.CumulatingWindow || variesInLength(w) {
		first = startOf(w, Span{})
	}
	t := keys.Moved(0, length-time.Microsecond)
	t.IsWindowed = true
	return t.With(start, first).With(end, Column{Offset: Span{time.Microsecond, time.Microsecond}})
}

// periodOf returns the period of a time with an offset, given its greatest length and a function for its exclusive end.
func periodOf(offset Span, length time.Duration, end func(plan.Expr) plan.Expr) *Period {
	last := func(value plan.Expr) plan.Expr { return add(end(value), -offset.Lo-time.Microsecond) }
	return &Period{Last: last, Length: length + offset.Hi - offset.Lo}
}

// variesInLength reports whether windows follow the calendar.
func variesInLength(w plan.WindowSpec) bool { return w.SizeMonths > 0 || w.TimeZone != "" }

// longest returns an upper bound for the length of a window.
func longest(w plan.WindowSpec) time.Duration {
	length := w.Size + time.Duration(w.SizeMonths)*31*day
	if w.TimeZone != "" {
		length += maxClockChange
	}
	return length
}

// lastEnd returns the function from the start of a window to the end of the last window with that start.
func lastEnd(w plan.WindowSpec) func(plan.Expr) plan.Expr {
	w.Aggs, w.Early = nil, false // they would become part of the expression
	return func(start plan.Expr) plan.Expr {
		if variesInLength(w) {
			return w.Call(plan.WindowLastEnd, start)
		}
		return start.Add(w.Size)
	}
}

// Shifted splits a time into an operand and a constant duration that is added to it. It looks through casts
// to the timestamp types, which keep the value.
func Shifted(e plan.Expr) (base plan.Expr, shift time.Duration) {
	constant := func(i int) time.Duration { return time.Duration(e.Args[i].Lit.Int) * time.Microsecond }
	switch {
	case e.Op == plan.OpCast && strings.HasPrefix(e.Type, "timestamp"):
		return Shifted(e.Args[0])
	case e.Op == plan.OpAdd && e.Args[0].Lit.Kind == "duration":
		base, shift = Shifted(e.Args[1])
		return base, shift + constant(0)
	case e.Op == plan.OpAdd && e.Args[1].Lit.Kind == "duration":
		base, shift = Shifted(e.Args[0])
		return base, shift + constant(1)
	case e.Op == plan.OpSub && e.Args[1].Lit.Kind == "duration":
		base, shift = Shifted(e.Args[0])
		return base, shift - constant(1)
	}
	return e, 0
}

// ShiftedWithin is like Shifted, but also accepts intervals whose length varies: months, and days in the
// time zone of the session.
func ShiftedWithin(e plan.Expr) (base plan.Expr, shift Span) {
	e, fixed := Shifted(e)
	shift = Span{fixed, fixed}
	subtracts := e.Op == plan.OpSub || e.Func == "date_subtract"
	if !subtracts && e.Op != plan.OpAdd && e.Func != "date_add" {
		return e, shift
	}
	length, ok := lengthOf(e.Args[1])
	if !ok {
		return e, shift
	}
	if subtracts {
		length = Span{-length.Hi, -length.Lo}
	}
	if len(e.Args) == 3 { // the zone
		length = length.Plus(-maxClockChange, maxClockChange)
	}
	base, shift = ShiftedWithin(e.Args[0])
	return base, shift.Plus(length.Lo+fixed, length.Hi+fixed)
}

// lengthOf bounds the length of a constant interval in UTC. It returns false for other expressions.
func lengthOf(e plan.Expr) (length Span, ok bool) {
	if e.Op == plan.OpCast && e.Type == types.ArrowName(types.Interval) {
		e = e.Args[0]
	}
	v, ok := calendar.Elapsed(e.Lit.Int), e.Lit.Kind == "duration"
	if e.Lit.Kind == "string" {
		v, ok = calendar.ParseInterval(e.Lit.Str)
	}
	months := time.Duration(v.Months)
	v.Months = 0
	us, fits := v.TotalMicros()
	if !ok || !fits || months.Abs() > MaxSlack/(31*day) || max(us, -us) > MaxSlack.Microseconds() {
		return length, false
	}
	fixed, short, long := time.Duration(us)*time.Microsecond, months*28*day, months*31*day
	return Span{fixed + min(short, long), fixed + max(short, long)}, true
}

// isFixedInterval reports whether e is a constant of type interval without months.
func isFixedInterval(e plan.Expr) bool {
	length, ok := lengthOf(e)
	return ok && length.Lo == length.Hi && e.Lit.Kind != "string"
}
