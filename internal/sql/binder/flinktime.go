package binder

import (
	"fmt"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// flinkFormat is the format of the times that Flink's functions take and return as text.
const flinkFormat = "%Y-%m-%d %H:%M:%S"

// timeUnit is a unit of timestampadd and timestampdiff. It has either months or a fixed length.
type timeUnit struct {
	name   string
	months int
	fixed  time.Duration
}

var timeUnits = []timeUnit{
	{"microsecond", 0, time.Microsecond}, {"millisecond", 0, time.Millisecond}, {"second", 0, time.Second},
	{"minute", 0, time.Minute}, {"hour", 0, time.Hour}, {"day", 0, 24 * time.Hour}, {"week", 0, 7 * 24 * time.Hour},
	{"month", 1, 0}, {"quarter", 3, 0}, {"year", 12, 0},
}

// flinkTimeCall binds Flink's functions of times, which depend on the session's time zone. It
// returns false for any other call.
func (k *block) flinkTimeCall(c *parser.Call) (e plan.Expr, ok bool) {
	takes := func(least, most int, what string) {
		if len(c.Args) < least || len(c.Args) > most {
			k.fail(c, sqlstate.UndefinedFunction, "%s takes %s", c.Name, what)
		}
	}
	switch c.Name {
	case "timestampdiff":
		takes(3, 3, "a unit and two times")
		e = k.timestampDiff(c, k.timeUnit(c.Args[0]), k.expr(c.Args[1]), k.expr(c.Args[2]))
	case "timestampadd":
		takes(3, 3, "a unit, a number and a time")
		e = k.timestampAdd(c, k.timeUnit(c.Args[0]), k.expr(c.Args[1]), k.expr(c.Args[2]))
	case "from_unixtime":
		takes(1, 2, "seconds and an optional pattern")
		instant := plan.Call("to_timestamp", k.cast(c, k.expr(c.Args[0]), types.Float64))
		e = plan.Call("format_time", k.cast(c, instant, types.Timestamp), k.flinkPattern(c))
	case "unix_timestamp":
		takes(0, 2, "an optional time and its pattern")
		e = k.unixTimestamp(c)
	case "convert_tz":
		takes(3, 3, "a time and two time zones")
		local := plan.Call("format_time", k.cast(c, k.expr(c.Args[0]), types.Timestamp), flinkFormat)
		instant := plan.Call("parse_time", local, flinkFormat, k.javaZone(c.Args[1]))
		e = plan.Call("format_time", instant, flinkFormat, k.javaZone(c.Args[2]))
	default:
		return e, false
	}
	k.typeOf(c, e)
	return k.guarded(k.withDefaultCollation(e)), true
}

func (k *block) timeUnit(tree parser.Expr) timeUnit {
	var word string
	switch n := tree.(type) {
	case *parser.Name:
		word = n.Parts[0].Name
	case *parser.Literal:
		word = n.Text
	}
	var names []string
	for _, unit := range timeUnits {
		if strings.EqualFold(word, unit.name) {
			return unit
		}
		names = append(names, unit.name)
	}
	k.fail(tree, sqlstate.InvalidParameter, "the unit must be one of %s", strings.Join(names, ", "))
	return timeUnit{}
}

// timestampDiff counts the whole units from one time to another.
func (k *block) timestampDiff(at node, unit timeUnit, from, to plan.Expr) plan.Expr {
	var t arrow.DataType = types.Timestamp
	switch a, b := k.MustTypeOf(from), k.MustTypeOf(to); {
	case unit.months > 0 || unit.fixed >= 24*time.Hour: // these follow the local calendar
	case a.ID() == arrow.TIME64 || b.ID() == arrow.TIME64:
		t = types.Time
	case types.HasZone(a) || types.HasZone(b):
		t = types.TimestampTZ
	}
	from, to = k.cast(at, from, t), k.cast(at, to, t)
	if unit.months == 0 {
		return plan.Cast(to.Sub(from), types.Int64).Div(unit.fixed.Microseconds())
	}
	number := func(t plan.Expr) plan.Expr { return plan.Extract("year", t).Mul(12).Add(plan.Extract("month", t)) }
	months := func(earlier, later plan.Expr) plan.Expr {
		n := number(later).Sub(number(earlier))
		return n.Sub(plan.If(earlier.Add(plan.Cast("1 month", types.Interval).Mul(n)).Gt(later), 1, 0))
	}
	return plan.If(from.Le(to), months(from, to), months(to, from).Neg()).Div(unit.months)
}

func (k *block) timestampAdd(c *parser.Call, unit timeUnit, n, t plan.Expr) plan.Expr {
	if isUntyped(t) {
		t = k.cast(c, t, types.Timestamp)
	}
	count, name := k.cast(c, n, types.Int64), unit.name
	if unit.months > 0 {
		count, name = count.Mul(unit.months), "month"
	}
	interval := func(n int64) plan.Expr {
		text := &parser.Literal{Span: c.Span, Kind: parser.StringLiteral, Text: fmt.Sprint(n, " ", name)}
		return k.expr(&parser.Cast{Span: c.Span, Of: text, Type: &parser.TypeName{Span: c.Span, Name: "interval"}})
	}
	step := interval(1).Mul(count)
	if len(count.Columns()) == 0 { // an event time plus a literal is still an event time
		if v, null := k.evaluate(c, count); !null {
			step = interval(v.Int)
		}
	}
	sum := k.expr(&parser.Operation{Span: c.Span, Op: "+", Args: []parser.Expr{&bound{c.Span, t}, &bound{c.Span, step}}})
	if k.MustTypeOf(t).ID() == arrow.DATE32 && unit.fixed%(24*time.Hour) == 0 {
		return k.cast(c, sum, types.Date)
	}
	return sum
}

func (k *block) unixTimestamp(c *parser.Call) plan.Expr {
	var instant plan.Expr
	switch len(c.Args) {
	case 0:
		instant = k.now()
	case 1:
		instant = k.cast(c, k.expr(c.Args[0]), types.TimestampTZ)
	default:
		local := plan.Call("timezone", "UTC", plan.Call("parse_time", k.expr(c.Args[0]), k.flinkPattern(c), "UTC"))
		instant = k.cast(c, local, types.TimestampTZ)
	}
	return plan.Extract("epoch", instant)
}

// flinkPattern returns the optional second argument of a call as a format of strftime.
func (k *block) flinkPattern(c *parser.Call) string {
	if len(c.Args) < 2 {
		return flinkFormat
	}
	format, err := parser.Strftime(k.expr(c.Args[1]))
	k.check(c.Args[1], sqlstate.InvalidParameter, err)
	return format
}

// javaZone binds a time zone. In Java, GMT+8 is east of Greenwich, like +08:00 in format_time.
func (k *block) javaZone(tree parser.Expr) plan.Expr {
	zone := k.cast(tree, k.expr(tree), types.String)
	for _, rule := range [][2]string{
		{`^(?:GMT|UTC)([+-])`, `\1`},
		{`^([+-])(\d(:|$))`, `\10\2`}, // pad the hour
		{`^[+-]\d\d$`, `\&:00`},
	} {
		zone = plan.Call("regexp_replace", zone, rule[0], rule[1])
	}
	return zone
}
