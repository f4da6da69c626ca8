package rank

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
)

// miniBatch implements flushing for an operator that buffers its changes in rounds of type R.
type miniBatch[R interface{ ChangedKeys() int }] struct {
	pending    operator.Rounds[R]
	out        *rowstore.ChangeBuilder
	flushRound func(R, operator.Collector) error // appends the round's changes to out, and clears it
}

func (m *miniBatch[R]) init(n *operator.Node, newRound func() R, flushRound func(R, operator.Collector) error) {
	m.pending, m.out, m.flushRound = operator.NewRounds(newRound), rowstore.NewChangeBuilder(n.Out), flushRound
}

// endBatch emits the oldest round if too many changes are buffered, given the current round's size.
func (m *miniBatch[R]) endBatch(size int, out operator.Collector) (err error) {
	if m.pending.Grown(size) {
		_, err = m.pending.FlushSome(func(r R) error { return m.flushRound(r, out) })
	}
	return err
}

// FlushEarly implements EarlyFlusher.
func (m *miniBatch[R]) FlushEarly(out operator.Collector) error { return m.Flush(out) }

// FlushSome implements Flusher.
func (m *miniBatch[R]) FlushSome(out operator.Collector) (more bool, err error) {
	return m.pending.Prepare(func(r R) error { return m.flushRound(r, out) })
}

// Flush implements Flusher.
func (m *miniBatch[R]) Flush(out operator.Collector) error {
	if err := m.pending.Flush(func(r R) error { return m.flushRound(r, out) }); err != nil {
		return err
	}
	return m.out.Flush(out)
}

// SetRoundSize sets the number of changed keys in a round. Tests use small rounds.
func (m *miniBatch[R]) SetRoundSize(keys int) { m.pending.Size = keys }

// emitLate passes the given rows of b to the late output. The caller keeps its reference to b.
func emitLate(b *batch.Batch, rows []int32, out operator.Collector) error {
	if len(rows) == 0 {
		return nil
	}
	b.Retain()
	return out.Late(batch.Select(b, rows))
}
