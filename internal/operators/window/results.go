package window

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// resultBuilder builds output batches with the schema that Kind.Bind returns.
type resultBuilder struct {
	aggs     *aggfunc.List
	firings  bool // the output has a firing number
	untimed  bool // the output has no event time
	retracts bool // all rows are retractions
	schema   *arrow.Schema
	bounds   int // column index of window_start
	decoder  *rowkey.Decoder
	out      *batch.Builder
	rows     batch.Rows // times and keys of the rows in out
	slot     [1]uint32  // scratch for add
	firing   [1]int64
	chunks   operator.ChunkSizer
	failed   operator.FailedResults
}

type windowBounds struct{ start, end base.Time }

func newResultBuilder(cfg Config, aggs *aggfunc.List) (*resultBuilder, error) {
	d, err := rowkey.NewDecoder(cfg.KeyFields)
	return &resultBuilder{
		aggs:    aggs,
		firings: cfg.Spec.Lateness > 0,
		untimed: cfg.Spec.Kind == plan.ClockWindow,
		schema:  cfg.Out,
		bounds:  len(cfg.KeyFields),
		decoder: d,
		out:     batch.NewBuilder(cfg.Out),
		failed:  operator.FailedResults{Changelog: cfg.Spec.Early},
	}, err
}

// newRetractionBuilder returns a builder that retracts its results.
func newRetractionBuilder(cfg Config, aggs *aggfunc.List) (*resultBuilder, error) {
	r, err := newResultBuilder(cfg, aggs)
	r.retracts = true
	return r, err
}

// add appends the result for one slot, with event time at, and emits the batch if it is full.
func (r *resultBuilder) add(key []byte, hash uint64, w windowBounds, at base.Time, cols []objstate.Column, slot uint32,
	firing int64, out operator.Collector) error {
	if err := r.addKey(key, hash, at); err != nil {
		return err
	}
	r.slot[0], r.firing[0] = slot, firing
	r.addValues(w, cols, r.slot[:], r.firing[:])
	return r.flushFull(out)
}

// addAll is like add for many keys of one window. It works in chunks to bound the batch size.
func (r *resultBuilder) addAll(t *objstate.Table, w windowBounds, slots []uint32, firings []int64,
	out operator.Collector) error {
	for len(slots) > 0 {
		n, most, before := 0, min(len(slots), r.chunks.Next(), operator.EmitRows-len(r.rows.Times)), r.out.StringBytes()
		for n < most && (n == 0 || !operator.BatchFull(0, r.out.StringBytes())) {
			if err := r.addKey(t.Key(slots[n]), t.Hash(slots[n]), w.end-1); err != nil {
				return err
			}
			n++
		}
		r.addValues(w, t.Cols, slots[:n], firings[:min(n, len(firings))])
		r.chunks.Built(n, r.out.StringBytes()-before)
		if err := r.flushFull(out); err != nil {
			return err
		}
		slots, firings = slots[n:], firings[min(n, len(firings)):]
	}
	return nil
}

// addKey starts a result row with its key and event time.
func (r *resultBuilder) addKey(key []byte, hash uint64, at base.Time) error {
	r.rows.Add(int64(at), hash, key)
	return r.decoder.AppendTo(key, r.out)
}

// addValues completes the rows that addKey has started.
func (r *resultBuilder) addValues(w windowBounds, cols []objstate.Column, slots []uint32, firings []int64) {
	for i, bound := range [...]base.Time{w.start, w.end} {
		all := r.out.AppendInts(r.bounds+i, len(slots))
		for k := range all {
			all[k] = int64(bound)
		}
	}
	r.aggs.Emit(cols, slots, r.out, r.bounds+2)
	if r.aggs.MayFail() {
		for k, slot := range slots {
			r.failed.Add(len(r.rows.Times)-len(slots)+k, r.aggs.Failure(cols, slot))
		}
	}
	if r.firings {
		copy(r.out.AppendInts(r.schema.NumFields()-1, len(slots)), firings)
	}
}

func (r *resultBuilder) flushFull(out operator.Collector) error {
	if !operator.BatchFull(len(r.rows.Times), r.out.StringBytes()) {
		return nil
	}
	return r.flush(out)
}

// flush emits the buffered results.
func (r *resultBuilder) flush(out operator.Collector) error {
	n := len(r.rows.Times)
	if n == 0 {
		return nil
	}
	b := batch.New(r.schema, r.out.Build(), n, nil)
	b.Rows = r.rows
	if r.untimed {
		b.Times = nil
	}
	if r.retracts {
		b.Signs = slices.Repeat([]int8{-1}, n)
	}
	r.rows = r.rows.Preallocate()
	r.rows.Signs = nil // all rows have the same sign
	return r.failed.Emit(b, out)
}

func boundsFields() []arrow.Field {
	return []arrow.Field{{Name: "window_start", Type: types.TimestampTZ}, {Name: "window_end", Type: types.TimestampTZ}}
}
