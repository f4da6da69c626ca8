package rank

import (
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// over implements SQL's OVER aggregation: it extends each row with aggregates over a frame of
// preceding rows of its key. A RANGE frame includes the row's peers, which have the same event
// time.
//
// It stores all rows in order, as a top-N with unbounded N, but does not store results. A flush
// recomputes each changed frame twice: over the old rows for the retraction, and over the current
// rows for the insert.
type over struct {
	*top
	before  int       // ROWS PRECEDING, or 0 for unbounded
	within  base.Time // RANGE PRECEDING, or 0 for unbounded
	aggs    *aggfunc.List
	columns *arrow.Schema       // input schema
	acc     *rowstore.Buffer    // one accumulator row per frame
	tail    *objstate.Tail      // nil for unbounded frames
	earlier map[uint32][]uint32 // by changed key: rows loaded since its old result was recorded

	frames     []frame
	members    []uint32 // the entries of all frames
	rowOf      []int32  // by entry: 1 + its row in the batch of members
	entries    []uint32 // inverse of rowOf
	inputRows  []int32  // scratch: input rows of an update
	results    []uint32 // scratch: accumulator slots
	outputRows []uint32 // scratch: entries to emit
	chunks     operator.ChunkSizer
}

// frame is a pending output row and its window frame.
type frame struct {
	sign     int8
	key      uint32
	row      uint32 // the entry of the current row
	from, to int    // range in over.members
}

func newOver(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	spec, in := n.Spec.Over, n.In[0]
	aggs, err := aggfunc.NewList(spec.Aggs, in.Columns,
		aggfunc.Context{InWindow: true, InFrames: true, Timed: in.Timed})
	if err != nil {
		return nil, err
	}
	o := &over{
		top:     newTop(&plan.TopSpec{By: spec.By, N: math.MaxInt32}, n, lane, false),
		before:  spec.Rows,
		within:  base.Time(spec.Range.Microseconds()),
		aggs:    aggs,
		earlier: map[uint32][]uint32{},
		columns: in.Columns,
		acc:     rowstore.NewBuffer(aggs.Schema),
	}
	o.flushRound = o.emitRound
	o.retracts = true // keep every row, as for a changelog
	if o.before > 0 || o.within > 0 {
		o.tail = o.rows.Entries.Tail(objstate.TailSpec{
			Rank:       func(entry uint32) int64 { return o.order.AbbreviatedKey(o.row(entry)) },
			Rows:       o.before,
			Span:       int64(o.within),
			AppendOnly: !in.Changelog,
		})
	}
	return o, nil
}

// loadFrames loads the evicted rows of all frames that b may change.
func (o *over) loadFrames(b *batch.Batch) {
	if o.tail == nil || !o.tail.Active() {
		return
	}
	o.sel = operator.Selected(b, o.sel)
	o.slots = o.keys.Slots(b.Hashes, b.Keys, b.Sel, o.slots)
	o.rows.BindRows(b)
	o.order.Bind(b, o.sel)
	// If a key has pending changes, the loaded rows must be added to its old result too. Otherwise
	// they would look like inserts.
	pending := map[uint32]int{} // by slot: number of rows before loading
	for _, slot := range o.tail.Request(o.slots, o.order.AbbreviatedKeys) {
		if o.keys.Cached(slot) && o.state[slot].round >= o.pending.Oldest {
			o.now = o.result(slot, o.now[:0])
			pending[slot] = len(o.now)
		}
	}
	o.tail.Load()
	for slot, had := range pending {
		round := o.state[slot].round
		o.restore(slot)
		o.state[slot].round, o.now = round, o.result(slot, o.now[:0])
		o.earlier[slot] = slices.Concat(o.now[:len(o.now)-had], o.earlier[slot])
	}
}

// Batch implements Operator.
func (o *over) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	o.loadFrames(b)
	return o.top.Batch(0, b, out)
}

// emitRound emits the changes of a round and clears it.
func (o *over) emitRound(r *topRound, out operator.Collector) error {
	from := 0
	for k, slot := range r.changed {
		o.now = o.result(slot, o.now[:0])
		old := r.old[from:r.ends[k]]
		from = r.ends[k]
		if rows, ok := o.earlier[slot]; ok {
			old = append(rows, old...)
			delete(o.earlier, slot)
		}
		same := o.unchanged(old, o.now)
		// The retractions of a key come before its inserts.
		if err := o.addFrames(-1, slot, old, o.now, same, out); err != nil {
			return err
		}
		if err := o.addFrames(1, slot, o.now, old, same, out); err != nil {
			return err
		}
	}
	if err := o.emitFrames(out); err != nil {
		return err
	}
	o.finishRound(r)
	return nil
}

// unchanged returns the number of leading rows whose frames are the same in two ordered lists.
func (o *over) unchanged(old, now []uint32) (same int) {
	for same < min(len(old), len(now)) && old[same] == now[same] {
		same++
	}
	return min(o.firstPeer(old, same), o.firstPeer(now, same))
}

