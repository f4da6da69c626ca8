package stateless

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
	"github.com/sabot-stream/sabot/timers"
)

// Earliest is the minimum event time. Window sizes and delays can be subtracted without overflow.
const Earliest = -1 << 61

// TimeAssigner computes and validates event times, and generates watermarks with bounded
// out-of-orderness: the highest event time minus the maximum delay. Times that are ahead of the clock
// are reported apart, unless the rows are declared to be ordered.
type TimeAssigner struct {
	// Rows with a valid time outside [From, Until) are dropped.
	From, Until int64

	spec    *plan.TimeSpec
	program *kernel.Program

	// The rows since the last call to TakeWatermarks.
	peak  timers.Peak
	ahead timers.Pending
}

// NewTimeAssigner returns an assigner for rows with the given columns, or nil if spec has no event
// time.
func NewTimeAssigner(spec *plan.TimeSpec, columns *arrow.Schema) (*TimeAssigner, error) {
	p, err := EventTime(spec, columns)
	if p == nil {
		return nil, err
	}
	return &TimeAssigner{From: Earliest, Until: math.MaxInt64, spec: spec, program: p, peak: timers.NoPeak()}, nil
}

// TakeWatermarks returns the watermarks of the rows since its last call. Those that were ahead of the
// clock count only in the second result. A source lane calls it after each batch, and thereby attributes
// them to the batch's split.
func (a *TimeAssigner) TakeWatermarks() (timers.Peak, timers.Pending) {
	peak, ahead := a.peak, a.ahead
	a.peak, a.ahead = timers.NoPeak(), timers.Pending{}
	peak.Top, peak.Second = peak.Top.Delayed(a.delay()), peak.Second.Delayed(a.delay())
	return peak, ahead
}

// Trusted returns the highest watermark of a peak that does not stem from a stray time.
func (a *TimeAssigner) Trusted(peak *timers.Peak, now time.Time) base.Time {
	if a.spec.Ordered {
		return peak.Top
	}
	return peak.Trusted(a.WatermarkAt(base.TimeOf(now)), a.delay())
}

func (a *TimeAssigner) delay() base.Time { return base.Time(a.spec.MaxDelay.Microseconds()) }

// WatermarkAt returns the watermark of a row with the given event time.
func (a *TimeAssigner) WatermarkAt(t base.Time) base.Time { return t - a.delay() }

// observe records a valid event time, which is ahead of the clock if it exceeds present.
func (a *TimeAssigner) observe(t, present int64) {
	if t <= present {
		a.peak.Add(base.Time(t))
	} else {
		a.ahead = a.ahead.With(timers.PendingAt(a.WatermarkAt(base.Time(t))))
	}
}

// Assign sets the event times of b, which the caller must own exclusively. It calls invalid for
// each selected row without a valid time. That row is deselected, unless invalid keeps it, with the
// time base.NoTime.
func (a *TimeAssigner) Assign(
	b *batch.Batch, now time.Time, invalid func(row int, reason, remedy string) (keep bool, err error),
) error {
	col, err := a.program.Eval(b.Cols, b.N)
	failed := &kernel.RowErrors{}
	if err != nil && !errors.As(err, &failed) {
		return fmt.Errorf("compute the event time: %w", err)
	}
	defer col.Release()
	b.Times = batch.Int64s(col)
	limit := int64(base.TimeOf(now.Add(a.spec.MaxFuture)))
	present := int64(base.TimeOf(now))
	if a.spec.Ordered {
		present = limit
	}
	if col.NullN() == 0 && b.Sel == nil {
		top, bottom := int64(base.NoTime), int64(base.EndOfTime)
		for _, t := range b.Times {
			top, bottom = max(top, t), min(bottom, t)
		}
		if top <= limit && bottom >= max(Earliest, a.From) && top < a.Until {
			if top <= present && b.N > 1 && (a.spec.Ordered || base.Time(top-bottom) <= timers.MinStrayLead) {
				a.peak.Append(timers.Peak{Top: base.Time(top), Second: base.Time(bottom), Rows: int64(b.N)})
				return nil
			}
			for _, t := range b.Times {
				a.observe(t, present)
			}
			return nil
		}
	}
	// Check each row. b.Times is cleared for rows without a time, so that their dead letters show
	// none.
	sel, times := make([]int32, 0, b.Len()), slices.Clone(b.Times)
	err = operator.Each(b, func(i int32) error {
		t, reason, remedy := times[i], "", ""
		b.Times = times
		switch k, hasFailed := slices.BinarySearch(failed.Rows, i); {
		case hasFailed:
			b.Times, reason = nil, fmt.Sprintf("event time %s: %s", TimeName(a.spec), failed.Reasons[k])
			remedy = "correct the expression of the event time, or its options event_time.unit and event_time.format"
		case col.IsNull(int(i)):
			b.Times, reason = nil, fmt.Sprintf("event time %s is null", TimeName(a.spec))
		case t > limit:
			reason = fmt.Sprintf("event time %s is more than %s ahead of the clock",
				base.Time(t).UTC().Format(time.RFC3339), a.spec.MaxFuture)
			remedy = "allow event times further ahead, as in event_time.max_future = '30d'"
		case t < Earliest:
			reason = fmt.Sprintf("event time %d us is earlier than the engine supports", t)
		default:
			if t >= a.From && t < a.Until {
				a.observe(t, present)
				sel = append(sel, i)
			}
			return nil
		}
		keep, err := invalid(int(i), reason, remedy)
		if keep {
			sel, times[i] = append(sel, i), int64(base.NoTime)
		}
		return err
	})
	b.Times, b.Sel = times, sel
	return err
}

