package view

import (
	"context"
	"errors"
	"iter"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// batchRows is the largest number of rows in a batch of a scan.
const batchRows = 8192

// Scan iterates over a table in key hash order. Each key's rows are contiguous and ordered by
// Table.More. The scan reads one checkpoint, even if the view is refreshed meanwhile. An error ends
// the iteration; ErrStale means that the checkpoint is no longer retained.
func (v *View) Scan(ctx context.Context, table string) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		for rec, err := range v.Batches(ctx, table) {
			if err != nil {
				yield(Row{}, err)
				return
			}
			for i := range int(rec.NumRows()) {
				if !yield(Row{rec, i}, nil) {
					return
				}
			}
		}
	}
}

// Batches is like Scan, but yields batches of a few thousand rows. They do not need to be released.
func (v *View) Batches(ctx context.Context, table string) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		s := v.current()
		t, err := s.table(table)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, m := range s.partitions(t) {
			sc := &scan{table: t, b: batch.NewBuilder(t.schema), at: s.instant(t, m), yield: yield}
			switch err := v.scan(ctx, s, m, sc); {
			case errors.Is(err, errStopped):
				return
			case err != nil:
				yield(nil, v.readError(ctx, s, table, err))
				return
			}
		}
	}
}

// errStopped ends a scan whose caller has left the loop.
var errStopped = errors.New("scan stopped")

// scan is a scan of one partition.
type scan struct {
	*table
	b     *batch.Builder
	rows  int
	at    operator.Instant
	yield func(arrow.RecordBatch, error) bool
}

func (v *View) scan(ctx context.Context, s *version, m *pb.Partition, sc *scan) error {
	p, err := newPartitionReader(sc.table, m, nil)
	if err != nil {
		return err
	}
	p.use(s, m, fetchFunc(ctx, v.fetcher.Scan))
	if err := p.reader.Scan(sc.row); err != nil {
		return err
	}
	return sc.flush()
}

func (sc *scan) row(key, suffix []byte, rows *segment.Rows, i int) error {
	shown, err := sc.show(sc.b, key, suffix, rows, i, sc.at)
	if err != nil {
		return err
	}
	if sc.rows += shown; sc.rows >= batchRows {
		return sc.flush()
	}
	return nil
}

func (sc *scan) flush() error {
	if sc.rows == 0 {
		return nil
	}
	rec := array.NewRecordBatch(sc.schema, sc.b.Build(), int64(sc.rows))
	sc.rows = 0
	if !sc.yield(rec, nil) {
		return errStopped
	}
	return nil
}
