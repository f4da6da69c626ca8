package exchange

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// reader is the local proxy of a stage of another group: it produces that stage's rows and barriers
// into the inboxes. One goroutine fetches the next block while another delivers the current one.
type reader struct {
	x       *Exchange
	from    origin
	gate    *gate
	queues  map[edge]int // its queue in the inboxes of each input that it feeds
	notices *base.Queue[*pb.Notice]
	fetched chan fetched
}

// fetched is a notice with its block, which may be empty.
type fetched struct {
	notice *pb.Notice
	block  []byte
	held   int64 // of the gate's memory
}

// reader returns the reader of an origin, and creates it if necessary.
func (x *Exchange) reader(from origin, g *gate) *reader {
	if x.readers[from] == nil {
		g.readers++
		x.readers[from] = &reader{
			x:       x,
			from:    from,
			gate:    g,
			queues:  map[edge]int{},
			notices: base.NewQueue[*pb.Notice](),
			fetched: make(chan fetched),
		}
	}
	return x.readers[from]
}

// incomingMemory bounds the blocks that all readers of a group have fetched.
type incomingMemory struct {
	mu      sync.Mutex
	free    int64    // may be negative
	waiting []*claim // in order of arrival
}

// claim is a reader's request for the memory of a block.
type claim struct {
	gate    *gate
	bytes   int64
	granted chan struct{}
}

// grant serves the claims in order while memory is free. A stage without a block gets one in any
// case, because the stages that hold the memory may be waiting for it. The caller holds the lock.
func (m *incomingMemory) grant() {
	isFull := false
	m.waiting = slices.DeleteFunc(m.waiting, func(c *claim) bool {
		isFull = isFull || c.bytes > m.free
		if isFull && c.gate.held > 0 {
			return false
		}
		m.free -= c.bytes
		c.gate.held += c.bytes
		close(c.granted)
		return true
	})
}

// gate admits the blocks that the readers of one stage fetch.
type gate struct {
	memory  *incomingMemory
	held    int64 // bytes; guarded by memory.mu
	readers int   // set before they run

	mu      sync.Mutex
	arrived int
	opened  chan struct{}
}

// acquire waits for memory. If ctx ends, the group is stopping, so the claim need not be withdrawn.
func (g *gate) acquire(ctx context.Context, bytes int64) error {
	c := &claim{g, bytes, make(chan struct{})}
	g.memory.mu.Lock()
	g.memory.waiting = append(g.memory.waiting, c)
	g.memory.grant()
	g.memory.mu.Unlock()
	select {
	case <-c.granted:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *gate) release(bytes int64) {
	g.memory.mu.Lock()
	defer g.memory.mu.Unlock()
	g.memory.free += bytes
	g.held -= bytes
	g.memory.grant()
}

// arrive records that a reader has fetched a barrier. It returns a channel that is closed when all have.
// Until then, later blocks must not take the memory that the other readers need to reach the barrier.
func (g *gate) arrive() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	opened := g.opened
	if g.arrived++; g.arrived == g.readers {
		close(opened)
		g.arrived, g.opened = 0, make(chan struct{})
	}
	return opened
}

func (r *reader) fetch(ctx context.Context) error {
	for sequence := uint64(1); ; sequence++ {
		n, err := r.notices.Take(ctx)
		if err != nil {
			return err
		}
		if n.Sequence != sequence {
			return r.failed(fmt.Errorf("got notice %d, want %d", n.Sequence, sequence))
		}
		next := fetched{notice: n}
		if len(n.Blocks) > 0 {
			if next.block, next.held, err = r.block(ctx, n.Object, n.Blocks[0]); err != nil {
				return r.failed(err)
			}
		}
		select {
		case r.fetched <- next:
		case <-ctx.Done():
			return nil
		}
		if n.Barrier != 0 {
			select {
			case <-r.gate.arrive():
			case <-ctx.Done():
				return nil
			}
		}
	}
}

// failed returns a Retry error, because a restart of the job creates the rows again.
func (r *reader) failed(err error) error {
	return base.WithKind(base.Retry, fmt.Errorf("read the rows of stage %d of group %d: %v", r.from.stage, r.from.group, err))
}

