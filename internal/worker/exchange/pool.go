package exchange

import (
	"sync"
	"sync/atomic"
)

// pool is the memory for all outgoing rows of a group. Idle stages and senders take no share of it.
//
// A row is first held by a Sender. If it is for another group, it then joins the open object of its
// stage, and takes memory until that object has been uploaded.
//
// No stage waits for memory that only the progress of another stage can free, or they could deadlock.
type pool struct {
	limit     int64
	heldLimit int64
	senders   int64     // set before the lanes run
	outboxes  []*outbox // likewise

	held atomic.Int64 // bytes in collectors and combiners

	// mu also guards all outboxes.
	mu        sync.Mutex
	changed   chan struct{} // closed when a waiting sender should retry; nil without waiters
	open      int64         // bytes in open objects
	ahead     int64         // bytes that follow a barrier which other senders have yet to pass
	uploading int64         // bytes in sealed objects that have not been announced
}

func newPool(limit int64, isDistributed bool) *pool {
	if isDistributed {
		return &pool{limit: limit, heldLimit: limit / 4}
	}
	return &pool{limit: limit, heldLimit: limit}
}

// mayHold reports whether a sender may keep the bytes that it holds. Only a sender's own lane can
// flush it, so idle lanes may fill the pool until the next barrier. Each sender therefore keeps an
// equal share, which bounds the total at twice the limit.
func (p *pool) mayHold(bytes int64) bool {
	return p.held.Load() <= p.heldLimit || bytes*p.senders <= p.heldLimit
}

// makeRoom seals the fullest objects while the open ones take over half of the pool. The caller
// holds the lock.
func (p *pool) makeRoom() {
	for p.open > p.limit/2 {
		var fullest *outbox
		most := int64(minSize - 1)
		for _, o := range p.outboxes {
			if o.hasCredit() && o.open.bytes() > most {
				fullest, most = o, o.open.bytes()
			}
		}
		if fullest == nil {
			return
		}
		fullest.sealOpen()
	}
}

// awaitsUploads reports whether senders must wait until the bucket has taken some objects. The caller
// holds the lock.
func (p *pool) awaitsUploads() bool {
	return p.uploading > maxUnread*minSize && p.held.Load()+p.open+p.ahead+p.uploading > p.limit
}

// nextChange returns a channel that the next call of wake closes. The caller holds the lock.
func (p *pool) nextChange() <-chan struct{} {
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.changed
}

// wake requires the lock.
func (p *pool) wake() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}
