package join

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
)

// stored returns the indices, among a side's stored columns, of the columns that come from that
// side.
func (p *pairColumns) stored(side int) (out []int) {
	for _, s := range p.from {
		if s.side == side {
			out = append(out, s.stored)
		}
	}
	return out
}

// gather materializes the columns for pairs of the current batch. The caller releases them.
func (p *pairColumns) gather(j *join, pairs []pair) []arrow.Array {
	rows, slots, ends := j.rows[:0], j.stored[:0], []int64(nil)
	// takeOrNull copies the whole column, so it is used only if some pair has no probe row.
	missing := false
	for _, x := range pairs {
		rows, slots = append(rows, x.row), append(slots, x.stored)
		missing = missing || x.row < 0
	}
	j.rows, j.stored = rows, slots
	// Take all build-side columns in one call, because a stored row's strings are decoded together.
	build := j.state[1-j.in]
	kept := build.rows.TakeFields(p.stored(1-j.in), build.cols, slots)
	cols := make([]arrow.Array, len(p.from))
	for i, s := range p.from {
		switch {
		case s.side == windowBound:
			if ends == nil {
				for _, x := range pairs {
					ends = append(ends, x.end)
				}
			}
			cols[i] = windowBounds(ends, s.startOf)
		case s.side != j.in:
			cols[i], kept = kept[0], kept[1:]
		case missing:
			cols[i] = takeOrNull(j.b.Cols[s.column], rows)
		default:
			cols[i] = operator.Plain(batch.Take(j.b.Cols[s.column], rows))
		}
	}
	return cols
}

// windowBounds returns the ends of windows as a timestamp column, or their starts if startOf is not
// nil.
func windowBounds(ends []int64, startOf *calendar.Windows) arrow.Array {
	b := batch.NewBuilder(arrow.NewSchema([]arrow.Field{{Name: "time", Type: types.TimestampTZ}}, nil))
	var bound int64
	for i, end := range ends {
		if startOf == nil {
			bound = end
		} else if i == 0 || end != ends[i-1] {
			bound = startOf.Start(end)
		}
		b.AppendInt(0, bound)
	}
	return b.Build()[0]
}

// takeOrNull returns the given rows of a column, and null for -1.
func takeOrNull(c arrow.Array, rows []int32) arrow.Array {
	c.Retain()
	c = operator.Plain(c)
	defer c.Release()
	return batch.TakeOrNull(c, rows)
}

// applyCondition filters pairs in place by the residual predicate. A pair for which it cannot be
// evaluated is reported, and does not match.
func (j *join) applyCondition(pairs []pair, out operator.Collector) ([]pair, error) {
	if j.condition == nil || len(pairs) == 0 {
		return pairs, nil
	}
	cols := j.conditionColumns.gather(j, pairs)
	defer release(cols)
	var err error
	j.passed, err = j.condition.Select(cols, len(pairs), nil, j.passed[:0])
	if bad, ok := errors.AsType[*kernel.RowErrors](err); ok {
		err = j.reportFailures(pairs, cols, bad, out)
	}
	for k, i := range j.passed {
		pairs[k] = pairs[i]
	}
	return pairs[:len(j.passed)], err
}

// reportFailures reports the pairs on which the condition fails. cols has the columns that it reads.
func (j *join) reportFailures(pairs []pair, cols []arrow.Array, bad *kernel.RowErrors, out operator.Collector) error {
	if j.spec.Current || (!j.names.in[0].Changelog && !j.names.in[1].Changelog) {
		for i, k := range bad.Rows {
			if err := out.Dead(j.b, int(pairs[k].row), bad.Reasons[i]); err != nil {
				return err
			}
		}
		return nil
	}
	// The retraction of either row ends the failure, so it must describe the pair and not the probe row.
	for _, c := range cols {
		c.Retain()
	}
	both := batch.New(j.conditionColumns.schema, slices.Clone(cols), len(pairs), nil)
	defer both.Release()
	both.Rows = j.rowsOf(pairs)
	both.Times = nil
	_, err := operator.DeadLetters(bad, both, nil, out)
	return err
}

// pairEmitter turns pairs into output batches.
type pairEmitter struct {
	columns pairColumns
	project operator.Operator // nil if the gathered columns are the output
	filter  *pairFilter       // nil without a runtime filter
}

func newPairEmitter(j *joinPlan, n *operator.Node, lane operator.Lane) (e *pairEmitter, err error) {
	e = &pairEmitter{columns: j.columnsFor(j.out.exprs...)}
	if j.computesColumns() {
		e.project, err = stateless.NewProject(j.out.exprs, e.columns.schema, n.Out.Columns, lane.Limit)
		return e, err
	}
	e.columns.schema = n.Out.Columns
	if lane.Filter != nil {
		e.filter = newPairFilter(lane.Filter, e.columns)
	}
	return e, nil
}

// emit materializes and emits pairs of the current batch.
func (e *pairEmitter) emit(j *join, pairs []pair, out operator.Collector) error {
	if pairs = e.filter.apply(j, pairs); len(pairs) == 0 {
		return nil
	}
	d := batch.New(e.columns.schema, e.columns.gather(j, pairs), len(pairs), nil)
	d.Rows = j.rowsOf(pairs)
	return e.send(d, out)
}

// rowsOf returns the event times, signs and keys of pairs of the current batch.
func (j *join) rowsOf(pairs []pair) batch.Rows {
	times, retracts := make([]int64, len(pairs)), false
	rows := j.rows[:0]
	for k, x := range pairs {
		rows, times[k] = append(rows, j.probes[x.probe].row), x.time
		retracts = retracts || x.sign < 0
	}
	j.rows = rows
	of := j.b.Rows
	of.Times, of.Signs = nil, nil
	if !j.spec.Current { // which row of a pair is the probe depends on timing
		of.Positions = nil
	}
	out := of.Take(rows)
	if j.timed {
		out.Times = times
	}
	if retracts {
		out.Signs = make([]int8, len(pairs))
		for k, x := range pairs {
			out.Signs[k] = x.sign
		}
	}
	return out
}

func (e *pairEmitter) send(d *batch.Batch, out operator.Collector) error {
	if e.project != nil {
		return e.project.Batch(0, d, out)
	}
	return out.Emit(d)
}

// emitUnmatched emits the buffered outer rows of a side, padded with nulls.
func (e *pairEmitter) emitUnmatched(j *join, side int, out operator.Collector) error {
	w := j.state[side].unmatched
	n := len(w.ends)
	if n == 0 {
		return nil
	}
	stored, cols := w.columns.Build(), make([]arrow.Array, len(e.columns.from))
	for i, s := range e.columns.from {
		switch s.side {
		case side:
			stored[s.stored].Retain()
			cols[i] = stored[s.stored]
		case windowBound:
			cols[i] = windowBounds(w.ends, s.startOf)
		default:
			cols[i] = batch.Nulls(e.columns.schema.Field(i).Type, n)
		}
	}
	release(stored)
	d := batch.New(e.columns.schema, cols, n, nil)
	d.Rows = w.meta
	if !j.timed {
		d.Times = nil
	}
	w.ends, w.meta = nil, batch.Rows{}
	return e.send(d, out)
}
