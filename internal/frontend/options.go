// Package frontend has what job files and SQL share: the connectors that they can name, and the
// options that every source or sink accepts.
package frontend

import (
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/parser"
)

// SourceOptions decodes the options of any source, except for event_time and then.
var SourceOptions = map[string]func(option.Value) []sabot.SourceOption{
	// What to do if input was deleted before the job read it.
	"on_loss": func(v option.Value) []sabot.SourceOption {
		if v.OneOf("stop", "skip") == "skip" {
			return []sabot.SourceOption{sabot.SkipLost()}
		}
		return nil
	},
	// Declares that these columns form a unique key, which lets joins keep less state.
	"unique": func(v option.Value) []sabot.SourceOption { return []sabot.SourceOption{sabot.Unique(v.Strings()...)} },
}

// EmitModes has the options of any sink that make a changelog append-only. The name identifies their state.
var EmitModes = map[string]func(in *sabot.Stream, name string) *sabot.Stream{
	// Writes every change of the result as a row, with insert or delete in the column op.
	"changes": func(in *sabot.Stream, _ string) *sabot.Stream { return in.Changes() },
	// Writes only the final result, when the input has ended.
	"final": func(in *sabot.Stream, name string) *sabot.Stream { return in.Final(name + ".final") },
}

// EventTime is the option event_time.
type EventTime struct {
	Expr     plan.Expr
	IsColumn bool
	Options  []sabot.TimeOption
}

// SourceOption returns the option that assigns the event time in a source.
func (t EventTime) SourceOption() sabot.SourceOption {
	if t.IsColumn {
		return sabot.EventTime(t.Expr.Column, t.Options...)
	}
	return sabot.EventTimeOf(t.Expr, t.Options...)
}

// DecodeEventTime decodes the option event_time.
func DecodeEventTime(v option.Value) (t EventTime) {
	v, t.Expr = v.Shorthand("column"), plan.Lit(nil)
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
			if unit, ok := timeUnits[v.Text()]; ok {
				t.Options = append(t.Options, sabot.TimeUnit(unit))
			} else {
				v.Errorf("unknown unit %q: use s, ms, us or ns", v.Text())
			}
		},
		// The strftime format of a time in a string, such as %Y-%m-%d.
		"format": func(v option.Value) { t.Options = append(t.Options, sabot.TimeFormat(v.Text())) },
		// How far the watermark trails the latest event time.
		"max_delay": t.duration(sabot.MaxDelay),
		// A row whose time is further ahead of the clock is a dead letter. Defaults to 24h.
		"max_future": t.duration(sabot.MaxFuture),
		// After this long without rows, a split no longer holds back the watermark.
		"idle": t.duration(sabot.IdleAfter),
		// Like `idle`, but while all splits are idle, the watermark follows the clock, so that windows close.
		"clock_after": t.duration(sabot.ClockAfter),
	})
	if v.Has("idle") && v.Has("clock_after") {
		v.Errorf("clock_after includes idle: set only one of them")
	}
	if v.Has("column") == v.Has("expr") {
		v.Errorf("event_time needs either a column or an expr: declare a WATERMARK, or set only one of " +
			"event_time.column and event_time.expr")
		return EventTime{Expr: plan.Lit(nil)}
	}
	return t
}

func (t *EventTime) duration(as func(time.Duration) sabot.TimeOption) func(option.Value) {
	return func(v option.Value) { t.Options = append(t.Options, as(v.Duration())) }
}

// timeUnits are the units of numeric event times, which count from 1970.
var timeUnits = map[string]time.Duration{
	"s":  time.Second,
	"ms": time.Millisecond,
	"us": time.Microsecond,
	"ns": time.Nanosecond,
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
