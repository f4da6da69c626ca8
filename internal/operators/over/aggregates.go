package over

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// aggregates evaluates either the incremental or the recomputed aggregates of an operator. It
// collects the rows that enter and leave the queued frames in one batch, and then replays them.
type aggregates struct {
	list       *aggfunc.List
	schema     *arrow.Schema
	fields     []int // input columns that the list reads
	cols       []int // output column of each aggregate
	recomputed bool

	perKey bool              // accumulators are indexed by key slot; otherwise all keys share slot 0
	acc    []objstate.Column // the columns of buffer, unless the operator stores the accumulators
	buffer *rowstore.Buffer  // nil if it does

	saved   *rowstore.Buffer // accumulators from which steps resume
	steps   []step           // in the order of the queued rows
	done    int              // the number of steps that build has executed
	members []uint32
	signs   []int8 // parallel to members
	runEnd  int    // if recomputed: the position after the last member, or 0 in a new partition
	all     operator.Selection
	slots   []uint32 // scratch
}

// step moves an accumulator to the frame of the next row.
type step struct {
	slot     uint32
	reset    bool // start with an empty accumulator
	saved    int  // if positive, start with the accumulator in row saved-1 of aggregates.saved
	partial  bool // more steps of the same row follow
	from, to int  // the members to apply
}

// newAggregates returns nil if w has no aggregates of the given sort.
func newAggregates(w *window, recomputed bool) (*aggregates, error) {
	g := &aggregates{schema: w.in.Columns, recomputed: recomputed, perKey: w.AppendOnly && !recomputed}
	var specs []plan.Agg
	names := plan.StateNames(w.Aggs)
	for i, a := range w.Aggs {
		if isAggregate(a) && w.recomputes(a) == recomputed {
			a.State = names[i]
			specs, g.cols = append(specs, a), append(g.cols, g.schema.NumFields()+i)
			g.fields = append(g.fields, operator.ColumnsAt(g.schema, a.Columns())...)
		}
	}
	if specs == nil {
		return nil, nil
	}
	slices.Sort(g.fields)
	g.fields = slices.Compact(g.fields)
	ctx := aggfunc.Context{InWindow: true, InFrames: true, Timed: w.in.Timed, Changelog: !recomputed && !w.running}
	ctx.AnyRowLeaves = w.exclude != ""
	var err error
	if g.list, err = aggfunc.NewList(specs, g.schema, ctx); err != nil {
		return nil, err
	}
	g.buffer, g.saved = rowstore.NewBuffer(g.list.Schema), rowstore.NewBuffer(g.list.Schema)
	g.acc = g.buffer.Cols
	return g, nil
}

func (g *aggregates) beginRun() { g.runEnd = 0 }

// resume makes the next move start from the accumulators in a row of a table.
func (g *aggregates) resume(acc []objstate.Column, row uint32) {
	g.saved.Add(acc, []uint32{row})
	g.steps = append(g.steps, step{saved: g.saved.N, partial: true})
}

// accumulate adds rows to slot 0 of acc at once. It does not affect the queue.
func (g *aggregates) accumulate(t *table, acc []objstate.Column, entries []uint32, out operator.Collector) error {
	b, err := g.bind(t, entries, nil, out)
	defer b.Release()
	if err == nil {
		g.slots = append(g.slots[:0], make([]uint32, len(entries))...)
		g.list.UpdateUnchecked(acc, g.all.First(len(entries)), g.slots)
	}
	return err
}

// slotOf returns the slot of a key's accumulators.
func (g *aggregates) slotOf(key uint32) uint32 {
	if g.perKey {
		return key
	}
	return 0
}

// restarts reports whether a frame that starts at lo is aggregated from scratch.
func (g *aggregates) restarts(p *partition, lo int) bool {
	return g.recomputed || lo >= p.hi || p.lo == p.hi
}

// move queues the step from p's previous frame to [lo, hi). It reports whether the queue is full.
func (g *aggregates) move(p *partition, slot uint32, lo, hi int) (full bool) {
	s := step{slot: g.slotOf(slot), from: len(g.members), reset: g.restarts(p, lo)}
	switch {
	case g.recomputed: // overlapping frames share their members
		g.add(p.slice(max(lo, g.runEnd), hi), 1)
		s.from, g.runEnd = len(g.members)-(hi-lo), hi
	case s.reset:
		g.add(p.slice(lo, hi), 1)
	default:
		g.add(p.slice(p.lo, lo), -1)
		g.add(p.slice(p.hi, hi), 1)
	}
	s.to = len(g.members)
	g.steps = append(g.steps, s)
	return s.from >= operator.EmitRows
}

