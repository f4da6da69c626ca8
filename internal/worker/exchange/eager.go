package exchange

import (
	"context"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// The rows of an eager input do not wait for a full object or a barrier. An object every few
// milliseconds would cost thousands of dollars a month, so they travel inside notices. Those have no
// credits, and need other limits. Rows beyond a limit wait as usual.
const (
	// eagerPause is the least time between two such notices of a stage, and so the most that a row waits at a
	// low rate.
	eagerPause = 2 * time.Millisecond
	// eagerRate limits the bytes per second of a stage, because the coordinator forwards them all.
	eagerRate = 2 << 20
	// maxEager is the size of the largest such notice.
	maxEager = 256 << 10
	// noticeBytes approximates a notice without rows. Each reader gets one.
	noticeBytes = 128
)

// sendEagerly sends the rows of the eager senders as they arrive.
func (o *outbox) sendEagerly(ctx context.Context) error {
	for {
		select {
		case <-o.hasEager:
		case <-ctx.Done():
			return nil
		}
		bytes := o.sealEager()
		if err := o.x.cfg.Clock.Sleep(ctx, max(eagerPause, time.Duration(bytes)*time.Second/eagerRate)); err != nil {
			return err
		}
	}
}

// sealEager takes the blocks of the eager senders as one notice, and returns its cost in bytes.
//
// Between two barriers, these notices may have the size of one full object. That bounds the memory of a slow
// reader, since the next checkpoint begins only after it has consumed all rows before the last barrier.
func (o *outbox) sealEager() (bytes int64) {
	o.pool.mu.Lock()
	defer o.pool.mu.Unlock()
	rows := o.open.eager.bytes
	bytes = rows + noticeBytes*int64(len(o.readers))
	if rows == 0 || rows > maxEager || o.eagerBytes+bytes > o.maxSize() {
		return 0 // Any rows leave with a full object or a barrier.
	}
	o.eagerBytes += bytes
	o.seal(&pb.Notice{}, maxEager, &o.open.eager)
	return bytes
}
