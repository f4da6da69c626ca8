package over

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// evaluator computes output rows. It queues the rows of many keys, and then builds them column by
// column. The caller must keep entries and key slots alive until it has called drain.
type evaluator struct {
	*table
	out        *rowstore.ChangeBuilder
	functions  []function
	aggregates []*aggregates
	store      *objstate.Store
	chunk      int // if positive, the most rows in a page; for tests

	// The queued rows.
	entries, slots []uint32
	signs          []int8
	chunks         operator.ChunkSizer
	failures       []string // scratch for build: why each row has no result, or ""
}

// function is a ranking or navigation function, with its results for the queued rows.
type function struct {
	plan.Agg
	field, col int // its input and output column

	// The function determines which of these is used.
	ints    []int64
	floats  []float64
	entries []uint32
}

func newEvaluator(t *table, n *operator.Node, store *objstate.Store) (e *evaluator, err error) {
	e = &evaluator{table: t, store: store, out: rowstore.NewChangeBuilder(n.Out)}
	for i, a := range t.Aggs {
		if !isAggregate(a) {
			f := function{Agg: a, col: len(t.rows.Fields) + i, field: slices.Index(t.in.Names(), a.Column)}
			e.functions = append(e.functions, f)
		}
	}
	for _, recomputed := range []bool{false, true} {
		g, err := newAggregates(t.window, recomputed)
		if err != nil {
			return nil, err
		}
		if g != nil {
			e.aggregates = append(e.aggregates, g)
		}
	}
	return e, nil
}

// evaluate queues the output rows for the positions [from, to) of a key. from must be at least
// p.next. The operator must finish with one partition before it starts another.
func (e *evaluator) evaluate(p *partition, slot uint32, from, to int, sign int8, out operator.Collector) error {
	for _, g := range e.aggregates {
		g.beginRun()
	}
	for i := from; i < to; i++ {
		e.advance(p, i)
		full := len(e.entries) >= queueRows
		if e.framed {
			full = e.moveFrame(p, slot, i) || full
		}
		if p.pages != nil && p.pages.err != nil {
			return p.pages.err
		}
		for k := range e.functions {
			e.call(&e.functions[k], p, i)
		}
		e.entries, e.slots, e.signs = append(e.entries, p.at(i)), append(e.slots, slot), append(e.signs, sign)
		if full {
			if err := e.drain(out); err != nil {
				return err
			}
		}
	}
	return nil
}

// moveFrame moves the aggregates to the frame of row i. It reports whether their queues are full.
func (e *evaluator) moveFrame(p *partition, slot uint32, i int) (full bool) {
	var next frameRows
	next.lo, next.hi = e.frame(p, i)
	if e.exclude != "" {
		next.hole = e.excluded(p, i, next.lo, next.hi)
	}
	switch {
	case p.pages != nil && !e.movesWithinPage(p, next):
		full = p.pages.move(slot, next)
	case e.exclude != "":
		for _, g := range e.aggregates {
			full = g.moveWithHole(p, slot, next) || full
		}
	default:
		for _, g := range e.aggregates {
			full = g.move(p, slot, next.lo, next.hi) || full
		}
	}
	p.frameRows = next
	return full
}

// movesWithinPage reports whether the aggregates need only p.rows to reach the next frame.
func (e *evaluator) movesWithinPage(p *partition, next frameRows) bool {
	first := p.lo
	if e.running && !slices.ContainsFunc(e.aggregates, func(g *aggregates) bool { return g.recomputed }) {
		first = p.hi
	}
	return first >= p.offset && next.hi <= p.offset+len(p.rows)
}

// queueRows is the number of output rows that are queued at a time.
const queueRows = 1024

// advance moves the cursors that do not depend on the frame to row i.
func (e *evaluator) advance(p *partition, i int) {
	for ; e.ranked && p.next <= i; p.next++ {
		if p.next == 0 || e.comparePeers(p.at(p.next-1), p.at(p.next)) != 0 {
			p.rank, p.dense = p.next+1, p.dense+1
		}
		if p.pages != nil { // without marks, this loop starts at the first row
			p.pages.relax()
		}
	}
	p.next = i + 1
	if p.pages != nil {
		p.pages.relax()
	}
	if e.countsPeers && p.peersEnd <= i {
		p.peersEnd = p.seek(i, p.end(), func(x uint32) bool { return e.comparePeers(x, p.at(i)) > 0 })
	}
	if e.Lookahead == 0 {
		p.visible = p.end()
		return
	}
	horizon := operator.AddSaturating(e.time(p.at(i)), e.maxWait())
	p.visible = p.seek(max(i, p.visible), p.end(), func(x uint32) bool { return e.time(x) > horizon })
}

