package parser

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// intervalLiteral lowers an interval constant. It returns a duration wherever that has the same
// fields, because the plans of running jobs have durations.
func intervalLiteral(s string) (plan.Expr, error) {
	v, ok := calendar.ParseInterval(s)
	if !ok {
		return plan.Expr{}, fmt.Errorf("%q is not a valid interval, such as '1 month', '1 hour 30 minutes' or '90s'", s)
	}
	us, _ := v.TotalMicros()
	if d, err := time.ParseDuration(s); err == nil && d < 0 && us > d.Microseconds() {
		return plan.Expr{}, fmt.Errorf("the sign in %q is ambiguous: write -interval '%s'", s, s[1:])
	}
	if d := time.Duration(us) * time.Microsecond; calendar.Elapsed(d.Microseconds()) == v {
		return plan.Lit(d), nil
	}
	return plan.Cast(v.String(), types.Interval), nil
}

var intervalUnits = strings.Fields("year quarter month week day hour minute second millisecond microsecond")

// intervalFields parses the units after an interval literal, as in '90' minute or '1 12:30' day to
// minute, and returns an equivalent literal. As in SQL, smaller fields than the last are dropped.
func (p *parser) intervalFields(s string) string {
	isUnit := func(ahead int) bool {
		return slices.Contains(intervalUnits, strings.TrimSuffix(p.peek(ahead).key, "s"))
	}
	if !isUnit(0) {
		return s
	}
	last := p.next().key
	if isUnit(1) && p.take("to") {
		if last == "minute" && strings.Count(s, ":") == 1 {
			hours := strings.LastIndexAny(s, " +-") + 1
			s = s[:hours] + "0:" + s[hours:]
		}
		last = p.next().key
	}
	withUnit := s + " " + last
	if last == "hour" { // a preceding number counts days
		withUnit = strings.Replace(strings.TrimSpace(s), " ", " day ", 1) + " hour"
	}
	v, ok := calendar.ParseInterval(withUnit)
	if !ok && strings.ContainsAny(strings.TrimLeft(s, " +-"), ":-") {
		v, ok = calendar.ParseInterval(s)
	}
	if !ok {
		return withUnit // lowering reports it
	}
	if slices.Contains([]string{"year", "month", "day", "hour", "minute"}, last) {
		unit, _ := calendar.UnitNamed(last)
		v, _ = unit.TruncateInterval(v)
	}
	return v.String()
}

// makeInterval parses the arguments of make_interval, which may be named, as in days => 3.
func (p *parser) makeInterval() Expr {
	names := []string{"years", "months", "weeks", "days", "hours", "mins", "secs"}
	args, position := make([]Expr, len(names)), 0
	p.until(")", func() {
		i, assign := position, p.peek(1).key
		named := assign == "=>" || assign == ":="
		if position++; named {
			i, position = slices.Index(names, p.peek(0).key), len(names)
		}
		if i < 0 || i >= len(args) || args[i] != nil {
			p.expected("one each of the arguments " + strings.Join(names, ", "))
		}
		if named {
			p.next()
			p.next()
		}
		args[i] = p.expr()
	})
	for i, a := range args {
		if a == nil {
			args[i] = &Literal{Kind: NumberLiteral, Text: "0"}
		}
	}
	return &Operation{Op: "make_interval", Args: args}
}
