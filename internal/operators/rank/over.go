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

// over returns each row with aggregates over itself and rows of its key that come before it in an order. Over a range
// of time, rows of the same time count for each other, as in SQL.
//
// It keeps all rows of a key in order, as a top without end does, but not their results. At a Flush it
// computes those results of each changed key that may differ, once for the rows of the last Flush and once
// for those of now.
type over struct {
	*top
	before  int       // number of rows before the current one; 0: any number
	within  base.Time // how much earlier they may be; 0: any time
	aggs    *aggfunc.List
	columns *arrow.Schema       // of the input
	acc     *rowstore.Buffer    // accumulators by result
	tail    *objstate.Tail      // nil: a frame may reach back to the first row
	earlier map[uint32][]uint32 // by changed key: rows before its old list that were loaded since

	frames  []frame
	members []uint32 // the entries of all frames
	rowOf   []int32  // by entry: its row in the batch that is aggregated, plus one
	entries []uint32 // by row
	places  []int32  // scratch of an update: rows
	results []uint32 // scratch of an update: accumulators
	shown   []uint32 // scratch of emitResults: the entries of rows
	some    operator.ChunkSizer
}

// frame is a result to emit.
type frame struct {
	sign     int8
	key      uint32
	row      uint32 // the entry of the current row
	from, to int    // its members
}

func newOver(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	spec, in := n.Spec.Over, n.In[0]
	aggs, err := aggfunc.NewList(spec.Aggs, in.Columns, aggfunc.Context{InWindow: true, InFrames: true, Timed: in.Timed})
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
	o.retracts = true // no row ever leaves the result of its own accord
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

// loadFrames reads the rows of all frames that b may change, if keys have only their last rows in
// memory.
func (o *over) loadFrames(b *batch.Batch) {
	if o.tail == nil || !o.tail.Active() {
		return
	}
	o.sel = operator.Selected(b, o.sel)
	o.slots = o.keys.Slots(b.Hashes, b.Keys, b.Sel, o.slots)
	o.rows.BindRows(b)
	o.order.Bind(b, o.sel)
	// A key with pending changes has an old list, which must get the earlier rows too. Otherwise they
	// would look like inserts.
	pending := map[uint32]int{} // by slot: number of rows before loading
	for _, slot := range o.tail.Request(o.slots, o.order.AbbreviatedKeys) {
		if o.keys.Cached(slot) && o.state[slot].round >= o.held.Oldest {
			o.now = o.Result(slot, o.now[:0])
			pending[slot] = len(o.now)
		}
	}
	o.tail.Load()
	for slot, had := range pending {
		round := o.state[slot].round
		o.recall(slot)
		o.state[slot].round, o.now = round, o.Result(slot, o.now[:0])
		o.earlier[slot] = slices.Concat(o.now[:len(o.now)-had], o.earlier[slot])
	}
}

// Batch implements Operator.
func (o *over) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	o.loadFrames(b)
	if err := o.take(b, out); err != nil || !o.isFull() {
		return err
	}
	_, err := o.held.FlushSome(func(r *topRound) error { return o.emitRound(r, out) })
	return err
}

// FlushEarly implements EarlyFlusher.
func (o *over) FlushEarly(out operator.Collector) error { return o.Flush(out) }

// FlushSome implements Flusher.
func (o *over) FlushSome(out operator.Collector) (more bool, err error) {
	return o.held.Prepare(func(r *topRound) error { return o.emitRound(r, out) })
}

// Flush implements Flusher.
func (o *over) Flush(out operator.Collector) error {
	if err := o.held.Flush(func(r *topRound) error { return o.emitRound(r, out) }); err != nil {
		return err
	}
	return o.out.Flush(out)
}

// emitRound emits and forgets the changes of a round.
func (o *over) emitRound(r *topRound, out operator.Collector) error {
	from := 0
	for k, slot := range r.changed {
		o.now = o.Result(slot, o.now[:0])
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
	o.settle(r)
	return nil
}

// unchanged returns the number of leading rows whose frames are the same in two ordered lists.
func (o *over) unchanged(old, now []uint32) (same int) {
	for same < min(len(old), len(now)) && old[same] == now[same] {
		same++
	}
	return min(o.firstPeer(old, same), o.firstPeer(now, same))
}

// addFrames adds the results of a key's list that the other list lacks, from position same on. One key
// may have any number of them, so they are emitted along the way.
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
		// Frames overlap, so long frames are worth aggregating together.
		o.addFrame(sign, slot, list[i], members)
		if len(o.members) >= max(flushRows, min(16*len(members), 1<<18)) {
			if err := o.emitFrames(out); err != nil {
				return err
			}
		}
	}
	return nil
}

// start returns the first member of the frame of row i. It is not before from, where that of an earlier row
// starts.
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

// end returns the position behind the last member of the frame of row i.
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

// firstPeer returns the first row whose frame has row i in a list, and which is not later than it.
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

// emitFrames computes the collected results and appends them to the output.
func (o *over) emitFrames(out operator.Collector) error {
	if len(o.frames) == 0 {
		return nil
	}
	members, err := o.bindMembers(out)
	defer members.Release()
	if err != nil {
		return err
	}
	o.acc.Blank(len(o.frames))
	o.places, o.results = o.places[:0], o.results[:0]
	for k, f := range o.frames {
		for _, entry := range o.members[f.from:f.to] {
			o.places, o.results = append(o.places, o.rowOf[entry]-1), append(o.results, uint32(k))
		}
	}
	if !o.aggs.UpdateChecked(o.acc.Cols, o.places, o.results) {
		for _, f := range o.frames { // only the results that overflow stay empty
			o.aggs.UpdateChecked(o.acc.Cols, o.places[f.from:f.to], o.results[f.from:f.to])
		}
	}
	o.aggs.UpdateUnchecked(o.acc.Cols, o.places, o.results)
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
		some, before := o.frames[from:min(from+o.some.Next(), len(o.frames))], o.out.StringBytes()
		o.shown, o.results = o.shown[:0], o.results[:0]
		for k, f := range some {
			o.shown, o.results = append(o.shown, f.row), append(o.results, uint32(from+k))
			o.out.AddMetadata(f.sign, 0, o.keys.Hash(f.key), o.keys.Key(f.key))
		}
		o.rows.AppendTo(o.out.Builder, 0, o.rows.Entries.Cols, o.shown)
		o.aggs.Emit(o.acc.Cols, o.results, o.out.Builder, len(o.rows.Fields))
		o.some.Built(len(some), o.out.StringBytes()-before)
		if err := o.out.FlushFull(out); err != nil {
			return err
		}
		from += len(some)
	}
	return nil
}

// bindMembers makes a batch of all members, each once, and binds it to the aggregates. They use it until it
// is released.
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
	return o.aggs.Bind(b, silent{out})
}

// silent is a Collector for rows whose conditions are computed again and again. A row for which one fails
// does not count there, but it is no dead letter.
type silent struct{ operator.Collector }

// Dead implements Collector.
func (silent) Dead(*batch.Batch, int, string) error { return nil }
