package match

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// matcher advances the searches of many keys together, and emits their results.
type matcher struct {
	*table
	machine    machine
	conditions conditions
	measures   *measures
	result     operator.RowType
	codec      *rowstore.Codec // of results

	// Scratch space.
	active  []*search
	encoded rowkey.Column
}

func newMatcher(p *program, n *operator.Node, keys *objstate.Keys) (m *matcher, err error) {
	t := &table{program: p, keys: keys, sorted: rowstore.NewSorted(keys, n.Spec.Name, p.order())}
	m = &matcher{
		table:      t,
		machine:    machine{program: p, byState: make([]int, len(p.states)), byContent: map[threadKey]int{}},
		conditions: conditions{table: t, cols: make([]arrow.Array, len(p.operands))},
		result:     n.Out,
	}
	if m.measures, err = newMeasures(t); err != nil {
		return nil, err
	}
	m.codec, err = rowstore.NewCodec(n.Out.Columns.Fields())
	return m, err
}

// advance runs the searches to the end of their rows, and emits their outcomes.
func (m *matcher) advance(searches []*search, out operator.Collector) error {
	if err := m.conditions.guard(searches); err != nil {
		return err
	}
	m.active = append(m.active[:0], searches...)
	for len(m.active) > 0 {
		for _, s := range m.active {
			if err := m.machine.run(s); errors.Is(err, errTooManyThreads) {
				return base.WithKind(base.Invalid, fmt.Errorf("%s: %w", m.describePartition(s), err))
			} else if err != nil {
				return err
			}
		}
		m.active = slices.DeleteFunc(m.active, func(s *search) bool { return !s.asked })
		if err := m.conditions.answer(m.active); err != nil {
			return err
		}
	}
	return m.emitAll(out)
}

// emitAll emits the outcomes in batches of bounded size.
func (m *matcher) emitAll(out operator.Collector) error {
	all := m.machine.outcomes
	m.machine.outcomes = all[:0]
	defer clear(all)
	if m.result.Changelog { // the old and the new results of a key can only cancel out within a batch
		slices.SortStableFunc(all, func(a, b outcome) int {
			return cmp.Or(cmp.Compare(a.search.slot, b.search.slot), cmp.Compare(a.search.sign, b.search.sign))
		})
	}
	from, rows := 0, 0
	for i, o := range all {
		rows += o.end - o.start
		endsKey := i+1 == len(all) || all[i+1].search.slot != o.search.slot
		full := rows >= 8*chunkRows || (endsKey && rows >= chunkRows)
		if full || i+1 == len(all) {
			if err := m.emit(all[from:i+1], out); err != nil {
				return err
			}
			from, rows = i+1, 0
		}
	}
	return nil
}

func (m *matcher) emit(outcomes []outcome, out operator.Collector) error {
	cols, err := m.measures.compute(outcomes, out)
	if err != nil {
		return err
	}
	results := outcomes
	if m.AllRows {
		results = prefixes(outcomes)
	}
	b := m.batchOf(m.result.Columns, cols, results)
	for _, o := range outcomes {
		if o.err == nil {
			continue
		}
		if err := m.fail(o, out); err != nil {
			b.Release()
			return err
		}
	}
	selected := make([]int32, 0, b.N)
	for i, o := range results {
		if o.err == nil {
			selected = append(selected, int32(i))
		}
	}
	if b.Retracts() {
		selected = m.consolidate(b, selected)
	} else {
		b.Signs = nil
	}
	switch len(selected) {
	case 0:
		b.Release()
		return nil
	case b.N:
		return out.Emit(b)
	}
	return out.Emit(batch.Select(b, selected))
}

// batchOf returns a batch with one row for each outcome. It takes ownership of the columns.
func (m *matcher) batchOf(schema *arrow.Schema, cols []arrow.Array, outcomes []outcome) *batch.Batch {
	b := batch.New(schema, cols, len(outcomes), nil)
	for _, o := range outcomes {
		s := o.search
		b.Rows.Add(int64(s.row(o.end-1).time), m.keys.Hash(s.slot), m.keys.Key(s.slot))
		if m.result.Changelog {
			b.Signs = append(b.Signs, s.sign)
		}
	}
	if !m.result.Timed {
		b.Times = nil
	}
	return b
}

// fail reports the last row of a failed outcome as a dead letter.
func (m *matcher) fail(o outcome, out operator.Collector) error {
	cols := m.sorted.Order.Rows.Take(m.sorted.Cols, []uint32{o.search.row(o.end - 1).entry})
	b := m.batchOf(m.in.Columns, cols, []outcome{o})
	defer b.Release()
	return out.Dead(b, 0, o.err)
}

// consolidate removes pairs of a retraction and an equal insert from a selection.
func (m *matcher) consolidate(b *batch.Batch, selected []int32) []int32 {
	m.codec.Encode(b.Cols, selected, &m.encoded)
	net := make(map[string]int, len(selected)/2)
	for k, i := range selected {
		net[text.UnsafeString(m.encoded.At(k))] += int(b.Signs[i])
	}
	kept := selected[:0]
	for k, i := range selected {
		if result, sign := text.UnsafeString(m.encoded.At(k)), int(b.Signs[i]); net[result]*sign > 0 {
			net[result] -= sign
			kept = append(kept, i)
		}
	}
	return kept
}
