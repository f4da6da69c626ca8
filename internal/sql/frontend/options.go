// Package frontend lists the connectors that SQL can name, and decodes the
// options that every source or sink accepts.
package frontend

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// SourceOptions decodes the options of any source, except for event_time and then.
var SourceOptions = map[string]func(option.Value, *plan.SourceSpec){
	// What to do if input was deleted before the job read it.
	"on_loss": func(v option.Value, s *plan.SourceSpec) { s.SkipLost = v.OneOf("stop", "skip") == "skip" },
	// Declares that these columns form a unique key, which lets joins keep less state.
	"unique": func(v option.Value, s *plan.SourceSpec) {
		if s.Unique = v.Strings(); len(s.Unique) == 0 {
			v.Errorf("unique needs at least one column")
		}
	},
}

// EmitModes has the options of any sink that make a changelog append-only. The name identifies their state.
var EmitModes = map[string]func(name string) plan.Spec{
	// Writes every change of the result as a row, with insert or delete in the column op.
	"changes": func(string) plan.Spec { return plan.ChangesSpec{Op: "op"} },
	// Writes only the final result, when the input has ended.
	"final": func(name string) plan.Spec { return plan.Named{Name: name + ".final", Spec: plan.FinalSpec{}} },
}

// EventTime is the option event_time.
type EventTime struct {
	Expr     plan.Expr
	IsColumn bool // Expr is the exact name of a column

	unit, format string        // at most one is set
	zone         string        // of a formatted time without an offset; empty: UTC
	watermarks   plan.TimeSpec // without the event time
}

// InZone returns the event time of a job with a time zone, as SET TIME ZONE spells it.
func (t EventTime) InZone(zone string) EventTime {
	t.zone = zone
	return t
}

// Spec returns the options of a source or an operator that assigns the event time.
func (t EventTime) Spec() plan.TimeSpec {
	spec := t.watermarks
	switch {
	case t.unit != "":
		spec.TimeExpr = new(plan.Call("to_timestamp", t.Expr, t.unit))
	case t.format != "":
		spec.TimeExpr = new(plan.Call("parse_time", t.Expr, t.format))
		if t.zone != "" {
			spec.TimeExpr = new(plan.Call("parse_time", t.Expr, t.format, t.zone))
		}
	case t.IsColumn:
		spec.TimeCol = t.Expr.Column
	default:
		spec.TimeExpr = &t.Expr
	}
	return spec
}

// DecodeEventTime decodes the option event_time.
func DecodeEventTime(v option.Value) (t EventTime) {
	v, t.Expr = v.Shorthand("column"), plan.Lit(nil)
	t.watermarks.MaxFuture = plan.DefaultMaxFuture
	v.Decode(option.Fields{
		// The column with the time. Set either this or `expr`.
		"column": func(v option.Value) { t.Expr, t.IsColumn = plan.Col(v.Text()), true },
		// A SQL expression that computes the time.
		"expr": func(v option.Value) {
			if e, err := parser.Parse(v.Text()); err != nil {
				v.Errorf("expression %q: %w", v.Text(), err)
			} else {
				t.Expr = e
			}
		},
		// The unit of a numeric time since 1970: s, ms, us or ns.
		"unit": func(v option.Value) {
			if t.unit = v.Text(); !slices.Contains([]string{"s", "ms", "us", "ns"}, t.unit) {
				v.Errorf("unknown unit %q: use s, ms, us or ns", v.Text())
			}
		},
		// The strftime format of a time in a string, such as %Y-%m-%d.
		"format": &t.format,
		// How far the watermark trails the latest event time.
		"max_delay": nonNegative(&t.watermarks.MaxDelay),
		// A row whose time is further ahead of the clock is a dead letter. Defaults to 24h.
		"max_future": nonNegative(&t.watermarks.MaxFuture),
		// Whether a late row becomes a dead letter and counts toward max_bad, or is only counted.
		"late": func(v option.Value) { t.watermarks.DropsLate = v.OneOf("dead_letter", "drop") == "drop" },
		// How long the watermark waits for a split without rows while others advance. Defaults to 1m. Use
		// `never` to wait for all splits. With `10s then clock`, the watermark also follows the clock while
		// all splits are idle, so that the last windows close.
		"idle": func(v option.Value) { t.decodeIdle(v, v.Text()) },
		// Promises that each file or split is in order of time, up to the watermark's delay. The
		// watermark then advances within a file, and may pass the clock.
		"ordered": &t.watermarks.Ordered,
	})
	isConverted := t.Expr.Func == "to_timestamp" || t.Expr.Func == "parse_time"
	if (t.unit != "" && t.format != "") || (isConverted && t.unit+t.format != "") {
		v.Errorf("the event time has more than one format: convert it only once")
	}
	if v.Has("column") == v.Has("expr") {
		v.Errorf("event_time needs either a column or an expr: declare a WATERMARK, or set only one of " +
			"event_time.column and event_time.expr")
		return EventTime{Expr: plan.Lit(nil)}
	}
	return t
}

// thenClock is the suffix of an idle timeout after which the watermark follows the clock.
const thenClock = " then clock"

// decodeIdle decodes the text of the option event_time.idle.
func (t *EventTime) decodeIdle(v option.Value, text string) {
	if text == "never" {
		t.watermarks.Idle = plan.NeverIdle
		return
	}
	text, followsClock := strings.CutSuffix(text, thenClock)
	timeout, err := parser.Duration(text)
	switch {
	case err != nil:
		v.Errorf("%w; %s may also be 'never', or have the form '10s then clock'", err, v.Name)
	case timeout < 0:
		v.Errorf("%s is negative: %s", v.Name, timeout)
	case timeout == 0 && followsClock:
		v.Errorf("%s is %s, but must be positive for the watermark to follow the clock", v.Name, timeout)
	}
	t.watermarks.Idle, t.watermarks.FollowsClock = cmp.Or(timeout, plan.NeverIdle), followsClock
}

// nonNegative returns the decoder of a duration.
func nonNegative(d *time.Duration) func(option.Value) {
	return func(v option.Value) {
		if *d = v.Duration(); *d < 0 {
			v.Errorf("%s is negative: %s", v.Name, *d)
		}
	}
}

// Time parses a point in time.
func Time(v option.Value) time.Time {
	t, err := time.Parse(time.RFC3339, v.Text())
	if err != nil {
		v.Errorf("%s is %q, not a time such as 2026-01-02T15:04:05Z", v.Name, v.Text())
	}
	return t
}

// Percentage parses a value such as 10% into a fraction in (0, 1].
func Percentage(v option.Value) float64 {
	number, percent := strings.CutSuffix(v.Text(), "%")
	x, err := strconv.ParseFloat(number, 64)
	if err != nil || !percent || !(x > 0 && x <= 100) {
		v.Errorf("%q is not a percentage above 0%% and up to 100%%, such as 10%%", v.Text())
		return 1
	}
	return x / 100
}
