package exchange

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/timers"
)

const (
	// maxUnread is the number of credits of a stage.
	maxUnread = 4
	// maxInline is the size up to which rows travel inside their notice, without a request.
	maxInline = 64 << 10

	// An object is full at 1 MiB for each reader, within these bounds, if memory allows.
	minFull, maxFull = 16 << 20, 64 << 20
	// A barrier queues behind all unread objects. Objects therefore start small, and grow only while
	// they are consumed within targetDelay. Flink calls this buffer debloating.
	minSize, firstSize = 128 << 10, 2 << 20
	targetDelay        = 2 * time.Second
)

// outbox turns the blocks of a stage's senders into a sequence of shuffle objects and notices.
type outbox struct {
	x        *Exchange
	stage    uint32
	readers  []uint32
	senders  int            // set before the lanes run
	eager    []*splitSender // those of the senders whose input is eager; likewise
	hasEager chan struct{}

	target  atomic.Int64 // size of the next objects
	sealed  *base.Queue[*shuffleObject]
	uploads *base.Queue[*shuffleObject]

	mu         sync.Mutex
	changed    chan struct{} // closed and replaced when an offer may succeed
	sequence   uint64
	unread     int
	eagerBytes int64                // sent since the last barrier
	sentAt     map[string]time.Time // of the unread objects, once they have a key

	// The barrier that some senders have passed, with their last blocks and their progress.
	passed   map[*splitSender]bool
	blocks   []map[uint32]*block
	progress map[edge][]timers.Source
	partial  bool
}

// shuffleObject is an object on its way to the bucket.
type shuffleObject struct {
	notice   *pb.Notice
	blocks   []map[uint32]*block
	bytes    int64
	isInline bool
	stored   chan error // receives the result of the upload
}

func newOutbox(x *Exchange, stage uint32, readers []uint32) *outbox {
	o := &outbox{
		x:        x,
		stage:    stage,
		readers:  readers,
		sealed:   base.NewQueue[*shuffleObject](),
		uploads:  base.NewQueue[*shuffleObject](),
		changed:  make(chan struct{}),
		hasEager: make(chan struct{}, 1),
		sentAt:   map[string]time.Time{},
		passed:   map[*splitSender]bool{},
		progress: map[edge][]timers.Source{},
	}
	o.target.Store(firstSize)
	return o
}

// maxSize returns the size of a full object. Each sender fills one, and maxUnread may be uploading.
func (o *outbox) maxSize() int64 {
	full := min(max(int64(len(o.readers))<<20, minFull), maxFull)
	stages := max(1, len(o.x.cfg.Stages)-1)
	return max(minSize, min(full, o.x.cfg.Memory/int64(stages*(o.senders+maxUnread))))
}

// size returns the bytes from which a sender must flush.
func (o *outbox) size() int64 { return min(o.target.Load(), o.maxSize()) }

// offer accepts a sender's blocks as one object. If the sender has no credit, or if the object
// would overtake its barrier, offer returns a channel that is closed when the sender should retry.
func (o *outbox) offer(s *splitSender, blocks map[uint32]*block) <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.unread >= maxUnread || o.passed[s] {
		return o.changed
	}
	o.seal(&pb.Notice{}, maxInline, blocks)
	return nil
}

// barrier takes the last blocks that a sender has before barrier n. When all senders have passed the
// barrier, their blocks form one object.
func (o *outbox) barrier(s *splitSender, n Snapshot, partial bool, blocks map[uint32]*block, progress []timers.Source) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.passed[s], o.blocks, o.progress[s.to] = true, append(o.blocks, blocks), merge(o.progress[s.to], progress)
	o.partial = o.partial || partial
	if len(o.passed) < o.senders {
		return
	}
	notice := &pb.Notice{Barrier: uint64(n)}
	for to, sources := range o.progress {
		input := encodeProgress(to, sources)
		input.Partial = o.partial
		notice.Progress = append(notice.Progress, input)
	}
	o.seal(notice, maxInline, o.blocks...)
	o.eagerBytes = 0
	o.noteEager()
	o.blocks, o.partial = nil, false
	clear(o.passed)
	clear(o.progress)
	o.wake()
}