// moveWithHole is move for frames with EXCLUDE.
func (g *aggregates) moveWithHole(p *partition, slot uint32, next frameRows) (full bool) {
	s := step{slot: g.slotOf(slot), from: len(g.members), reset: g.restarts(p, next.lo)}
	if g.recomputed { // overlapping frames share their members, so each run of rows takes a step
		g.add(p.slice(max(next.lo, g.runEnd), next.hi), 1)
		g.runEnd = next.hi
		shift := len(g.members) - next.hi
		for _, run := range next.runs() {
			if run[0] < run[1] {
				s.partial, s.from, s.to = true, run[0]+shift, run[1]+shift
				g.steps = append(g.steps, s)
				s.reset = false
			}
		}
		g.steps = append(g.steps, step{slot: s.slot, reset: s.reset})
		return next.lo+shift >= operator.EmitRows
	}
	previous := p.frameRows
	if s.reset {
		previous = frameRows{}
	}
	previous.diff(next, func(from, to int, sign int8) { g.add(p.slice(from, to), sign) })
	s.to = len(g.members)
	g.steps = append(g.steps, s)
	return s.from >= operator.EmitRows
}

func (g *aggregates) add(entries []uint32, sign int8) {
	for _, entry := range entries {
		g.members, g.signs = append(g.members, entry), append(g.signs, sign)
	}
}

// bind binds the list to a batch of entries. The caller must release it, even after an error.
func (g *aggregates) bind(t *table, entries []uint32, signs []int8, out operator.Collector) (*batch.Batch, error) {
	cols := make([]arrow.Array, len(t.rows.Fields))
	for k, c := range t.rows.TakeFields(g.fields, t.cols, entries) {
		cols[g.fields[k]] = c
	}
	for i, c := range cols {
		if c == nil { // a placeholder for an unread column
			cols[i] = array.NewNull(len(entries))
		}
	}
	b := batch.New(g.schema, cols, len(entries), nil)
	b.Times, b.Signs = segment.Gather(nil, t.cols[rowstore.SortedTime].Ints, entries), signs
	return g.list.Bind(b, ignoreDead{out})
}

// build executes the steps of the next len(failures) rows, and appends their results to out. If a
// row has no result, it sets the row's element of failures to the reason.
func (g *aggregates) build(out *batch.Builder, failures []string) {
	for i := 0; i < len(failures); g.done++ {
		s := &g.steps[g.done]
		g.execute(s)
		if s.partial {
			continue
		}
		g.list.EmitOne(g.acc, s.slot, out, g.cols)
		if reason := g.list.Failure(g.acc, s.slot); reason != "" {
			failures[i] = reason
		}
		i++
	}
}

func (g *aggregates) execute(s *step) {
	if g.buffer != nil && int(s.slot) >= g.buffer.N {
		g.buffer.Extend(int(s.slot) + 1 - g.buffer.N)
	}
	if s.reset {
		g.clear(s.slot)
	}
	for c := 0; s.saved > 0 && c < len(g.acc); c++ {
		g.acc[c].Set(s.slot, &g.saved.Cols[c], s.saved-1)
	}
	g.slots = slices.Grow(g.slots[:0], s.to-s.from)[:s.to-s.from]
	for k := range g.slots {
		g.slots[k] = s.slot
	}
	g.list.UpdateUnchecked(g.acc, g.all.First(s.to)[s.from:], g.slots)
}

func (g *aggregates) clear(slot uint32) {
	for i := range g.list.Schema {
		g.acc[i].Clear(slot)
	}
}

func (g *aggregates) hasSteps() bool { return len(g.steps) > 0 }

// finishQueue executes the partial steps of a row that is not queued yet, and empties the queue.
func (g *aggregates) finishQueue() {
	for ; g.done < len(g.steps); g.done++ {
		g.execute(&g.steps[g.done])
	}
	g.steps, g.members, g.signs, g.runEnd = g.steps[:0], g.members[:0], g.signs[:0], 0
	g.done = 0
	g.saved.Reset()
}

// caches reports whether g holds accumulators for a key outside of the keyed state.
func (g *aggregates) caches(slot uint32) bool {
	return g.perKey && g.buffer != nil && int(slot) < g.buffer.N
}

// cachedBytes returns the size of these accumulators.
func (g *aggregates) cachedBytes(slot uint32) (n int) {
	for i := 0; i < len(g.acc) && g.caches(slot); i++ {
		n += 8
		if g.acc[i].Strings != nil {
			n += g.acc[i].Size(slot)
		}
	}
	return n
}

// ignoreDead is a Collector that discards dead letters. A stored row may be evaluated many times,
// so if an aggregate's filter fails on it, the aggregate just skips it.
type ignoreDead struct{ operator.Collector }

// Dead implements Collector.
func (ignoreDead) Dead(*batch.Batch, int, error) error { return nil }
