package sabot

import (
	"cmp"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/plan"
)

// Window assigns each key's rows to windows. Call [Windowed.Aggregate] on the result.
func (k *Keyed) Window(w Window) *Windowed { return &Windowed{keyed: k, w: w} }

// Window is a window assigner; see [Tumbling], [Hopping], [Cumulating], [Session] and
// [CountWindow]. Durations must be positive multiples of a microsecond.
type Window struct {
	node    plan.NodeKind
	spec    plan.WindowSpec
	invalid string // set by an inapplicable option
}

// Tumbling returns consecutive windows without gaps or overlaps. They start at multiples of their
// size since 1970-01-01 UTC.
func Tumbling(size time.Duration) Window {
	return Window{node: plan.KindWindow, spec: plan.WindowSpec{Kind: plan.TumblingWindow, Size: size, Slide: size}}
}

// Hopping returns overlapping windows, which Flink also calls sliding. A window starts at every
// multiple of slide since 1970-01-01 UTC. size must be a multiple of slide.
func Hopping(size, slide time.Duration) Window {
	return Window{node: plan.KindWindow, spec: plan.WindowSpec{Kind: plan.HoppingWindow, Size: size, Slide: slide}}
}

// Cumulating returns growing windows. They start at every multiple of size since 1970-01-01 UTC,
// and emit a result after each step until they reach size, which must be a multiple of step.
func Cumulating(size, step time.Duration) Window {
	return Window{node: plan.KindWindow, spec: plan.WindowSpec{Kind: plan.CumulatingWindow, Size: size, Slide: step}}
}

// CountWindow groups each key's rows into windows of n rows, in arrival order. An incomplete window
// fires at the end of input. window_start and window_end are its earliest and latest event times.
func CountWindow(n int) Window {
	return Window{node: plan.KindCount, spec: plan.WindowSpec{Kind: plan.CountWindow, Rows: int64(n)}}
}

// Session returns windows that close after a gap of inactivity for the key. Rows exactly gap apart
// share a session. window_start is the first row's time, and window_end is the last row's time plus
// gap.
func Session(gap time.Duration) Window {
	return Window{node: plan.KindSession, spec: plan.WindowSpec{Kind: plan.SessionWindow, Gap: gap}}
}

// ByClock makes tumbling windows use processing time. No row is ever late, but results are not
// reproducible. Open windows fire when the input ends.
func (w Window) ByClock() Window {
	if w.spec.Kind != plan.TumblingWindow {
		w.invalid = "are not tumbling, so they cannot use processing time"
	}
	w.node, w.spec.Kind = plan.KindClock, plan.ClockWindow
	return w
}

// Lateness sets the allowed lateness: a window is retained for d after it fires, and late rows make
// it fire again. The output column pane numbers the firings. If a late row extends or merges
// sessions, the new result supersedes the key's earlier results within its window.
func (w Window) Lateness(d time.Duration) Window {
	w.spec.Lateness = d
	return w
}

// check returns why the window is invalid, or "".
func (w Window) check() string {
	s := w.spec
	switch {
	case w.invalid != "":
		return w.invalid
	case s.Lateness > 0 && (s.Kind == plan.CountWindow || s.Kind == plan.ClockWindow):
		return "have a lateness, which applies only to event-time windows"
	case s.Kind == plan.CountWindow && s.Rows <= 0:
		return fmt.Sprintf("have %d rows, which must be positive", s.Rows)
	case s.Kind == plan.CountWindow:
		return ""
	case s.Kind == plan.SessionWindow && s.Gap <= 0:
		return fmt.Sprintf("have gap %s, which must be positive", s.Gap)
	case s.Kind != plan.SessionWindow && (s.Size <= 0 || s.Slide <= 0):
		return fmt.Sprintf("have size %s and slide %s; both must be positive", s.Size, s.Slide)
	case s.Kind != plan.SessionWindow && s.Size%s.Slide != 0:
		return fmt.Sprintf("have size %s, which is not a multiple of their slide %s", s.Size, s.Slide)
	case s.Size%time.Microsecond != 0 || s.Slide%time.Microsecond != 0 || s.Gap%time.Microsecond != 0:
		return "are not multiples of a microsecond"
	}
	return ""
}

// Windowed is a stream divided into windows.
type Windowed struct {
	keyed  *Keyed
	w      Window
	global *Stream // set instead of keyed for global windows
}

// Aggregated is a stream of window results. Its columns are the key columns, window_start and
// window_end (timestamp[us]), the aggregates and, with [Window.Lateness], pane (int64).
type Aggregated struct {
	*Stream
	windows *Stream // the window operator, if Stream is a projection of it
}

// Late returns the rows that missed all their windows. See [Stream.Late].
func (a *Aggregated) Late() *Stream { return cmp.Or(a.windows, a.Stream).Late() }

// Aggregate computes aggregates per key and window, and emits them when the watermark reaches the
// end of the window. The name identifies the operator's state.
func (w *Windowed) Aggregate(name string, aggs ...Agg) *Aggregated {
	if w.global != nil {
		return w.aggregateGlobal(name, aggs)
	}
	out, n := w.keyed.stream.then(w.w.node, name, nil)
	j, spec := out.job, w.w.spec
	spec.Lateness = j.nonNegative(n, "Lateness", spec.Lateness)
	if why := w.w.check(); why != "" {
		j.problem(n.At, "the windows of %q %s", name, why)
	}
	spec.Aggs = j.aggregates(n, name, aggs)
	n.Window = &spec
	return &Aggregated{Stream: out}
}
