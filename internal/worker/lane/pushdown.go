package lane

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/kernel"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/plan"
)

// predicate builds the filter that is pushed down to the reader for late materialization, or nil if
// it would read every column anyway. It keeps rows that would become dead letters.
func (in *sourceInput) predicate(now time.Time) (*connectors.Predicate, error) {
	if in.where == nil {
		return nil, nil
	}
	var at plan.Expr
	limit, where := now.Add(in.spec.MaxFuture), *in.where
	t, timed := in.spec.EventTime()
	// Event times are validated before the filter runs. A row with an invalid time must be decoded
	// for its dead letter, even if the filter would drop it.
	if timed {
		at = plan.Cast(t, &arrow.TimestampType{Unit: arrow.Microsecond})
		where = at.IsNull().Or(at.Gt(limit)).Or(at.Lt(base.Time(stateless.Earliest).UTC())).Or(where)
	}
	// The reader passes only the predicate's columns, so compile against that narrower schema.
	var fields []arrow.Field
	var names []string
	for _, f := range in.schema.Fields() {
		if slices.Contains(where.Columns(), f.Name) {
			fields, names = append(fields, f), append(names, f.Name)
		}
	}
	if len(fields) == in.schema.NumFields() {
		return nil, nil
	}
	var err error
	compile := func(x plan.Expr) *kernel.Program {
		p, e := kernel.Compile(x, arrow.NewSchema(fields, nil))
		err = errors.Join(err, e)
		return p
	}
	var times *kernel.Program
	if timed {
		times = compile(at)
	}
	// The event time checks are evaluated only for the rare batch that has an invalid time.
	filter, all := compile(*in.where), compile(where)
	if err != nil {
		return nil, fmt.Errorf("compile the pushed-down filter: %w", err)
	}
	var rows []int32
	return &connectors.Predicate{Columns: names, Rows: func(columns []arrow.Array, n int) []int32 {
		// A reader may ignore field pruning. If it has returned other types, keep all rows.
		if !slices.EqualFunc(columns, fields, func(c arrow.Array, f arrow.Field) bool {
			return !types.IsNested(f.Type) && !types.IsJSON(f.Type) || arrow.TypeEqual(c.DataType(), f.Type)
		}) {
			return operator.Iota(n)
		}
		p := filter
		if timed && !usable(times, columns, n, base.TimeOf(limit)) {
			p = all
		}
		var err error
		rows, err = p.Select(columns, n, nil, rows[:0])
		// Keep rows on which the filter fails. The filter operator turns them into dead letters.
		if failed, ok := errors.AsType[*kernel.RowErrors](err); ok {
			rows = append(rows, failed.Rows...)
			slices.Sort(rows)
			rows = slices.Compact(rows)
		}
		return rows
	}}, nil
}

// usable reports whether all rows have a usable event time. They nearly always do.
func usable(times *kernel.Program, columns []arrow.Array, n int, limit base.Time) bool {
	col, err := times.Eval(columns, n)
	if err != nil {
		return false
	}
	defer col.Release()
	top, bottom := int64(base.NoTime), int64(base.EndOfTime)
	for _, t := range batch.Int64s(col) {
		top, bottom = max(top, t), min(bottom, t)
	}
	return col.NullN() == 0 && top <= int64(limit) && bottom >= stateless.Earliest
}

// dropped credits rows that the reader filtered out to the input counts of the filters.
func (in *sourceInput) dropped(rows int) {
	for _, t := range in.to {
		if filter, ok := t.(*node); ok {
			filter.counts.in += int64(rows)
		}
	}
}
