package rewrite

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/operators/groupagg"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// passRows is the number of input rows that one pass of a backfill aggregates in memory.
const passRows = 1 << 20

// backfill replaces the state of an aggregation by running it over the stored result of its input.
// Each pass reads the whole input and keeps one range of keys.
func (w *Rewriter) backfill(ctx context.Context, b upgrade.Backfill) error {
	if w.DryRun { // its input has not been written
		return nil
	}
	target, stage, rows := b.Path[len(b.Path)-1], uint32(0), map[[2]int64]int64{}
	for _, t := range w.manifest.Tables {
		if t.Operator == target.Spec.Name {
			stage = t.Stage
			w.clear(t.Name)
		}
	}
	total := int64(0)
	for _, r := range checkpoint.References(w.manifest) {
		if at := [2]int64{int64(r.Object), r.Offset}; r.Table == b.Table.Name { // partitions share segments
			total, rows[at] = total+r.Rows-rows[at], r.Rows
		}
	}
	for _, keys := range rowkey.Even(int(1 + total/passRows)) {
		if err := w.pass(ctx, b, stage, keys); err != nil {
			return err
		}
	}
	return nil
}

func (w *Rewriter) pass(ctx context.Context, b upgrade.Backfill, stage uint32, keys rowkey.Range) error {
	store, err := objstate.NewStore(objstate.Options{
		Ranges:    []rowkey.Range{keys},
		Watermark: base.NoTime,
		KeyFields: b.Path[len(b.Path)-1].In[0].KeyFields(),
		Refs: func() objstate.Version {
			return objstate.Version{ID: 0, Of: func(string) []objstate.Ref { return nil }}
		},
	})
	if err != nil {
		return err
	}
	input, aggregation, err := openPath(b.Path[1:], operator.Lane{Store: store, Now: w.store.Clock.Now})
	if err != nil {
		return err
	}
	if err := w.replay(ctx, b.Path[0], b.Table, input); err != nil {
		return err
	}
	if err := aggregation.Flush(collector(discard)); err != nil {
		return err
	}
	return store.Freeze(base.NoTime, 1).Encode(func(body []byte, m objstate.Meta) error {
		return w.addSegment(ctx, stage, bytes.Clone(body), m, keys)
	})
}

// openPath connects stateless operators to the aggregation that ends path.
func openPath(path []*operator.Node, lane operator.Lane) (input collector, aggregation operator.Flusher, err error) {
	input = discard
	for _, n := range slices.Backward(path) {
		if n.Spec.Kind == plan.KindKeyBy {
			continue
		}
		kind, _ := operators.KindOf(n.Spec) // binding has checked it
		op, err := kind.Open(n, lane)
		if err != nil {
			return nil, nil, err
		}
		next := input
		input = func(b *batch.Batch) error { return op.Batch(0, b, next) }
		if aggregation == nil {
			aggregation = op.(operator.Flusher)
			if input, err = keyed(n.In[0], lane.Store, input); err != nil {
				return nil, nil, err
			}
		}
	}
	return input, aggregation, nil
}

// keyed adds keys to batches, and passes on the rows that store owns.
func keyed(rows operator.RowType, store *objstate.Store, next collector) (collector, error) {
	encoder, err := rowkey.NewEncoder(rows.KeyFields())
	return func(b *batch.Batch) error {
		var columns []arrow.Array
		for _, name := range rows.Key {
			columns = append(columns, b.Cols[rows.Columns.FieldIndices(name)[0]])
		}
		encoder.Encode(columns, b.N, &b.Keys)
		b.Hashes = rowkey.Hash(b.Keys, nil)
		owned := slices.DeleteFunc(slices.Clone(operator.Selected(b, nil)), func(i int32) bool {
			return !store.Owns(b.Hashes[i])
		})
		if len(owned) == 0 {
			return discard(b)
		}
		return next(batch.Select(b, owned))
	}, err
}

// replay emits the current result of n, which t holds, as inserts.
func (w *Rewriter) replay(ctx context.Context, n *operator.Node, t *pb.Table, emit collector) error {
	show, err := resultDecoder(n, t)
	if err != nil {
		return err
	}
	var columns []string
	for _, c := range t.Columns {
		columns = append(columns, c.Name)
	}
	out, times, counted := batch.NewBuilder(n.Out.Columns), []int64(nil), slices.Index(columns, operator.CopiesColumn.Name)
	flush := func() error {
		rows := out.Len()
		b := batch.New(n.Out.Columns, out.Build(), rows, nil)
		b.Times, times = times, nil
		return emit(b)
	}
	err = w.scan(ctx, w.manifest, t.Name, objstate.Period{}, columns, func(rows *segment.Rows, i int) error {
		copies := int64(1)
		if counted >= 0 {
			copies = cellAt(&rows.Cols[counted], i).Int
		}
		for range copies {
			if err := show(out, rows, i); err != nil {
				return err
			}
			if n.Out.Timed {
				times = append(times, rows.Cols[0].Ints[i])
			}
		}
		if operator.BatchFull(out.Len(), out.StringBytes()) {
			return flush()
		}
		return nil
	})
	if err != nil || out.Len() == 0 {
		return err
	}
	return flush()
}

// resultDecoder returns a function that appends the output row for a stored row.
func resultDecoder(n *operator.Node, t *pb.Table) (func(*batch.Builder, *segment.Rows, int) error, error) {
	if fields := n.Out.Columns.Fields(); n.Spec.Aggregate == nil {
		stored := rowstore.NewColumnar(fields, len(t.Columns)-len(rowstore.NewColumnar(fields, 0).Columns()))
		return func(out *batch.Builder, rows *segment.Rows, i int) error {
			stored.AppendRow(out, 0, rows.Cols, uint32(i))
			return nil
		}, nil
	}
	view, errView := groupagg.Kind{}.View(n.Spec, t)
	keys, errKeys := rowkey.NewDecoder(n.In[0].KeyFields())
	return func(out *batch.Builder, rows *segment.Rows, i int) error {
		return cmp.Or(keys.AppendTo(rows.Key(i)[4:], out), view.Rows.Show(out, len(t.Key), nil, rows, i, operator.Instant{}))
	}, cmp.Or(errView, errKeys)
}

// collector is an operator.Collector that ignores rejected rows, which their first pass has reported.
type collector func(*batch.Batch) error

func discard(b *batch.Batch) error {
	b.Release()
	return nil
}

func (c collector) Emit(b *batch.Batch) error             { return c(b) }
func (collector) Late(b *batch.Batch) error               { return discard(b) }
func (collector) CountLate(int64)                         {}
func (collector) Dead(*batch.Batch, int, string) error    { return nil }
func (collector) DeadKey([]byte, base.Time, string) error { return nil }
func (collector) Dropped(int)                             {}