// addFrames queues the frames of list, from position same on, that other does not have. Their
// number is unbounded, so it emits them in batches as it goes.
func (o *over) addFrames(sign int8, slot uint32, list, other []uint32, same int, out operator.Collector) error {
	a, b := 0, 0
	for i, j := same, same; i < len(list); i++ {
		for j < len(other) && other[j] != list[i] && o.order.Compare(o.row(other[j]), o.row(list[i])) < 0 {
			j++
		}
		a = o.start(list, a, i)
		members := list[a:o.end(list, i)]
		if j < len(other) && (other[j] == list[i] || o.order.Compare(o.row(other[j]), o.row(list[i])) == 0) {
			b = o.start(other, b, j)
			if j++; slices.Equal(members, other[b:o.end(other, j-1)]) {
				continue
			}
		}
		// Neighboring frames share most members, so batch several even if they are long.
		o.addFrame(sign, slot, list[i], members)
		if len(o.members) >= max(flushRows, min(16*len(members), 1<<18)) {
			if err := o.emitFrames(out); err != nil {
				return err
			}
		}
	}
	return nil
}

// start returns the position of the first member of row i's frame. The search begins at from, the
// start of an earlier row's frame.
func (o *over) start(list []uint32, from, i int) int {
	if o.before > 0 {
		from = max(from, i-o.before)
	}
	if o.within > 0 && i < len(list) {
		times := o.rows.Entries.Cols[timeOfRow].Ints
		for uint64(times[list[i]])-uint64(times[list[from]]) > uint64(o.within) {
			from++
		}
	}
	return from
}

// end returns the exclusive end of row i's frame.
func (o *over) end(list []uint32, i int) int {
	if i >= len(list) {
		return i
	}
	end := i + 1
	for o.within > 0 && end < len(list) && o.timeOf(list[end]) == o.timeOf(list[i]) {
		end++
	}
	return end
}

// firstPeer returns the position of the first peer of row i, which is i unless frames are ranges.
func (o *over) firstPeer(list []uint32, i int) int {
	for o.within > 0 && i > 0 && i < len(list) && o.timeOf(list[i-1]) == o.timeOf(list[i]) {
		i--
	}
	return i
}

func (o *over) timeOf(entry uint32) int64 { return o.rows.Entries.Cols[timeOfRow].Ints[entry] }

func (o *over) addFrame(sign int8, slot, row uint32, members []uint32) {
	from := len(o.members)
	o.members = append(o.members, members...)
	o.frames = append(o.frames, frame{sign, slot, row, from, len(o.members)})
}

// emitFrames aggregates the queued frames and appends the results to the output.
func (o *over) emitFrames(out operator.Collector) error {
	if len(o.frames) == 0 {
		return nil
	}
	members, err := o.bindMembers(out)
	defer members.Release()
	if err != nil {
		return err
	}
	// Treat each frame as a group, so that one vectorized update covers all frames.
	o.acc.Blank(len(o.frames))
	o.inputRows, o.results = o.inputRows[:0], o.results[:0]
	for k, f := range o.frames {
		for _, entry := range o.members[f.from:f.to] {
			o.inputRows, o.results = append(o.inputRows, o.rowOf[entry]-1), append(o.results, uint32(k))
		}
	}
	if !o.aggs.UpdateChecked(o.acc.Cols, o.inputRows, o.results) {
		for _, f := range o.frames { // retry one by one, so that an overflow affects only its own frame
			o.aggs.UpdateChecked(o.acc.Cols, o.inputRows[f.from:f.to], o.results[f.from:f.to])
		}
	}
	o.aggs.UpdateUnchecked(o.acc.Cols, o.inputRows, o.results)
	if err := o.emitResults(out); err != nil {
		return err
	}
	for _, entry := range o.entries {
		o.rowOf[entry] = 0
	}
	o.frames, o.members = o.frames[:0], o.members[:0]
	return nil
}

// emitResults appends the current row of each frame to the output, with its aggregates.
func (o *over) emitResults(out operator.Collector) error {
	for from := 0; from < len(o.frames); {
		some, before := o.frames[from:min(from+o.chunks.Next(), len(o.frames))], o.out.StringBytes()
		o.outputRows, o.results = o.outputRows[:0], o.results[:0]
		for k, f := range some {
			o.outputRows, o.results = append(o.outputRows, f.row), append(o.results, uint32(from+k))
			o.out.AddMetadata(f.sign, 0, o.keys.Hash(f.key), o.keys.Key(f.key))
		}
		o.rows.AppendTo(o.out.Builder, 0, o.rows.Entries.Cols, o.outputRows)
		o.aggs.Emit(o.acc.Cols, o.results, o.out.Builder, len(o.rows.Fields))
		o.chunks.Built(len(some), o.out.StringBytes()-before)
		if err := o.out.FlushFull(out); err != nil {
			return err
		}
		from += len(some)
	}
	return nil
}

// bindMembers builds a batch of the distinct frame members and binds the aggregates to it. The
// caller must release the batch after the aggregation.
func (o *over) bindMembers(out operator.Collector) (*batch.Batch, error) {
	o.entries = o.entries[:0]
	for _, entry := range o.members {
		if n := int(entry) + 1; n > len(o.rowOf) {
			o.rowOf = operator.Resized(o.rowOf, n+n/2)
		}
		if o.rowOf[entry] == 0 {
			o.entries = append(o.entries, entry)
			o.rowOf[entry] = int32(len(o.entries))
		}
	}
	cols := o.rows.Entries.Cols
	b := batch.New(o.columns, o.rows.Rows.Take(cols, o.entries), len(o.entries), nil)
	b.Times = segment.Gather(nil, cols[timeOfRow].Ints, o.entries)
	return o.aggs.Bind(b, ignoreDead{out})
}

// ignoreDead is a Collector that discards dead letters. An aggregate's filter is evaluated again
// for each flush, so a failing row would be reported many times. The row is just skipped.
type ignoreDead struct{ operator.Collector }

// Dead implements Collector.
func (ignoreDead) Dead(*batch.Batch, int, string) error { return nil }
