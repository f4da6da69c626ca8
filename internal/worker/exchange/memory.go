package exchange

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

// memorySender writes to the inboxes of this process.
type memorySender struct {
	Producer
	keys      *Keyer
	scatter   *batch.Scatter
	inboxes   []*Inbox
	queue     int // the sender's queue in each inbox
	done      <-chan struct{}
	watermark base.Time // sent last
}

func (s *memorySender) Send(b *batch.Batch) error { return s.route(s.keys.Keyed(batch.Compact(b))) }

// route takes ownership of a compact batch with keys, all of which belong to this process.
func (s *memorySender) route(b *batch.Batch) error {
	for lane, rows := range s.scatter.SplitZeroCopy(b) {
		if rows == nil {
			continue
		}
		if err := s.put(s.inboxes[lane], Message{Batch: rows, Watermark: s.watermark}); err != nil {
			return err
		}
	}
	return nil
}

func (s *memorySender) Watermark(w base.Time) error {
	s.watermark = w
	return s.broadcast(Message{Watermark: w})
}

func (s *memorySender) Barrier(n Snapshot, partial bool) error {
	return s.broadcast(Message{Watermark: s.watermark, Barrier: n, Partial: partial})
}

func (s *memorySender) Truncate(at []byte) (more bool, err error) {
	replies := make(chan bool, len(s.inboxes))
	for _, inbox := range s.inboxes {
		b := batch.New(nil, nil, 0, nil)
		b.Truncate, b.TruncateAt = replies, at
		if err := s.put(inbox, Message{Batch: b, Watermark: s.watermark}); err != nil {
			return false, err
		}
	}
	for range s.inboxes {
		select {
		case remaining := <-replies:
			more = more || remaining
		case <-s.done:
			return false, ErrStopped
		}
	}
	return more, nil
}

func (s *memorySender) broadcast(m Message) error {
	for _, inbox := range s.inboxes {
		if err := s.put(inbox, m); err != nil {
			return err
		}
	}
	return nil
}

// put enqueues m. If the queue is full, it yields to the lane before it blocks: the consumer may be
// waiting for a commit that needs this lane's part of the snapshot, which would be a deadlock.
func (s *memorySender) put(inbox *Inbox, m Message) error {
	for !inbox.Offer(s.queue, m) {
		if !s.Yield() {
			return s.Block(func() error { return inbox.Put(s.done, s.queue, m) })
		}
	}
	return nil
}
