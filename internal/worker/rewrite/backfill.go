package rewrite

import (
	"bytes"
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/arrow/schemacodec"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
	"github.com/sabot-stream/sabot/objstate"
)

// passRows is the number of input rows that one pass of a backfill holds in memory.
const passRows = 1 << 20

// backfill replaces the state of a consumer by running it over the current rows of its input. Each
// pass reads the whole input and keeps one range of keys. A sink then publishes these rows.
func (w *Rewriter) backfill(ctx context.Context, b upgrade.Backfill) error {
	if w.DryRun { // its input has not been written
		return nil
	}
	target, rows := b.Path[len(b.Path)-1], map[[2]int64]int64{}
	if target.Spec.Publishes() && !target.In[0].Upserts {
		return w.seed(ctx, b)
	}
	var table *pb.Table // all tables of an operator have the same stage and key
	for _, t := range w.manifest.Tables {
		if t.Operator == target.Spec.Name {
			table = t
			w.clear(t.Name)
		}
	}
	total := int64(0)
	for _, r := range checkpoint.References(w.manifest) {
		at := [2]int64{int64(r.Object), r.Offset}
		if r.Table == b.Table.Name { // partitions share segments
			total, rows[at] = total+r.Rows-rows[at], r.Rows
		}
	}
	for _, keys := range rowkey.Even(int(1 + total/passRows)) {
		if err := w.pass(ctx, b, table, keys); err != nil {
			return err
		}
	}
	if result := checkpoint.ResultOf(w.manifest, target.Spec.Name); result != nil {
		exclusive := result.Exclusive // the keys are the same as before
		checkpoint.Reconcile(w.manifest, result.Name, schemacodec.Encode(target.In[0].Columns), false)
		result.Exclusive = exclusive
	}
	return nil
}

func (w *Rewriter) pass(ctx context.Context, b upgrade.Backfill, t *pb.Table, keys rowkey.Range) error {
	store, err := emptyStore(t, keys)
	if err != nil {
		return err
	}
	counts := failureCounts{}
	path, err := openPath(b.Path[1:], operator.Lane{Store: store, Now: w.store.Clock.Now}, discard, counts)
	if err != nil {
		return err
	}
	if err := w.replay(ctx, b, path.input); err != nil {
		return err
	}
	if err := path.flush(); err != nil {
		return err
	}
	counts.record(w.manifest) // each pass sees all rows, and thus arrives at the same counts
	return store.Freeze(base.NoTime, 1).Encode(func(body []byte, m objstate.Meta) error {
		return w.addSegment(ctx, t.Stage, bytes.Clone(body), m, keys)
	})
}

// seedBytes is the size of the sections that seed writes.
const seedBytes = 2 << 20

// seed starts a log of changes with an output that inserts the current rows.
func (w *Rewriter) seed(ctx context.Context, b upgrade.Backfill) error {
	var sections []*pb.Section
	var pending []*batch.Batch
	sink, size := b.Path[len(b.Path)-1], int64(0)
	write := func() error {
		if len(pending) == 0 {
			return nil
		}
		s, err := w.section(ctx, sink.In[0].Columns, pending)
		sections, pending, size = append(sections, s), nil, 0
		return err
	}
	counts := failureCounts{}
	path, err := openPath(b.Path[1:len(b.Path)-1], operator.Lane{Now: w.store.Clock.Now}, func(rows *batch.Batch) error {
		rows = batch.Compact(rows)
		pending = append(pending, rows)
		if size += rows.Bytes(); size < seedBytes {
			return nil
		}
		return write()
	}, counts)
	if err != nil {
		return err
	}
	if err := w.replay(ctx, b, path.input); err != nil {
		return err
	}
	counts.record(w.manifest)
	if err := write(); err != nil || len(sections) == 0 {
		return err
	}
	checkpoint.Seed(w.manifest, sink.Spec.Name, schemacodec.Encode(sink.In[0].Columns), sections)
	return nil
}

// emptyStore returns a store for a range of the keys of t.
func emptyStore(t *pb.Table, keys rowkey.Range) (*objstate.Store, error) {
	fields, err := operator.FieldsOf(t.Key)
	if err != nil {
		return nil, err
	}
	return objstate.NewStore(objstate.Options{
		Ranges:    []rowkey.Range{keys},
		Watermark: base.NoTime,
		KeyFields: fields,
		Refs: func() objstate.Version {
			return objstate.Version{ID: 0, Of: func(string) []objstate.Ref { return nil }}
		},
	})
}

// pipeline is a chain of open operators.
type pipeline struct {
	input collector
	flush func() error
}

// openPath connects the operators of path to out. Operators that hold rows get only the keys of the
// lane's store. The rows on which they fail are counted in counts.
func openPath(path []*operator.Node, lane operator.Lane, out collector, counts failureCounts) (p pipeline, err error) {
	p = pipeline{out, func() error { return nil }}
	for _, n := range slices.Backward(path) {
		next := p
		if n.Spec.Kind == plan.KindKeyBy {
			if p.input, err = keyed(n.Out, next.input); err != nil {
				return p, err
			}
			continue
		}
		kind, _ := operators.KindOf(n.Spec) // binding has checked it
		op, err := kind.Open(n, lane)
		if err != nil {
			return p, err
		}
		counter := &failureCounter{collector: next.input}
		counts[n.Spec.Name] = counter
		p.input = func(b *batch.Batch) error {
			counter.rows += int64(b.Len())
			return op.Batch(0, b, counter)
		}
		f, flushes := op.(operator.Flusher)
		if flushes || n.Spec.View != nil {
			p.input = owned(lane.Store, p.input)
		}
		if flushes {
			p.flush = func() error {
				if err := f.Flush(next.input); err != nil {
					return err
				}
				return next.flush()
			}
		}
	}
	return p, nil
}

// keyed replaces the keys of batches.
func keyed(rows operator.RowType, next collector) (collector, error) {
	if rows.Local {
		return next, nil
	}
	encoder, err := rowkey.NewEncoder(rows.KeyFields())
	return func(b *batch.Batch) error {
		var columns []arrow.Array
		for _, name := range rows.Key {
			columns = append(columns, b.Cols[rows.Columns.FieldIndices(name)[0]])
		}
		b = batch.Select(b, b.Sel)
		b.Keys = rowkey.Column{}
		encoder.Encode(columns, b.N, &b.Keys)
		b.Hashes = rowkey.Hash(b.Keys, nil)
		return next(b)
	}, err
}

// owned passes on the rows whose keys store owns.
func owned(store *objstate.Store, next collector) collector {
	return func(b *batch.Batch) error {
		rows := slices.DeleteFunc(slices.Clone(operator.Selected(b, nil)), func(i int32) bool {
			return !store.Owns(b.Hashes[i])
		})
		if len(rows) == 0 {
			return discard(b)
		}
		return next(batch.Select(b, rows))
	}
}

// collector is an operator.Collector that ignores late and rejected rows.
type collector func(*batch.Batch) error

func discard(b *batch.Batch) error {
	b.Release()
	return nil
}

func (c collector) Emit(b *batch.Batch) error            { return c(b) }
func (collector) Late(b *batch.Batch) error              { return discard(b) }
func (collector) CountStale(int64)                       {}
func (collector) CountLate(int64)                        {}
func (collector) Dead(*batch.Batch, int, error) error    { return nil }
func (collector) DeadKey([]byte, base.Time, error) error { return nil }
func (collector) Dropped(int)                            {}
