package session

import (
	"context"
	"errors"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// bindOnce binds a query that runs once, over the current rows of its tables.
func (x *execution) bindOnce(ctx context.Context, q *parser.Query) (
	b *binder.Binder, r binder.Relation, page binder.Page, err error) {
	err = x.locked(ctx, func() error {
		b = x.snapshot(ctx).binder()
		r, page, err = b.QueryPage(q)
		if b.ReadsClock {
			x.watch(always)
		}
		x.watchTables()
		// Many outputs may share a long name, which the header of the result repeats.
		names := 0
		for _, o := range r.Outputs {
			names += len(o.Name)
		}
		x.checkLimits(ctx, int64(names))
		return err
	})
	return b, r, page, err
}

func columnsOf(b *binder.Binder, r binder.Relation) (columns []Column) {
	for _, o := range r.Outputs {
		isRow := b.IsRow(plan.Col(o.Column))
		c := Column{Name: o.Name, Type: b.Type(o.Column), Zone: b.Zone(), Style: b.Style(), IsRow: isRow}
		b.SpendBytes(0) // tracing many columns through a deep plan must not outlast the timeout
		if t, index := r.Node.Origin(o.Column); t != nil {
			if t.OID != 0 {
				c.Table, c.Number = t.OID, uint16(index+1)
				if t.Numbers != nil {
					c.Number = uint16(t.Numbers[index])
				}
			}
			if modifier, ok := t.TypeModifiers[t.Schema.Field(index).Name]; ok {
				c.Modifier = &modifier
			}
		}
		columns = append(columns, c)
	}
	return columns
}

// errEnough ends a query that has filled its page.
var errEnough = errors.New("the result is complete")

// query sends the result of a query to out, and returns the number of its rows.
func (x *execution) query(ctx context.Context, q *parser.Query, out Output) (int64, error) {
	b, r, page, err := x.bindOnce(ctx, q)
	if err != nil {
		return 0, err
	}
	return sendPage(out, page, columnsOf(b, r), func(emit func(arrow.RecordBatch) error) error {
		flow, end, err := x.openOnce(ctx, b, r)
		if err != nil {
			return err
		}
		return x.databases.explainStall(x.drain(ctx, flow, end, func(rows arrow.RecordBatch) error {
			if flow.HasEnded() { // The client may take long to fetch a sorted result.
				x.databases.close()
			}
			return x.databases.awaitClient(func() error { return emit(rows) })
		}))
	})
}

// sendPage sends a page of the rows that compute emits, and returns their number.
func sendPage(out Output, page binder.Page, columns []Column,
	compute func(emit func(arrow.RecordBatch) error) error) (rows int64, err error) {
	// The header waits for the first row, so that most failures leave no partial result.
	begin, skip := func() error { return out.Begin(columns) }, page.Offset
	if page.Limit != 0 {
		err = compute(func(rec arrow.RecordBatch) error {
			from, to := min(skip, rec.NumRows()), rec.NumRows()
			skip -= from
			if page.Limit > 0 {
				to = min(to, from+page.Limit-rows)
			}
			if from == to {
				return nil
			}
			if rows += to - from; rows == to-from {
				if err := begin(); err != nil {
					return err
				}
			}
			part := rec.NewSlice(from, to)
			defer part.Release()
			if err := out.Rows(part); err != nil || rows != page.Limit {
				return err
			}
			return errEnough
		})
	}
	if errors.Is(err, errEnough) {
		return rows, nil
	}
	if err == nil && rows == 0 {
		err = begin()
	}
	return rows, err
}

// compute runs a query once, and passes its outputs to emit in the order of the query. A batch is
// valid only during the call.
func (x *execution) compute(ctx context.Context, b *binder.Binder, r binder.Relation,
	emit func(arrow.RecordBatch) error) error {
	flow, end, err := x.openOnce(ctx, b, r)
	if err != nil {
		return err
	}
	return x.drain(ctx, flow, end, emit)
}

// computeAndRelease is like compute, and then returns the memory of the query to the statement.
func (x *execution) computeAndRelease(ctx context.Context, b *binder.Binder, r binder.Relation,
	emit func(arrow.RecordBatch) error) error {
	if x.memory != nil {
		defer func(before inline.Budget) { *x.memory = before }(*x.memory)
	}
	return x.compute(ctx, b, r, emit)
}

// openOnce starts the job of a query that runs once.
func (x *execution) openOnce(ctx context.Context, b *binder.Binder, r binder.Relation) (*inline.Flow, flowEnd, error) {
	recursions := b.Recursions
	b.Recursions = nil // their own queries come here too
	for _, recursion := range recursions {
		if err := recurse(ctx, b, recursion, x.computeAndRelease); err != nil {
			return nil, flowEnd{}, err
		}
	}
	columns := r.Columns()
	for _, o := range r.Order {
		columns = append(columns, o.Column)
	}
	sink := newResultSink(b, columns)
	flow, err := x.open(ctx, b, r, sink, !x.db.opt.incremental)
	return flow, flowEnd{sink, len(r.Outputs), r.Order}, err
}

// drain runs and closes a flow from openOnce, and passes its outputs to emit as compute does.
func (x *execution) drain(ctx context.Context, flow *inline.Flow, end flowEnd,
	emit func(arrow.RecordBatch) error) (err error) {
	defer func() { err = errors.Join(err, flow.Close()) }()
	sink := end.sink
	outputs := func(rec arrow.RecordBatch) error {
		if err := x.memory.Check(ctx, 0); err != nil {
			return err
		}
		n := end.outputs
		rec = array.NewRecordBatch(arrow.NewSchema(rec.Schema().Fields()[:n], nil), rec.Columns()[:n], rec.NumRows())
		defer rec.Release()
		return emit(rec)
	}
	if end.order == nil && !retracts(flow) {
		sink.write = func(rec arrow.RecordBatch, _ []int8) error { return outputs(rec) }
		return flow.Run(ctx)
	}
	result := newBag(sink.schema)
	result.memory = x.memory
	if !retracts(flow) {
		result.index = nil
	}
	sink.write = result.add
	if err := flow.Run(ctx); err != nil {
		return err
	}
	result.sort(end.outputs, end.order, func() { x.checkLimits(ctx, 0) })
	for rec := range result.batches() {
		if err := outputs(rec); err != nil {
			return err
		}
	}
	return nil
}

// describe lists the names and types of the columns of a query.
func (x *execution) describe(ctx context.Context, d *parser.Describe, out Output) error {
	b, r, _, err := x.bindOnce(ctx, d.Query)
	if err != nil {
		return err
	}
	var rows [][]string
	for _, c := range columnsOf(b, r) {
		rows = append(rows, []string{c.Name, TypeName(c.Type)})
	}
	return writeStrings(out, []string{"column", "type"}, rows)
}