// seal numbers an object and queues it. Up to inlineLimit bytes, it travels inside its notice. The caller
// holds the lock.
func (o *outbox) seal(n *pb.Notice, inlineLimit int64, blocks ...map[uint32]*block) {
	o.sequence++
	n.Term, n.Generation = o.x.manifest.Term, o.x.manifest.Generation
	n.Stage, n.Sender, n.Sequence = o.stage, o.x.cfg.Group, o.sequence
	object := &shuffleObject{notice: n, blocks: blocks, stored: make(chan error, 1)}
	for _, byReader := range blocks {
		for _, b := range byReader {
			object.bytes += b.size
		}
	}
	if object.isInline = object.bytes <= inlineLimit; !object.isInline {
		o.unread++
	}
	o.uploads.Put(object, nil)
	o.sealed.Put(object, nil)
}

func (o *outbox) wake() {
	close(o.changed)
	o.changed = make(chan struct{})
}

// release returns the credit of an object, if it is one of this outbox.
func (o *outbox) release(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at, ok := o.sentAt[key]
	if !ok {
		return
	}
	delete(o.sentAt, key)
	if o.x.cfg.Clock.Now().Sub(at) < targetDelay {
		o.target.Store(2 * o.size())
	} else {
		o.target.Store(max(minSize, o.size()*3/4))
	}
	o.unread--
	o.wake()
}

// upload stores the objects concurrently. Credits bound their number.
func (o *outbox) upload(ctx context.Context) error {
	var uploads sync.WaitGroup
	defer uploads.Wait()
	for {
		object, err := o.uploads.Take(ctx)
		if err != nil {
			return err
		}
		uploads.Go(func() { object.stored <- o.store(ctx, object) })
	}
}

// store lays out an object, and uploads it unless it fits into its notice.
func (o *outbox) store(ctx context.Context, object *shuffleObject) (err error) {
	var body objstore.Pieces
	n, offset := object.notice, int64(0)
	for _, reader := range o.readers {
		var pieces objstore.Pieces
		for _, byReader := range object.blocks {
			pieces = append(pieces, byReader[reader].pieces()...)
		}
		if len(pieces) == 0 {
			continue
		}
		b := &pb.ShuffleBlock{Reader: reader, Offset: offset, Length: int64(pieces.Len()), Crc: pack.Checksum(pieces...)}
		if object.isInline {
			b.Inline = slices.Concat(pieces...)
		}
		n.Blocks, body, offset = append(n.Blocks, b), append(body, pieces...), offset+b.Length
	}
	if !object.isInline {
		if n.Object, err = o.x.cfg.Transport.PutShuffle(ctx, body); err != nil {
			return fmt.Errorf("upload the rows of stage %d: %w", o.stage, err)
		}
	}
	for _, byReader := range object.blocks {
		for _, b := range byReader {
			b.recycle()
		}
	}
	object.blocks = nil
	return nil
}

// announce sends the notices in order, each after its upload.
func (o *outbox) announce(ctx context.Context) error {
	for {
		object, err := o.sealed.Take(ctx)
		if err != nil {
			return err
		}
		select {
		case err := <-object.stored:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
		if key := object.notice.Object; key != "" {
			o.mu.Lock()
			o.sentAt[key] = o.x.cfg.Clock.Now()
			o.mu.Unlock()
		}
		o.x.unsent.Add(-object.bytes)
		notice := &pb.FromWorker{Message: &pb.FromWorker_Notice{Notice: object.notice}}
		if err := o.x.cfg.Transport.Send(ctx, notice); err != nil {
			return err
		}
	}
}
