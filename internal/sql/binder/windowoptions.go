package binder

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// windowOptions lists the optional named arguments of all window functions in FROM.
var windowOptions = []string{"time_zone", "offset", "lateness", "late"}

// windowLengths returns the windows for the intervals of a window function.
func (k *block) windowLengths(function string, args []parser.Expr) plan.WindowSpec {
	w, last := plan.WindowSpec{Kind: timeWindows[function].kind}, args[len(args)-1]
	w.SlideMonths, w.Slide = k.windowLength(args[0])
	w.SizeMonths, w.Size = k.windowLength(last)
	if w.Kind == plan.SessionWindow {
		if w.SizeMonths > 0 {
			k.unsupported(last, "a gap with months")
		}
		w.Gap = w.Size
	}
	if w.SizeMonths > 0 || w.SlideMonths > 0 {
		k.checkWindows(last, w)
	}
	if size, slide := w.Lengths(); size.Nominal()%slide.Nominal() != 0 || size.Nominal()/slide.Nominal() > maxOverlap {
		k.fail(last, sqlstate.Unsupported, "the size of %s must be a multiple of its %s, and at most %d times as long",
			function, timeWindows[function].lengths[0], maxOverlap)
	}
	return w
}

// zoneStep divides the offsets of all time zones, so windows whose slide divides it are the same in all of them.
const zoneStep = 15 * time.Minute

// alignToZone lets windows of instants follow the time zone, so that a window of a day is the day of at::date. The
// argument time_zone may still replace it.
func (k *block) alignToZone(w *algebra.TimeWindow) {
	isFine := w.SlideMonths == 0 && zoneStep%w.Slide == 0
	if k.env.Zone == "" || k.env.KeepsUTC || w.Kind == plan.SessionWindow || isFine || !types.HasZone(k.Type(w.Time)) {
		return
	}
	w.TimeZone = k.env.Zone
}

// checkZone fails if the windows cannot have the zone that alignToZone has given them.
func (k *block) checkZone(at node, w *algebra.TimeWindow) {
	if _, err := w.Normalized(); err != nil && w.TimeZone != "" && w.TimeZone == k.env.Zone {
		k.fail(at, sqlstate.InvalidParameter, "these windows follow the time zone, which must then have a name such as "+
			"'Europe/Paris' instead of %q: SET TIME ZONE to such a name, or pass one as time_zone", w.TimeZone)
	}
}

// windowLength evaluates an interval. Exactly one of the results is positive.
func (k *block) windowLength(tree parser.Expr) (months int, fixed time.Duration) {
	v, null := k.constant(tree, "a window length", types.Interval)
	if !null {
		switch interval := types.IntervalOf(v.Bytes); {
		case interval.Months == 0:
			fixed = k.duration(tree, v)
		case interval.Days != 0 || interval.Micros != 0:
			k.unsupported(tree, "a window length with both months and shorter units")
		default:
			months = int(interval.Months)
		}
	}
	if months <= 0 && fixed <= 0 {
		k.fail(tree, sqlstate.SyntaxError, "the length of a window must be positive")
	}
	return months, fixed
}

func (k *block) checkWindows(at node, w plan.WindowSpec) {
	_, err := w.Normalized()
	k.check(at, sqlstate.InvalidParameter, err)
}

// applyWindowOptions sets the windowOptions of a call. columns are those of its table.
func (k *block) applyWindowOptions(f *parser.TableFunction, w *algebra.TimeWindow, columns []Output) {
	seen := map[string]bool{}
	for _, a := range f.Named {
		name := a.Alias.Normalized()
		if !slices.Contains(windowOptions, name) {
			continue
		}
		if seen[name] {
			k.fail(&a.Alias, sqlstate.SyntaxError, "the argument %q is given twice", name)
		}
		seen[name] = true
		if name == "late" {
			w.Late = k.lateOutput(a.Expr, columns)
		} else {
			k.setWindowOption(w, name, a.Expr)
		}
	}
}

func (k *block) setWindowOption(w *algebra.TimeWindow, name string, tree parser.Expr) {
	t := types.Interval
	if name == "time_zone" {
		t = types.String
	}
	v, null := k.constant(tree, "an option of windows", t)
	switch {
	case null:
		k.fail(tree, sqlstate.InvalidParameter, "%s must not be null", name)
	case name == "offset":
		w.Offset = k.duration(tree, v)
	case name == "lateness":
		if w.Lateness = k.duration(tree, v); w.Lateness < 0 {
			k.fail(tree, sqlstate.InvalidParameter, "lateness must not be negative")
		}
	case types.IsLocalTimestamp(k.Type(w.Time)):
		k.fail(tree, sqlstate.DatatypeMismatch, "time_zone needs a time of type timestamptz: declare the column "+
			"with that type, or omit time_zone if it holds local times")
	default:
		w.TimeZone = v.Bytes
	}
	checked := w.WindowSpec
	if name != "time_zone" { // A later argument may replace the zone.
		checked.TimeZone = ""
	}
	k.checkWindows(tree, checked)
}

func (k *block) lateOutput(tree parser.Expr, columns []Output) (out algebra.LateOutput) {
	table, ok := tree.(*parser.SinkRef)
	if !ok {
		k.fail(tree, sqlstate.SyntaxError, "late takes the name of a table, as in late => too_late")
	}
	if catalog, ok := k.env.Catalog.(SinkCatalog); ok { // a session has no late rows
		k.check(table, sqlstate.InsufficientPrivilege, catalog.UseSink(table))
	}
	out.Table = table.Normalized()
	for _, c := range columns {
		out.Columns = append(out.Columns, plan.Col(c.Column).As(c.Name))
	}
	return out
}
