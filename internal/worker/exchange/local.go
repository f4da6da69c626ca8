package exchange

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

// localLanes writes to the inboxes of one input in this process, for a Sender or a reader.
type localLanes struct {
	Producer
	keys      *Keyer
	scatter   *batch.Scatter
	inboxes   []*Inbox
	queue     int // the producer's queue in each inbox
	done      <-chan struct{}
	watermark base.Time // sent last
}

func (x *Exchange) newLocalLanes(to edge, queue int, p Producer) (*localLanes, error) {
	keys, err := NewKeyer(x.input(to).Schema, x.input(to).Key)
	return &localLanes{
		Producer:  p,
		keys:      keys,
		scatter:   newScatter(x.cfg.Stages[to.stage].Lanes),
		inboxes:   x.inboxes[to.stage],
		queue:     queue,
		done:      x.cfg.Done,
		watermark: base.NoTime,
	}, err
}

// route takes ownership of a compact batch with keys, all of which belong to this process.
func (l *localLanes) route(b *batch.Batch) error {
	for lane, rows := range l.scatter.SplitZeroCopy(b) {
		if rows == nil {
			continue
		}
		if err := l.put(l.inboxes[lane], Message{Batch: rows}); err != nil {
			return err
		}
	}
	return nil
}

// truncate runs one step of a truncation in all lanes, and waits for them.
func (l *localLanes) truncate(at []byte) (more bool, err error) {
	replies := make(chan bool, len(l.inboxes))
	for _, inbox := range l.inboxes {
		b := batch.New(nil, nil, 0, nil)
		b.Truncate, b.TruncateAt = replies, at
		if err := l.put(inbox, Message{Batch: b}); err != nil {
			return false, err
		}
	}
	for range l.inboxes {
		select {
		case remaining := <-replies:
			more = more || remaining
		case <-l.done:
			return false, ErrStopped
		}
	}
	return more, nil
}

func (l *localLanes) broadcast(m Message) error {
	for _, inbox := range l.inboxes {
		if err := l.put(inbox, m); err != nil {
			return err
		}
	}
	return nil
}

// put enqueues m with the current watermark. If the queue is full, it yields to the lane before it
// blocks: the consumer may be waiting for a commit that needs this lane's part of the snapshot, which
// would be a deadlock.
func (l *localLanes) put(inbox *Inbox, m Message) error {
	m.Watermark = l.watermark
	for !inbox.Offer(l.queue, m) {
		if !l.Yield() {
			return l.Block(func() error { return inbox.Put(l.done, l.queue, m) })
		}
	}
	return nil
}
