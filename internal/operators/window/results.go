package window

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// windowResults collects the results of windows in batches. Their columns are the key, the bounds of
// the window, the aggregates, and with lateness the number of the pane.
type windowResults struct {
	aggs    *aggfunc.List
	panes   bool // the results have numbers
	untimed bool // they have no event time
	schema  *arrow.Schema
	bounds  int // the column with the start of the window
	decoder *rowkey.Decoder
	out     *batch.Builder
	rows    batch.Rows // of the results in out
	slot    [1]uint32  // scratch of add
	pane    [1]int64
	some    operator.ChunkSizer
}

// windowBounds is the interval of a window.
type windowBounds struct{ start, end base.Time }

func newWindowResults(cfg Config, aggs *aggfunc.List) (*windowResults, error) {
	d, err := rowkey.NewDecoder(cfg.KeyFields)
	return &windowResults{
		aggs:    aggs,
		panes:   cfg.Spec.Lateness > 0,
		untimed: cfg.Spec.Kind == plan.ClockWindow,
		schema:  cfg.Out,
		bounds:  len(cfg.KeyFields),
		decoder: d,
		out:     batch.NewBuilder(cfg.Out),
	}, err
}

// Add appends the result of a window, whose accumulators are in a slot of cols. The result has event
// time at. If there is a full batch then, add passes it on.
func (r *windowResults) Add(key []byte, hash uint64, w windowBounds, at base.Time, cols []objstate.Column, slot uint32,
	pane int64, out operator.Collector) error {
	if err := r.addKey(key, hash, at); err != nil {
		return err
	}
	r.slot[0], r.pane[0] = slot, pane
	r.addValues(w, cols, r.slot[:], r.pane[:])
	return r.flushFull(out)
}

// AddAll is add for many keys of a window. Slots are those of the keys and of their accumulators.
func (r *windowResults) addAll(t *objstate.Table, w windowBounds, slots []uint32, panes []int64, out operator.Collector) error {
	for len(slots) > 0 {
		n, most, before := 0, min(len(slots), r.some.Next(), operator.EmitRows-len(r.rows.Times)), r.out.StringBytes()
		for n < most && (n == 0 || !operator.BatchFull(0, r.out.StringBytes())) {
			if err := r.addKey(t.Key(slots[n]), t.Hash(slots[n]), w.end-1); err != nil {
				return err
			}
			n++
		}
		r.addValues(w, t.Cols, slots[:n], panes[:min(n, len(panes))])
		r.some.Built(n, r.out.StringBytes()-before)
		if err := r.flushFull(out); err != nil {
			return err
		}
		slots, panes = slots[n:], panes[min(n, len(panes)):]
	}
	return nil
}

// addKey appends the key of a result, which has event time at.
func (r *windowResults) addKey(key []byte, hash uint64, at base.Time) error {
	r.rows.Add(int64(at), hash, key)
	return r.decoder.AppendTo(key, r.out)
}

// addValues appends all else of the results whose keys were appended last.
func (r *windowResults) addValues(w windowBounds, cols []objstate.Column, slots []uint32, panes []int64) {
	for i, bound := range [...]base.Time{w.start, w.end} {
		all := r.out.AppendInts(r.bounds+i, len(slots))
		for k := range all {
			all[k] = int64(bound)
		}
	}
	r.aggs.Emit(cols, slots, r.out, r.bounds+2)
	if r.panes {
		copy(r.out.AppendInts(r.bounds+2+len(r.aggs.All), len(slots)), panes)
	}
}

// FlushFull passes on the results if they fill a batch.
func (r *windowResults) flushFull(out operator.Collector) error {
	if !operator.BatchFull(len(r.rows.Times), r.out.StringBytes()) {
		return nil
	}
	return r.flush(out)
}

// flush passes on the results collected so far.
func (r *windowResults) flush(out operator.Collector) error {
	n := len(r.rows.Times)
	if n == 0 {
		return nil
	}
	b := batch.New(r.schema, r.out.Build(), n, nil)
	b.Rows = r.rows
	if r.untimed {
		b.Times = nil
	}
	r.rows = r.rows.Preallocate()
	r.rows.Signs = nil // all results are inserts
	return out.Emit(b)
}
