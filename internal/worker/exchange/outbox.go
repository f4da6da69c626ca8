package exchange

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/timers"
)

const (
	// maxUnread is the number of credits of a stage.
	maxUnread = 5
	// maxInline is the size up to which rows travel inside their notice, without a request.
	maxInline = 64 << 10

	// An object is full at 1 MiB for each reader, within these bounds, if memory allows.
	minFull, maxFull = 16 << 20, 64 << 20
	// A barrier queues behind all unread objects. Objects therefore start small, and grow only while
	// they are consumed within targetDelay. Flink calls this buffer debloating.
	minSize, firstSize = 128 << 10, 2 << 20
	targetDelay        = 2 * time.Second
)

// outbox turns the records of a stage's senders into a sequence of shuffle objects and notices.
type outbox struct {
	x        *Exchange
	pool     *pool
	stage    uint32
	readers  []uint32
	senders  int // set before the lanes run
	hasEager chan struct{}
	sealed   *base.Queue[*shuffleObject]
	uploads  *base.Queue[*shuffleObject]

	// The pool's mutex guards the rest.
	open       openObject
	target     int64 // size of the next objects
	sequence   uint64
	unread     int
	eagerBytes int64                // sent since the last barrier
	sentAt     map[string]time.Time // of the unread objects, once they have a key

	// The barrier that some senders have passed, with their progress and their later rows.
	passed   map[*Sender]bool
	progress map[edge][]timers.Source
	behind   map[edge]bool
	partial  bool
	ahead    openObject
}

// openObject is an object that the senders of a stage fill together. The records of eager inputs are
// kept apart, so that they can leave early.
type openObject struct{ eager, other blocks }

func (o *openObject) bytes() int64 { return o.eager.bytes + o.other.bytes }

// blocks has a block for each reader. The zero value is empty.
type blocks struct {
	of    map[uint32]*block
	bytes int64
}

// shuffleObject is an object on its way to the bucket.
type shuffleObject struct {
	notice   *pb.Notice
	blocks   []blocks
	bytes    int64
	isInline bool
	stored   chan error // receives the result of the upload
}

func newOutbox(x *Exchange, stage uint32, readers []uint32) *outbox {
	return &outbox{
		x:        x,
		pool:     x.pool,
		stage:    stage,
		readers:  readers,
		hasEager: make(chan struct{}, 1),
		sealed:   base.NewQueue[*shuffleObject](),
		uploads:  base.NewQueue[*shuffleObject](),
		target:   firstSize,
		sentAt:   map[string]time.Time{},
		passed:   map[*Sender]bool{},
		progress: map[edge][]timers.Source{},
		behind:   map[edge]bool{},
	}
}

// maxSize returns the size of a full object. The pool has room to fill one while two are uploading.
func (o *outbox) maxSize() int64 {
	full := min(max(int64(len(o.readers))<<20, minFull), maxFull)
	return max(minSize, min(full, o.pool.limit/3))
}

// size returns the bytes at which the open object is sealed. The caller holds the lock.
func (o *outbox) size() int64 { return min(o.target, o.maxSize()) }

func (o *outbox) hasCredit() bool { return o.unread < maxUnread }

// write lets encode append a sender's record to the block of a reader. It does not wait for room.
func (o *outbox) write(s *Sender, reader uint32, encode func(*block) (bytes int64)) {
	o.pool.mu.Lock()
	defer o.pool.mu.Unlock()
	object, total := &o.open, &o.pool.open
	if o.passed[s] {
		object, total = &o.ahead, &o.pool.ahead
	}
	to := &object.other
	if s.in.Eager {
		to = &object.eager
		base.Signal(o.hasEager)
	}
	if to.of == nil {
		to.of = map[uint32]*block{}
	}
	if to.of[reader] == nil {
		to.of[reader] = &block{}
	}
	bytes := encode(to.of[reader])
	to.bytes += bytes
	*total += bytes
}

