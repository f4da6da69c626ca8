package exchange

import (
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/timers"
)

// splitSender is the Sender of a job with several groups. It passes the group's own rows on in memory,
// and encodes the others at once, while they are in the CPU cache.
type splitSender struct {
	local     *memorySender
	x         *Exchange
	to        edge
	in        Input
	router    *router
	combiner  Combiner // may be nil
	out       *outbox  // nil if no other group reads the stage
	watermark base.Time

	encoder encoder

	// The outbox takes the blocks of an eager sender from another goroutine. It locks mu before its own mutex.
	mu       sync.Mutex
	blocks   map[uint32]*block // by reader
	buffered int64             // bytes in blocks
}

func newSplitSender(x *Exchange, to edge, local *memorySender) *splitSender {
	in := x.input(to)
	s := &splitSender{
		local:     local,
		x:         x,
		to:        to,
		in:        in,
		router:    newRouter(checkpoint.StageOf(x.manifest, uint32(to.stage))),
		out:       x.outboxes[in.Feed.Stage],
		watermark: base.NoTime,
		blocks:    map[uint32]*block{},
	}
	if s.out != nil {
		s.out.senders++
		if in.Eager {
			s.out.eager = append(s.out.eager, s)
		}
		if in.NewCombiner != nil {
			s.combiner = in.NewCombiner()
		}
	}
	return s
}

func (s *splitSender) Send(b *batch.Batch) error {
	b, err := withoutDictionaries(batch.Compact(b), s.in.Schema)
	if err != nil {
		return err
	}
	if b = s.local.keys.Keyed(b); s.combiner == nil || !s.combiner.Add(b) {
		err = s.route(b, false)
	} else if s.combiner.Bytes() >= s.out.maxSize() {
		err = s.flushCombiner()
	}
	if err != nil || s.out == nil {
		return err
	}
	return s.flushIfFull()
}

// route takes ownership of a compact batch with keys.
func (s *splitSender) route(b *batch.Batch, partial bool) error {
	defer b.Release()
	s.x.samplers[s.to.stage].add(b)
	s.router.sort(b.Hashes)
	header, remote := s.encoder.prepare(s.to, b, partial)
	defer remote.Release()
	var own *batch.Batch
	s.mu.Lock()
	for i, group := range s.router.groups {
		switch rows := s.router.rowsOf(i); {
		case len(rows) == 0:
		case group == s.x.cfg.Group:
			own = s.local.scatter.Gather(b, rows)
		default:
			part := s.local.scatter.Gather(remote, rows)
			s.count(s.encoder.rows(s.block(group), header, part))
			part.Release()
		}
	}
	s.mu.Unlock()
	if own == nil {
		return nil
	}
	return s.local.route(own)
}

func (s *splitSender) block(reader uint32) *block {
	if s.blocks[reader] == nil {
		s.blocks[reader] = &block{}
	}
	return s.blocks[reader]
}

// count records bytes that have been added to a block. The caller holds the lock.
func (s *splitSender) count(bytes int64) {
	s.buffered += bytes
	s.x.unsent.Add(bytes)
	if s.in.Eager {
		s.out.noteEager()
	}
}

// takeBlocks removes the blocks. The caller holds the lock.
func (s *splitSender) takeBlocks() map[uint32]*block {
	blocks := s.blocks
	s.blocks, s.buffered = map[uint32]*block{}, 0
	return blocks
}

func (s *splitSender) flushCombiner() (err error) {
	if s.combiner == nil {
		return nil
	}
	for _, b := range s.combiner.Take() {
		if err != nil {
			b.Release()
		} else {
			err = s.route(b, true)
		}
	}
	return err
}

// offerIfFull is outbox.offer for blocks that fill an object. Otherwise it returns nil.
func (s *splitSender) offerIfFull() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.buffered < s.out.size() {
		return nil
	}
	changed := s.out.offer(s, s.blocks)
	if changed == nil {
		s.takeBlocks()
	}
	return changed
}

// flushIfFull sends the blocks as a shuffle object of their own. Like memorySender.put, it yields to the lane
// before it blocks.
func (s *splitSender) flushIfFull() error {
	for {
		changed := s.offerIfFull()
		if changed == nil {
			return nil
		}
		if s.local.Yield() {
			continue
		}
		err := s.local.Block(func() error {
			select {
			case <-changed:
				return nil
			case <-s.local.done:
				return ErrStopped
			}
		})
		if err != nil {
			return err
		}
	}
}

func (s *splitSender) Watermark(w base.Time) error {
	s.watermark = w
	return nil
}

func (s *splitSender) Barrier(n Snapshot, partial bool) error {
	if err := s.flushCombiner(); err != nil {
		return err
	}
	progress := []timers.Source{timers.At(s.watermark)}
	if s.in.Feed.Stage == 0 {
		progress = nil
		for _, source := range s.in.Feed.Sources {
			progress = append(progress, s.local.Summary(source))
		}
	}
	// The other groups come first, because the local queue may be full.
	if s.out != nil {
		s.mu.Lock()
		s.out.barrier(s, n, partial, s.takeBlocks(), progress)
		s.mu.Unlock()
	}
	return s.local.broadcast(Message{Watermark: base.NoTime, Barrier: n, Partial: partial, Progress: progress})
}

// Truncate does not wait for the lanes. Each completes the truncation before it takes another message.
func (s *splitSender) Truncate(at []byte) (more bool, err error) {
	s.mu.Lock()
	for _, group := range s.x.others(slices.Clone(s.router.groups)) {
		s.count(s.encoder.truncation(s.block(group), s.to, at))
	}
	s.mu.Unlock()
	return false, s.local.broadcast(Message{Watermark: base.NoTime, Truncate: &Truncation{at}})
}

func encodeProgress(to edge, sources []timers.Source) *pb.InputProgress {
	p := &pb.InputProgress{Stage: uint32(to.stage), Input: uint32(to.input)}
	for _, s := range sources {
		live, open, lowest, highest := s.Fields()
		p.Summaries = append(p.Summaries, &pb.TimeSummary{
			Version:   s.Version,
			Live:      live,
			Open:      open,
			LowestUs:  int64(lowest),
			HighestUs: int64(highest),
		})
	}
	return p
}

func decodeProgress(p *pb.InputProgress) (sources []timers.Source) {
	for _, s := range p.Summaries {
		sources = append(sources, timers.SourceOf(s.Version, s.Live, s.Open, base.Time(s.LowestUs), base.Time(s.HighestUs)))
	}
	return sources
}

// withoutDictionaries decodes dictionary columns, which blocks cannot store. It takes ownership of
// b.
func withoutDictionaries(b *batch.Batch, schema *arrow.Schema) (*batch.Batch, error) {
	if !slices.ContainsFunc(b.Cols, func(c arrow.Array) bool { return c.DataType().ID() == arrow.DICTIONARY }) {
		return b, nil
	}
	cols := slices.Clone(b.Cols)
	for i, c := range cols {
		var err error
		if c.DataType().ID() != arrow.DICTIONARY {
			c.Retain()
		} else if cols[i], err = batch.DecodeDictionary(c); err != nil {
			pack.Release(cols[:i])
			b.Release()
			return nil, err
		}
	}
	return batch.Derive(b, schema, cols), nil
}
