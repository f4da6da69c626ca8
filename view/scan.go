package view

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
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
		partitions := s.partitions(t)
		merges := v.mergesOf(ctx, s, t, partitions)
		defer merges.Close()
		for i, m := range partitions {
			sc := &scan{table: t, b: batch.NewBuilder(t.schema), at: s.instant(t, m), yield: yield}
			err := merges.Scan(i, t.spec(), t.Key, sc.row)
			if err == nil {
				err = sc.flush()
			}
			switch {
			case errors.Is(err, errStopped):
				return
			case err != nil:
				yield(nil, v.readError(ctx, s, table, err))
				return
			}
		}
	}
}

// scanReadSize is the read size of a scan; see objstate.NewMerges.
const scanReadSize = 2 << 20

// mergesOf begins to read the partitions of a table. The caller must close the result.
func (v *View) mergesOf(ctx context.Context, s *version, t *table, partitions []*pb.Partition) *objstate.Merges {
	inputs := s.inputsFrom(0, t, partitions)
	// A table enters a cache only if it fits well, because it would otherwise evict everything,
	// including its own beginning.
	read := v.fetcher.Scan
	segments, bytes := objstate.StoredSegments(slices.Concat(inputs...))
	if bytes <= v.fetcher.CacheBytes()/4 {
		read = v.fetcher.Fetch
	}
	source := v.segments.Before(download(read))
	if bytes <= v.smallBytes() {
		if err := v.segments.Load(ctx, download(read), segments); err != nil {
			source = func(context.Context, []objstate.Span) ([][]byte, error) { return nil, err }
		}
	}
	return objstate.NewMerges(v.fetcher.WithReadAhead(ctx), source, inputs, scanReadSize)
}

// smallBytes is the size up to which the segments or the decoded rows of a scan stay in memory.
func (v *View) smallBytes() int64 {
	if !v.shared {
		return 0
	}
	return min(v.segments.Limit/8, 16<<20)
}

// cachedReads returns the source of bytes for lookups.
func (v *View) cachedReads() objstate.Download { return v.segments.Before(download(v.fetcher.Fetch)) }

// inputsFrom returns the segments of each partition that have rows from a hash32 on.
func (s *version) inputsFrom(hash uint64, t *table, partitions []*pb.Partition) [][]objstate.Ref {
	inputs := make([][]objstate.Ref, len(partitions))
	for i, p := range partitions {
		for _, r := range s.refs(p, t) {
			if r.Bounds = r.Bounds.Intersect(rowkey.Range{Lo: max(p.Lo, hash), Hi: p.Hi}); !r.Bounds.Empty() {
				inputs[i] = append(inputs[i], r)
			}
		}
	}
	return inputs
}

func (t *table) spec() objstate.Spec { return objstate.Spec{Name: t.holder, Schema: t.stored} }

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