// call queues the result of f for row i.
func (e *evaluator) call(f *function, p *partition, i int) {
	switch f.Func {
	case plan.LagFunc:
		f.entries = append(f.entries, p.within(i-f.N, 0, p.visible))
	case plan.LeadFunc:
		f.entries = append(f.entries, p.within(i+f.N, 0, p.visible))
	case plan.FirstValueFunc:
		f.entries = append(f.entries, p.within(p.nth(0), p.lo, p.hi))
	case plan.LastValueFunc:
		f.entries = append(f.entries, p.within(p.nth(p.size()-1), p.lo, p.hi))
	case plan.NthValueFunc:
		f.entries = append(f.entries, p.within(p.nth(f.N-1), p.lo, p.hi))
	case plan.RowNumberFunc:
		f.ints = append(f.ints, int64(i+1))
	case plan.RankFunc:
		f.ints = append(f.ints, int64(p.rank))
	case plan.DenseRankFunc:
		f.ints = append(f.ints, int64(p.dense))
	case plan.NtileFunc:
		f.ints = append(f.ints, int64(ntile(i, p.end(), f.N)))
	case plan.PercentRankFunc:
		f.floats = append(f.floats, float64(p.rank-1)/float64(max(1, p.end()-1)))
	case plan.CumeDistFunc:
		f.floats = append(f.floats, float64(p.peersEnd)/float64(p.end()))
	}
}

// ntile returns the 1-based bucket of row i. The first rows%buckets buckets have one more row.
func ntile(i, rows, buckets int) int {
	size, larger := rows/buckets, rows%buckets
	if i < larger*(size+1) {
		return i/(size+1) + 1
	}
	return (i-larger)/size + 1
}

// drain appends the queued rows to e.out, and emits the batches that fill up.
func (e *evaluator) drain(out operator.Collector) error {
	if len(e.entries) == 0 && !slices.ContainsFunc(e.aggregates, (*aggregates).hasSteps) {
		return nil
	}
	for _, g := range e.aggregates {
		members, err := g.bind(e.table, g.members, g.signs, out)
		defer members.Release()
		if err != nil {
			return err
		}
	}
	for from := 0; from < len(e.entries); {
		to, before := min(from+e.chunks.Next(), len(e.entries)), e.out.StringBytes()
		e.build(from, to)
		e.chunks.Built(to-from, e.out.StringBytes()-before)
		if err := e.out.FlushFull(out); err != nil {
			return err
		}
		from = to
	}
	e.entries, e.slots, e.signs = e.entries[:0], e.slots[:0], e.signs[:0]
	for k := range e.functions {
		f := &e.functions[k]
		f.ints, f.floats, f.entries = f.ints[:0], f.floats[:0], f.entries[:0]
	}
	for _, g := range e.aggregates {
		g.finishQueue()
	}
	return nil
}

// build appends a range of the queued rows to e.out.
func (e *evaluator) build(from, to int) {
	b, cols := e.out.Builder, e.cols
	e.failures = append(e.failures[:0], make([]string, to-from)...)
	for k := from; k < to; k++ {
		e.out.AddMetadata(e.signs[k], int64(e.time(e.entries[k])), e.keys.Hash(e.slots[k]), e.keys.Key(e.slots[k]))
	}
	if e.isPositioned() {
		for _, entry := range e.entries[from:to] {
			e.out.AddPosition(operator.PositionAt(&cols[positionColumn], entry))
		}
	}
	e.rows.AppendTo(b, 0, cols, e.entries[from:to])
	for _, g := range e.aggregates {
		g.build(b, e.failures)
	}
	for k, reason := range e.failures {
		e.out.Failed.Add(e.out.Buffered()-len(e.failures)+k, reason)
	}
	for k := range e.functions {
		switch f := &e.functions[k]; {
		case len(f.ints) > 0:
			copy(b.AppendInts(f.col, to-from), f.ints[from:])
		case len(f.floats) > 0:
			for _, v := range f.floats[from:to] {
				b.AppendFloat(f.col, v)
			}
		case f.Column == "":
			for _, entry := range f.entries[from:to] {
				b.AppendBool(f.col, entry != objstate.NoSlot)
			}
		default:
			e.rows.AppendField(b, f.col, f.field, cols, f.entries[from:to])
		}
	}
}
