package exchange

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/semaphore"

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

// gate bounds the memory of the readers of one stage.
type gate struct {
	limit   int64
	memory  *semaphore.Weighted
	readers int // set before they run

	mu      sync.Mutex
	arrived int
	opened  chan struct{}
}

func newGate(limit int64) *gate {
	return &gate{limit: max(1, limit), memory: semaphore.NewWeighted(max(1, limit)), opened: make(chan struct{})}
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
		held = min(b.Length, r.gate.limit)
		if err := r.gate.memory.Acquire(ctx, held); err != nil {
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

func (r *reader) deliver(ctx context.Context) error {
	// Unlike a lane, a reader has no other work to do before it blocks.
	p := Producer{Yield: func() bool { return false }, Block: func(wait func() error) error { return wait() }}
	senders := map[edge]*memorySender{}
	for to, queue := range r.queues {
		var err error
		if senders[to], err = r.x.newMemorySender(to, queue, p); err != nil {
			return err
		}
	}
	for {
		select {
		case next := <-r.fetched:
			if err := r.deliverBlock(ctx, senders, next); err != nil {
				return err
			}
			for _, progress := range next.notice.Progress {
				m := Message{Watermark: base.NoTime, Barrier: Snapshot(next.notice.Barrier), Progress: decodeProgress(progress)}
				m.Partial = progress.Partial
				if s := senders[edge{int(progress.Stage), int(progress.Input)}]; s != nil {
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

func (r *reader) deliverBlock(ctx context.Context, senders map[edge]*memorySender, f fetched) error {
	inputs := func(to edge) (Input, bool) {
		if senders[to] == nil {
			return Input{}, false
		}
		return r.x.input(to), true
	}
	for rest := f.block; len(rest) > 0; {
		rec, tail, err := decodeRecord(rest, inputs)
		if err != nil {
			return r.failed(err)
		}
		s := senders[rec.to]
		switch {
		case rec.rows == nil:
			err = s.broadcast(Message{Watermark: base.NoTime, Truncate: &rec.truncation})
		case rec.partial:
			err = s.route(rec.rows)
		default:
			err = s.Send(rec.rows)
		}
		rest = tail
		if err != nil {
			return err
		}
	}
	if f.held == 0 {
		return nil
	}
	// The batches point into the block, so its memory is free only when the lanes have taken them.
	for _, s := range senders {
		for _, inbox := range s.inboxes {
			if err := inbox.Flush(s.done, s.queue); err != nil {
				return err
			}
		}
	}
	r.gate.memory.Release(f.held)
	consumed := &pb.Consumed{Object: f.notice.Object}
	return r.x.cfg.Transport.Send(ctx, &pb.FromWorker{Message: &pb.FromWorker_Consumed{Consumed: consumed}})
}