// admit seals the objects that are due, and returns nil if a sender may write more. Otherwise it
// returns a channel that is closed when the sender should ask again.
//
// A stage without credit stops before it fills another object. Its rows then wait in the bucket, and
// leave the pool to the stages downstream.
func (o *outbox) admit(s *Sender) <-chan struct{} {
	p := o.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if o.hasCredit() && o.open.bytes() >= o.size() {
		o.sealOpen()
	}
	p.makeRoom()
	ahead := o.ahead.bytes()
	isFarAhead := o.passed[s] && (ahead >= o.size() || (ahead >= minSize && p.ahead > p.limit/4))
	if !o.hasCredit() || isFarAhead || p.awaitsUploads() {
		return p.nextChange()
	}
	return nil
}

// barrier records that a sender has passed a barrier. When all have, it seals the open object.
func (o *outbox) barrier(s *Sender, m Message) {
	o.pool.mu.Lock()
	defer o.pool.mu.Unlock()
	o.passed[s] = true
	o.progress[s.to] = merge(o.progress[s.to], m.Progress)
	o.behind[s.to] = o.behind[s.to] || m.Behind
	o.partial = o.partial || m.Partial
	if len(o.passed) < o.senders {
		return
	}
	notice := &pb.Notice{Barrier: uint64(m.Barrier)}
	for to, sources := range o.progress {
		input := encodeProgress(to, sources)
		input.Partial, input.Behind = o.partial, o.behind[to]
		notice.Progress = append(notice.Progress, input)
	}
	o.seal(notice, maxInline, &o.open.eager, &o.open.other)

	o.open, o.ahead = o.ahead, openObject{}
	o.pool.open += o.open.bytes()
	o.pool.ahead -= o.open.bytes()
	o.eagerBytes = 0
	if o.open.eager.bytes > 0 {
		base.Signal(o.hasEager)
	}
	o.partial = false
	clear(o.passed)
	clear(o.progress)
	clear(o.behind)
	o.pool.wake()
}

func (o *outbox) sealOpen() { o.seal(&pb.Notice{}, maxInline, &o.open.eager, &o.open.other) }

// seal moves parts of the open object into a numbered object, and queues it. Up to inlineLimit bytes,
// the object travels inside its notice. The caller holds the lock.
func (o *outbox) seal(n *pb.Notice, inlineLimit int64, parts ...*blocks) {
	o.sequence++
	n.Term, n.Generation = o.x.manifest.Term, o.x.manifest.Generation
	n.Stage, n.Sender, n.Sequence = o.stage, o.x.cfg.Group, o.sequence
	object := &shuffleObject{notice: n, stored: make(chan error, 1)}
	for _, part := range parts {
		object.blocks = append(object.blocks, *part)
		object.bytes += part.bytes
		*part = blocks{}
	}
	o.pool.open -= object.bytes
	o.pool.uploading += object.bytes
	if object.isInline = object.bytes <= inlineLimit; !object.isInline {
		o.unread++
	}
	o.uploads.Put(object, nil)
	o.sealed.Put(object, nil)
}

// release returns the credit of an object, if it is one of this outbox. The caller holds the lock.
func (o *outbox) release(key string) {
	at, ok := o.sentAt[key]
	if !ok {
		return
	}
	delete(o.sentAt, key)
	if o.x.cfg.Clock.Now().Sub(at) < targetDelay {
		o.target = 2 * o.size()
	} else {
		o.target = max(minSize, o.size()*3/4)
	}
	o.unread--
	o.pool.wake()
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
		for _, part := range object.blocks {
			pieces = append(pieces, part.of[reader].pieces()...)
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
	for _, part := range object.blocks {
		for _, b := range part.of {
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
		o.pool.mu.Lock()
		if key := object.notice.Object; key != "" {
			o.sentAt[key] = o.x.cfg.Clock.Now()
		}
		o.pool.uploading -= object.bytes
		o.pool.wake()
		o.pool.mu.Unlock()
		notice := &pb.FromWorker{Message: &pb.FromWorker_Notice{Notice: object.notice}}
		if err := o.x.cfg.Transport.Send(ctx, notice); err != nil {
			return err
		}
	}
}
