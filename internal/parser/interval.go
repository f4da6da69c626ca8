package parser

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// intervalLiteral lowers an interval constant. It returns a duration wherever that has the same
// fields, because the plans of running jobs have durations.
func intervalLiteral(s string) (plan.Expr, error) {
	v, ok := calendar.ParseInterval(s)
	if !ok {
		return plan.Expr{}, sqlstate.InvalidTime.Errorf(
			"%q is not a valid interval, such as '1 month', '1 hour 30 minutes' or '90s'", s)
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

var standardUnits = wordSet("year month day hour minute second")

// intervalFields parses the units of an interval, as in minute, day to hour or second(3).
func (p *parser) intervalFields(t *TypeName) {
	isUnit := func(ahead int) bool {
		return slices.Contains(intervalUnits, strings.TrimSuffix(p.peek(ahead).key, "s"))
	}
	if !isUnit(0) {
		return
	}
	t.Units = []string{p.next().key}
	if isUnit(1) && p.take("to") {
		t.Units = append(t.Units, p.next().key)
	}
	if t.Units[len(t.Units)-1] == "second" && p.take("(") {
		p.typeArgument(t)
		p.expect(")")
	}
}

// withUnits returns a literal that is equivalent to s with the units of t, as in '90' minute or
// '1 12:30' day to minute. As in SQL, smaller fields than the last are dropped.
func (t *TypeName) withUnits(s string) string {
	if t.Units == nil {
		return s
	}
	last := t.Units[len(t.Units)-1]
	if len(t.Units) == 2 && t.Units[0] == "minute" && strings.Count(s, ":") == 1 {
		hours := strings.LastIndexAny(s, " +-") + 1
		s = s[:hours] + "0:" + s[hours:]
	}
	withUnit := s + " " + last
	if last == "hour" { // a preceding number counts days
		withUnit = strings.Replace(strings.TrimSpace(s), " ", " day ", 1) + " hour"
	}
	v, ok := calendar.ParseInterval(withUnit)
	if !ok && strings.Trim(strings.TrimLeft(s, " +-"), " .0123456789") != "" {
		v, ok = calendar.ParseInterval(s)
	}
	if !ok {
		return withUnit // lowering reports it
	}
	if standardUnits[last] && last != "second" {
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
		position++
		if named {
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
