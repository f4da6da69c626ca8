package settle

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Kind is the kind of a node with plan.Node.ClosesAt. It offers none of the optimizations of the wrapped kind, because they
// assume that no row is late.
type Kind struct{ Of operator.Kind }

// innerInput hides which columns are the event time. The wrapped operator would otherwise wait for the watermark.
func innerInput(in operator.RowType) []operator.RowType {
	in.Time, in.TimeKeys, in.TimeOrder = nil, nil, nil
	return []operator.RowType{in}
}

func innerNode(n *operator.Node) *operator.Node {
	inner := *n
	inner.In = innerInput(n.In[0])
	inner.Out.Timed = false
	return &inner
}

// Bind implements operator.Kind.
func (k Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	rows := in[0]
	switch {
	case !slices.Contains(rows.Time, n.ClosesAt) || !slices.Contains(rows.Key, n.ClosesAt):
		return operator.RowType{}, fmt.Errorf("column %q must be the event time, and part of the key", n.ClosesAt)
	case rows.Changelog && !rows.EventTime.Settles:
		return operator.RowType{}, errors.New("its groups never close, because any row of its input may be retracted")
	}
	out, err := k.Of.Bind(n, innerInput(rows))
	if err != nil {
		return out, err
	}
	out.Timed, out.Time = true, []string{n.ClosesAt}
	out.EventTime = rows.EventTime.Rename(func(column string) []string {
		if out.Passes || slices.Contains(rows.Key, column) {
			return []string{column}
		}
		return nil
	})
	out.EventTime.Settles, out.EventTime.IsWindowed = out.Changelog, true
	// The rest of the key determines the event time, so it is as unique as the whole key.
	withoutTime := func(key []string) []string {
		return slices.DeleteFunc(slices.Clone(key), func(column string) bool { return column == n.ClosesAt })
	}
	out.Unique = slices.Clone(out.Unique)
	for i, key := range out.Unique {
		if rest := withoutTime(key); containsAll(rest, withoutTime(rows.Key)) {
			out.Unique[i] = rest
		}
	}
	out.UpsertKey = withoutTime(out.UpsertKey)
	return out, nil
}

func containsAll(columns, wanted []string) bool {
	for _, column := range wanted {
		if !slices.Contains(columns, column) {
			return false
		}
	}
	return true
}

// Tables implements operator.Kind.
func (k Kind) Tables(n *operator.Node) ([]*pb.Table, error) { return k.Of.Tables(innerNode(n)) }

// View implements operator.Kind.
func (k Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	return k.Of.View(n, t)
}

// Open implements operator.Kind.
func (k Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	op, err := k.Of.Open(innerNode(n), lane)
	if err != nil {
		return nil, err
	}
	inner, ok := op.(bufferingOperator)
	if !ok {
		return nil, fmt.Errorf("the %s %q cannot close its groups", n.Spec.Kind, n.Spec.Name)
	}
	return &settling{
		inner:     inner,
		out:       stamper{column: slices.Index(n.Out.Names(), n.Spec.ClosesAt)},
		watermark: lane.Store.Watermark(),
		closed:    lane.ClosedAt(),
		latest:    base.NoTime,
		oldest:    base.EndOfTime,
	}, nil
}

// bufferingOperator holds its changes back until a checkpoint.
type bufferingOperator interface {
	operator.Operator
	operator.Flusher
	operator.EarlyFlusher
}

// settling is the operator of Kind.
type settling struct {
	inner     bufferingOperator
	out       stamper
	all       operator.Selection
	watermark base.Time
	closed    base.Time // see operator.Lane.Closed
	latest    base.Time // see operator.Finalizer
	oldest    base.Time // the earliest event time of a change that the inner operator may be holding back
}

// Batch implements operator.Operator.
func (s *settling) Batch(in int, b *batch.Batch, out operator.Collector) error {
	rows := s.all.Of(b)
	onTime := make([]int32, 0, len(rows))
	for _, row := range rows {
		t := base.Time(b.Times[row])
		if t >= s.watermark && t > s.closed {
			onTime = append(onTime, row)
			s.oldest, s.latest = min(s.oldest, t), max(s.latest, t)
		} else if b.Signs == nil || b.Signs[row] > 0 {
			if err := out.Missed(b, int(row), false); err != nil {
				b.Release()
				return err
			}
		}
	}
	switch len(onTime) {
	case 0:
		b.Release()
		return nil
	case len(rows): // the usual case needs no selection
	default:
		b = batch.Select(b, onTime)
	}
	return s.inner.Batch(in, b, s.out.to(out))
}

// Watermark implements operator.Operator.
func (s *settling) Watermark(watermark base.Time, out operator.Collector) error {
	s.watermark = watermark
	if s.oldest < watermark {
		if err := s.Flush(out); err != nil {
			return err
		}
	}
	return s.inner.Watermark(watermark, s.out.to(out))
}

// Flush implements operator.Flusher.
func (s *settling) Flush(out operator.Collector) error {
	s.oldest = base.EndOfTime
	return s.inner.Flush(s.out.to(out))
}

// FlushSome implements operator.Flusher.
func (s *settling) FlushSome(out operator.Collector) (more bool, err error) {
	return s.inner.FlushSome(s.out.to(out))
}

// FlushEarly implements operator.EarlyFlusher.
func (s *settling) FlushEarly(out operator.Collector) error { return s.inner.FlushEarly(s.out.to(out)) }

// Latest implements operator.Finalizer.
func (s *settling) Latest() base.Time { return s.latest }

// stamper gives the results of the inner operator the event time in one of their columns.
type stamper struct {
	operator.Collector
	column int
}

// to returns the stamper as a collector that passes the results on to out.
func (s *stamper) to(out operator.Collector) operator.Collector {
	s.Collector = out
	return s
}

// Emit implements operator.Collector.
func (s *stamper) Emit(b *batch.Batch) error {
	b = batch.Select(b, b.Sel)                             // the operator may still read its batch
	b.Times = slices.Clone(batch.Int64s(b.Cols[s.column])) // they may outlive the column
	return s.Collector.Emit(b)
}