// bindTime gives the rows of out the event time of spec.
func bindTime(spec *plan.TimeSpec, out operator.RowType) (operator.RowType, error) {
	e, ok := spec.EventTime()
	if !ok {
		return out, nil
	}
	out.Timed, out.Reads, out.Time, out.TimeKeys = true, [][]string{e.Columns()}, nil, nil
	for _, c := range e.Columns() {
		if _, err := out.Field(c); err != nil {
			return out, err
		}
	}
	if e.Func == "to_timestamp" && len(e.Args) > 0 && len(e.Columns()) == 1 {
		e = e.Args[0]
	}
	out.TimeOrder, out.TimeField, out.EventTime = nil, nil, eventtime.Trait{}
	if path := fieldPath(e); len(path) > 1 {
		out.TimeField = path
	} else if f, err := out.Field(e.Column); path != nil && err == nil {
		addTimeColumn(&out.Traits, f)
	}
	_, err := EventTime(spec, out.Columns)
	return out, err
}

// addTimeColumn records a column that holds the value from which the event time was read.
func addTimeColumn(t *operator.Traits, f arrow.Field) {
	if f.Type.ID() == arrow.TIMESTAMP {
		t.Time, t.EventTime = append(t.Time, f.Name), t.EventTime.With(f.Name, eventtime.Column{})
	} else if types.IsNumeric(f.Type) || f.Type.ID() == arrow.DATE32 {
		t.TimeOrder = append(t.TimeOrder, f.Name)
	}
}

// fieldPath returns the names in an expression of the form a.b.c, and otherwise nil.
func fieldPath(e plan.Expr) []string {
	if e.Op == plan.OpCol {
		return []string{e.Column}
	}
	if e.Func == "field" && len(e.Args) > 1 {
		if path := fieldPath(e.Args[0]); path != nil {
			return append(path, e.Args[1].Lit.Str)
		}
	}
	return nil
}

// EventTimeKind assigns event times between a source and its first shuffle.
type EventTimeKind struct{ operator.Stateless }

// Bind implements Kind.
func (EventTimeKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	return bindTime(n.Time, operator.RowType{Columns: in[0].Columns, Traits: in[0].Traits, Passes: true})
}

// Open implements Kind. It returns a *TimeOperator.
func (EventTimeKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	a, err := NewTimeAssigner(n.Spec.Time, n.In[0].Columns)
	return &TimeOperator{Assigner: a, now: lane.Now}, err
}

// TimeOperator is the operator of EventTimeKind. The source lane collects its watermarks.
type TimeOperator struct {
	operator.Forward
	Assigner *TimeAssigner
	now      func() time.Time
}

// Batch implements Operator.
func (o *TimeOperator) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	b = batch.Select(b, b.Sel) // other consumers share the input
	err := o.Assigner.Assign(b, o.now(), func(row int, reason, remedy string) (bool, error) {
		if remedy != "" {
			reason += ": " + remedy
		}
		return false, out.Dead(b, row, errors.New(reason))
	})
	if err != nil {
		b.Release()
		return err
	}
	return emitSome(b, out)
}
