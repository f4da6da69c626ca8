package lane

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/exchange"
)

// localShuffle sends a lane's rows, by key, to the lanes of the next stage in the same process. Only the
// lane's goroutine uses it.
type localShuffle struct {
	keys      *keyer
	scatter   *batch.Scatter
	to        []*exchange.Inbox
	producer  int // the lane's number in each inbox
	done      <-chan struct{}
	watermark base.Time // watermark sent last
	meter     *meter
	copyState func() bool // see lane
}

func (e *localShuffle) batch(b *batch.Batch) error {
	for i, part := range e.scatter.SplitZeroCopy(e.keys.keyed(batch.Compact(b))) {
		if part == nil {
			continue
		}
		if err := e.put(e.to[i], exchange.Message{Batch: part, Watermark: e.watermark}); err != nil {
			return err
		}
	}
	return nil
}

func (e *localShuffle) advance(w base.Time) error {
	e.watermark = w
	return e.send(exchange.Message{Watermark: w})
}

func (e *localShuffle) barrier(n exchange.Snapshot) error {
	return e.send(exchange.Message{Watermark: e.watermark, Barrier: n})
}

func (e *localShuffle) send(m exchange.Message) error {
	for _, in := range e.to {
		if err := e.put(in, m); err != nil {
			return err
		}
	}
	return nil
}

// put sends m to an inbox. Time spent waiting for room there counts as backpressure.
func (e *localShuffle) put(in *exchange.Inbox, m exchange.Message) error {
	if in.Offer(e.producer, m) {
		return nil
	}
	// The consumer may be waiting for the last snapshot to commit, which needs this lane's part.
	for e.copyState() {
		if in.Offer(e.producer, m) {
			return nil
		}
	}
	e.meter.begin(forBackpressure)
	defer e.meter.end()
	return in.Put(e.done, e.producer, m)
}
