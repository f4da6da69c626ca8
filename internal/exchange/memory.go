package exchange

import (
	"context"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// memoryReceiver is the transport within one process. Senders write directly to the inboxes.
type memoryReceiver struct{ *reader }

func (memoryReceiver) Run(context.Context) error { return nil }
func (memoryReceiver) Committed(*pb.Manifest)    {}

func (r memoryReceiver) Recover(ctx context.Context) error {
	for e := r.cursor.Next(r.manifest); e != nil; e = r.cursor.Next(r.manifest) {
		if err := r.readSnapshot(ctx, r.manifest, e); err != nil {
			return err
		}
	}
	r.savePositions()
	// Wait until the lanes have taken the rows, or newer rows in other queues could overtake them.
	for _, in := range r.inputs {
		for _, inbox := range r.inboxes {
			if err := inbox.Flush(r.Done, in.queue); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r memoryReceiver) NewSender(input int, p Producer) (Sender, error) {
	keys, err := newKeyer(r.Inputs[input])
	return &memorySender{
		Producer:  p,
		keys:      keys,
		scatter:   newScatter(r.Lanes),
		inboxes:   r.inboxes,
		queue:     r.inputs[input].queue + p.Lane,
		done:      r.Done,
		watermark: base.NoTime,
	}, err
}

type memorySender struct {
	Producer
	keys      *keyer
	scatter   *batch.Scatter
	inboxes   []*Inbox
	queue     int // the sender's queue in each inbox
	done      <-chan struct{}
	watermark base.Time // sent last
}

func (s *memorySender) Buffered() int64 { return 0 }
func (s *memorySender) Take() []Buffer  { return nil }

func (s *memorySender) Send(b *batch.Batch) error {
	for lane, rows := range s.scatter.SplitZeroCopy(s.keys.keyed(batch.Compact(b))) {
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

func (s *memorySender) Barrier(n Snapshot) error {
	return s.broadcast(Message{Watermark: s.watermark, Barrier: n})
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
