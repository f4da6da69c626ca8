package over

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// maxOffset limits offsets in rows, so that positions cannot overflow.
const maxOffset = math.MaxInt32

// window is a validated OverSpec. It states which other rows the result of a row depends on.
type window struct {
	*plan.OverSpec
	in         operator.RowType
	start, end bound

	framed    bool           // some function reads the frame
	ranged    bool           // framed, by RANGE
	fromStart bool           // framed, with an unbounded start
	running   bool           // fromStart without an exclusion, so no row ever leaves the frame
	exclude   plan.Exclusion // empty unless framed

	behind, ahead int  // rows on either side, for lag, lead and ROWS frames
	head          int  // rows at the start of the partition, for first_value and nth_value if running
	nth           int  // rows at the start of a frame, for the same functions
	numbered      bool // the number of all earlier rows matters
	ranked        bool // so do their peer groups
	whole         bool // all later rows matter
	countsPeers   bool // so does the number of later peers
}

func newWindow(spec *plan.OverSpec, in operator.RowType) (*window, error) {
	if spec.ByArrival {
		in = in.ByArrival()
	}
	w, frame := &window{OverSpec: spec, in: in}, spec.WindowFrame()
	for _, o := range spec.By {
		if err := aggfunc.CheckOrderable(in, o.Column); err != nil {
			return nil, err
		}
	}
	switch frame.Exclude {
	case "", plan.ExcludeCurrentRow, plan.ExcludeGroup, plan.ExcludeTies: // valid
	default:
		return nil, fmt.Errorf("a frame can exclude the current row, its group or its ties, not %q", frame.Exclude)
	}
	var err error
	if w.start, err = w.newBound(frame.Start, frame.Range, true); err != nil {
		return nil, err
	}
	if w.end, err = w.newBound(frame.End, frame.Range, false); err != nil {
		return nil, err
	}
	for _, a := range spec.Aggs {
		if err := w.require(a); err != nil {
			return nil, fmt.Errorf("%s in column %q: %w", a.Func, a.Name, err)
		}
	}
	if w.framed {
		w.ranged, w.exclude = frame.Range, frame.Exclude
		w.fromStart, w.whole = w.start.Unbounded, w.whole || w.end.Unbounded
		w.running = w.fromStart && w.exclude == ""
		w.reach(w.start.rows)
		w.reach(w.end.rows)
	}
	if w.running {
		w.head = w.nth
	}
	if spec.ByArrival && !w.streams() {
		return nil, errors.New("only append-only rows have an order of arrival, and only for frames that end")
	}
	if spec.Lookahead > 0 && !w.streams() {
		return nil, errors.New("a lookahead needs append-only output in event time, but this operator emits a " +
			"changelog, which does not wait for later rows: remove Lookahead")
	}
	return w, nil
}

// require records the rows that a function reads.
func (w *window) require(a plan.Agg) error {
	switch {
	case isAggregate(a):
	case a.Distinct || a.Filter != nil || a.OrderBy != nil:
		return errors.New("only aggregates take distinct, filter or order by")
	case a.N > maxOffset || a.N < -maxOffset:
		return fmt.Errorf("%d is out of range", a.N)
	case a.N < 1 && (a.Func == plan.NtileFunc || a.Func == plan.NthValueFunc):
		return fmt.Errorf("its number is %d, but must be at least 1", a.N)
	}
	switch a.Func {
	case plan.LagFunc:
		w.reach(-a.N)
	case plan.LeadFunc:
		w.reach(a.N)
	case plan.RowNumberFunc:
		w.numbered = true
	case plan.RankFunc, plan.DenseRankFunc:
		w.numbered, w.ranked = true, true
		w.reach(-1)
	case plan.PercentRankFunc, plan.CumeDistFunc, plan.NtileFunc:
		w.numbered, w.ranked, w.whole = true, true, true
		w.countsPeers = w.countsPeers || a.Func == plan.CumeDistFunc
		w.reach(-1)
	case plan.FirstValueFunc, plan.NthValueFunc:
		w.framed, w.nth = true, max(w.nth, a.N, 1)
	default:
		w.framed = true
	}
	return nil
}

func (w *window) reach(offset int) { w.behind, w.ahead = max(w.behind, -offset), max(w.ahead, offset) }

// calls reports whether f is among the functions.
func (w *window) calls(f plan.AggFunc) bool {
	return slices.ContainsFunc(w.Aggs, func(a plan.Agg) bool { return a.Func == f })
}

// recomputesAny reports whether some aggregate starts from scratch for each frame.
func (w *window) recomputesAny() bool {
	return slices.ContainsFunc(w.Aggs, func(a plan.Agg) bool { return isAggregate(a) && w.recomputes(a) })
}

func isAggregate(a plan.Agg) bool { return !a.Func.IsRanking() && !a.Func.IsNavigation() }

// streams reports whether the watermark can make results final.
func (w *window) streams() bool {
	if w.Changelog || w.IgnoresWatermark || w.whole || w.in.Changelog || !w.in.Timed || w.in.Firings.Window != "" {
		return false
	}
	if len(w.By) == 0 {
		return true
	}
	first := w.By[0]
	hasRangeOffset := w.ranged && (w.start.measuresValues() || w.end.measuresValues())
	switch {
	case first.Descending || hasRangeOffset:
		return false
	case slices.Contains(w.in.Time, first.Column):
		return true
	}
	// These columns increase with the event time, but not necessarily by the same amounts.
	increases := slices.Contains(w.in.TimeKeys, first.Column) || slices.Contains(w.in.TimeOrder, first.Column)
	return increases && w.before() == 0 && w.after() == 0
}

// before returns how far a time range extends into the past.
func (w *window) before() base.Time { return w.span(-w.start.Time, -w.end.Time) }

// after returns how far a time range extends into the future.
func (w *window) after() base.Time { return w.span(w.start.Time, w.end.Time) }

func (w *window) span(a, b time.Duration) base.Time {
	if !w.ranged {
		return 0
	}
	return base.Time(max(0, a, b).Microseconds())
}

// maxWait returns the longest event time for which a row waits for later rows, or base.EndOfTime.
func (w *window) maxWait() base.Time {
	if w.Lookahead > 0 {
		return base.Time(w.Lookahead.Microseconds())
	}
	return base.EndOfTime
}

// delay returns the time by which the output watermark must trail the input watermark.
func (w *window) delay() base.Time {
	if w.ahead > 0 {
		return w.maxWait()
	}
	return min(w.after(), w.maxWait())
}

// smallFrame is the number of rows up to which adding floats again is faster than exact arithmetic.
const smallFrame = 128

// recomputes reports whether an aggregate starts from scratch for each frame.
//
// Sketches cannot remove rows. Floats can, with exact arithmetic, but the last digits then differ
// from a sum in row order, which PostgreSQL computes. Changelogs with the default frame use row
// order too, so that their running sums equal those over append-only input.
func (w *window) recomputes(a plan.Agg) bool {
	switch {
	case w.running: // reading this sketch may change its representation, and so its later results
		return a.Func == plan.ApproxDistinctAgg && !w.AppendOnly
	case !aggfunc.Removable(a), w.exclude != "" && aggfunc.FollowsRowOrder(a):
		return true
	}
	small := !w.ranged && !w.fromStart && !w.end.Unbounded && w.end.rows-w.start.rows < smallFrame
	return aggfunc.Rounds(a, w.in.Columns) && (small || (!w.AppendOnly && w.Frame == nil))
}
