package jobfile

import (
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

func (r *reader) source(e entry) {
	keys := append([]string{"then", "event_time", "on_loss", "unique"}, sourceKeys...)
	es := r.entries(e.value, "source "+e.key, keys...)
	var opts []sabot.SourceOption
	if t := find(es, "event_time"); t != nil {
		opts = append(opts, r.eventTime(t))
	}
	if n := find(es, "on_loss"); n != nil && r.value(n, "on_loss").OneOf("stop", "skip") == "skip" {
		opts = append(opts, sabot.SkipLost())
	}
	if n := find(es, "unique"); n != nil {
		opts = append(opts, sabot.Unique(r.list(n, "unique")...))
	}
	in := r.input(e, es)
	if in == nil {
		return
	}
	if use := r.used[e.key]; use != nil && use.table {
		if use.input = in; !use.stream {
			return
		}
	}
	r.streams[e.key] = r.job.Source(e.key, in, opts...)
}

// input decodes a source's connector and any successors under "then". It returns nil if the
// connector is missing.
func (r *reader) input(e entry, es []entry) (in connectors.Source) {
	for _, c := range allConnectors {
		if n := find(es, c.Name); n != nil && in == nil {
			in = c.Source(r.value(n, c.Name))
		} else if n != nil {
			r.problem(e.at, "source %q has several inputs: use several sources, or chain them with then", e.key)
		}
	}
	if in == nil {
		r.problem(e.at, "source %q has no input: add file: {url: ...}", e.key)
		return nil
	}
	for _, next := range es {
		if next.key == "then" {
			next.key = e.key + ".then"
			es := r.entries(next.value, next.key, append([]string{"then", "from"}, sourceKeys...)...)
			var from time.Time
			if n := find(es, "from"); n != nil {
				from = r.time(n, "from")
			}
			return sabot.ThenAt(from, in, r.input(next, es))
		}
	}
	return in
}

func (r *reader) eventTime(n *yaml.Node) sabot.SourceOption {
	e, column, opts := r.timeOptions(n)
	if column {
		return sabot.EventTime(e.Column, opts...)
	}
	return sabot.EventTimeOf(e, opts...)
}

// timeOptions parses event_time. isColumn is set if it names a column instead of an expression.
func (r *reader) timeOptions(n *yaml.Node) (_ plan.Expr, isColumn bool, opts []sabot.TimeOption) {
	es := r.entries(shorthand(n, "column"), "event_time",
		"column", "unit", "format", "expr", "max_delay", "max_future", "idle")
	for _, e := range es {
		switch e.key {
		case "unit":
			unit, ok := timeUnits[r.scalar(e.value, "unit")]
			if !ok {
				r.problem(e.value, "unknown unit %q: use s, ms, us or ns", e.value.Value)
				continue
			}
			opts = append(opts, sabot.TimeUnit(unit))
		case "format":
			opts = append(opts, sabot.TimeFormat(r.scalar(e.value, "format")))
		case "max_delay":
			opts = append(opts, sabot.MaxDelay(r.duration(e.value)))
		case "max_future":
			opts = append(opts, sabot.MaxFuture(r.duration(e.value)))
		case "idle":
			opts = append(opts, sabot.IdleAfter(r.duration(e.value)))
		}
	}
	// Keys may come in any order, so the option can be built only after all of them are collected.
	column, expr := find(es, "column"), find(es, "expr")
	switch {
	case (column == nil) == (expr == nil):
		r.problem(n, "event_time needs either a column or an expr: {column: at}, {column: ts, unit: ms}, "+
			"{column: at, format: \"%%Y-%%m-%%d\"} or {expr: \"coalesce(a, b)\"}")
		return plan.Lit(nil), false, nil
	case expr != nil:
		return r.expr(expr), false, opts
	}
	return plan.Col(r.scalar(column, "column")), true, opts
}

// timeUnits are the units of numeric event times, which count from 1970.
var timeUnits = map[string]time.Duration{
	"s":  time.Second,
	"ms": time.Millisecond,
	"us": time.Microsecond,
	"ns": time.Nanosecond,
}

func (r *reader) time(n *yaml.Node, name string) time.Time {
	t, err := time.Parse(time.RFC3339, r.scalar(n, name))
	if err != nil {
		r.problem(n, "%s is %q, not a time such as 2026-01-02T15:04:05Z", name, n.Value)
	}
	return t
}

// percentage parses a value such as 10% into a fraction in (0, 1].
func (r *reader) percentage(n *yaml.Node) float64 {
	number, percent := strings.CutSuffix(r.scalar(n, "a percentage"), "%")
	x, err := strconv.ParseFloat(number, 64)
	if err != nil || !percent || !(x > 0 && x <= 100) {
		r.problem(n, "%q is not a percentage above 0%% and up to 100%%, such as 10%%", n.Value)
		return 1
	}
	return x / 100
}