// block returns a verified block, and the memory that it has acquired for it.
func (r *reader) block(ctx context.Context, key string, b *pb.ShuffleBlock) (body []byte, held int64, err error) {
	body = b.Inline
	if key != "" {
		held = b.Length
		if err := r.gate.acquire(ctx, held); err != nil {
			return nil, 0, err
		}
		if body, err = r.x.cfg.Transport.GetRange(ctx, key, b.Offset, b.Length); err != nil {
			return nil, 0, err
		}
	}
	if got := pack.Checksum(body); got != b.Crc {
		return nil, 0, fmt.Errorf("the block in %q has checksum %08x, want %08x", key, got, b.Crc)
	}
	return body, held, nil
}

// receiver passes the records of one input from a reader to the lanes.
type receiver struct {
	*localLanes
	collector collector
}

// add takes ownership of the rows of a record. Each sender of the other group has written its own
// records, so a block may consist of many small records.
func (r *receiver) add(rec record) error {
	b := rec.rows
	if b != nil && !rec.partial {
		b = r.keys.Keyed(b)
	}
	isCollected := b != nil && !r.collector.isLarge(b)
	if !isCollected || !r.collector.accepts(b) || r.collector.isFull() {
		if err := r.flush(); err != nil {
			return err
		}
	}
	switch {
	case rec.letters != nil:
		return r.broadcast(Message{Letters: rec.letters})
	case b == nil:
		return r.broadcast(Message{Truncate: &rec.truncation})
	case isCollected:
		r.collector.add(b)
		return nil
	}
	return r.route(b)
}

func (r *receiver) flush() error { return r.collector.flush(r.route) }

func (r *reader) deliver(ctx context.Context) error {
	// Unlike a lane, a reader has no other work to do before it blocks.
	p := Producer{Yield: func() bool { return false }, Block: func(wait func() error) error { return wait() }}
	receivers := map[edge]*receiver{}
	for to, queue := range r.queues {
		lanes, err := r.x.newLocalLanes(to, queue, p)
		if err != nil {
			return err
		}
		receivers[to] = &receiver{localLanes: lanes}
		if r.x.input(to).Hold != Never {
			receivers[to].collector = newCollector(len(lanes.inboxes), r.x.cfg.Memory)
		}
	}
	for {
		select {
		case next := <-r.fetched:
			if err := r.deliverBlock(ctx, receivers, next); err != nil {
				return err
			}
			for _, progress := range next.notice.Progress {
				m := Message{Barrier: Snapshot(next.notice.Barrier), Progress: decodeProgress(progress)}
				m.Partial, m.Behind = progress.Partial, progress.Behind
				if s := receivers[edge{int(progress.Stage), int(progress.Input)}]; s != nil {
					if err := s.broadcast(m); err != nil {
						return err
					}
				}
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (r *reader) deliverBlock(ctx context.Context, receivers map[edge]*receiver, f fetched) error {
	inputs := func(to edge) (Input, bool) {
		if receivers[to] == nil {
			return Input{}, false
		}
		return r.x.input(to), true
	}
	for rest := f.block; len(rest) > 0; {
		rec, tail, err := decodeRecord(rest, inputs)
		if err != nil {
			return r.failed(err)
		}
		if err := receivers[rec.to].add(rec); err != nil {
			return err
		}
		rest = tail
	}
	for _, s := range receivers {
		if err := s.flush(); err != nil {
			return err
		}
	}
	if f.held == 0 {
		return nil
	}
	// The batches point into the block, so its memory is free only when the lanes have taken them.
	for _, s := range receivers {
		for _, inbox := range s.inboxes {
			if err := inbox.Flush(s.done, s.queue); err != nil {
				return err
			}
		}
	}
	r.gate.release(f.held)
	consumed := &pb.Consumed{Object: f.notice.Object}
	return r.x.cfg.Transport.Send(ctx, &pb.FromWorker{Message: &pb.FromWorker_Consumed{Consumed: consumed}})
}
