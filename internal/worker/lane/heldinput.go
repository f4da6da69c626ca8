package lane

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

// heldInput is the stream input of a join with plan.JoinSpec.Current. It holds rows and watermarks
// back until the next barrier. Only then is the table consistent: before, a row could fall between the
// retraction and the insert of an update, or overtake an earlier change in another shuffle.
//
// The rows count towards the backlog, so a fast stream causes early checkpoints and backpressure.
type heldInput struct {
	lane  *lane
	join  *node
	queue []heldBatch
}

type heldBatch struct {
	rows      *batch.Batch
	bytes     int64
	watermark base.Time // that followed the rows; NoTime: none
}

func (h *heldInput) batch(b *batch.Batch) error {
	bytes := b.Bytes()
	h.queue = append(h.queue, heldBatch{b, bytes, base.NoTime})
	h.lane.held.add(bytes)
	h.lane.dirty.Store(true)
	return nil
}

func (h *heldInput) advance(w base.Time) error {
	if len(h.queue) == 0 {
		return h.join.advance(w)
	}
	h.queue[len(h.queue)-1].watermark = w
	return nil
}

// flush passes everything on. It does nothing if h is nil.
func (h *heldInput) flush() error {
	for h != nil && len(h.queue) > 0 {
		next := h.queue[0]
		h.queue[0], h.queue = heldBatch{}, h.queue[1:]
		h.lane.held.snapshot(next.bytes)
		if h.lane.held.written(next.bytes) {
			h.lane.spiller.snapshots.wake()
		}
		if err := h.join.from(0, next.rows); err != nil {
			return err
		}
		if next.watermark == base.NoTime {
			continue
		}
		if err := h.join.advance(next.watermark); err != nil {
			return err
		}
	}
	return nil
}

// discard releases the rows of a lane that has stopped. It does nothing if h is nil.
func (h *heldInput) discard() {
	if h == nil {
		return
	}
	for _, b := range h.queue {
		b.rows.Release()
	}
	h.queue = nil
}

// tableInput is the other input of such a join. Its watermark does not count.
type tableInput struct{ join *node }

func (t tableInput) batch(b *batch.Batch) error { return t.join.from(1, b) }
func (tableInput) advance(base.Time) error      { return nil }
