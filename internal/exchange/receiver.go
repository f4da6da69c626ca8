package exchange

import (
	"context"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// NewReceiver returns the receiver of a stage that starts from manifest. The transport is fixed for
// the receiver's lifetime: the coordinator restarts all groups when it would change.
func NewReceiver(cfg Config, manifest *pb.Manifest) (Receiver, error) {
	local := checkpoint.SoleOwner(manifest, cfg.Group)
	r := &reader{
		Config:   cfg,
		manifest: manifest,
		cursor:   checkpoint.NewExchangeCursor(manifest, cfg.Stage, cfg.Group),
		scatter:  newScatter(cfg.Lanes),
	}
	producers, queues := make([]int, len(cfg.Inputs)), 0
	for i, in := range cfg.Inputs {
		d, err := newDecoder(in)
		if err != nil {
			return nil, err
		}
		r.inputs = append(r.inputs, readerInput{d, queues, base.NoTime})
		producers[i] = 1 // the reader is the only producer
		if local {
			producers[i] = in.Producers
		}
		queues += producers[i]
	}
	for range cfg.Lanes {
		r.inboxes = append(r.inboxes, NewInbox(producers, cfg.QueueDepth, cfg.QueueBytes(queues*len(cfg.Lanes))))
	}
	if local {
		return memoryReceiver{r}, nil
	}
	return bucketReceiver{r, make(chan *pb.Manifest, 1)}, nil
}

// reader delivers committed exchanges from the bucket to the inboxes. The memory transport needs it
// too, for the rows left over from a time when the job had several groups.
type reader struct {
	Config
	manifest  *pb.Manifest // from which the group started
	cursor    *checkpoint.ExchangeCursor
	positions map[uint64][]*pb.Input // cursor at the last barrier
	inputs    []readerInput
	inboxes   []*Inbox
	scatter   *batch.Scatter
}

type readerInput struct {
	decoder
	queue     int       // the input's first queue in each inbox
	watermark base.Time // sent last
}

func (r *reader) Inboxes() []*Inbox { return r.inboxes }

func (r *reader) Positions() map[uint64][]*pb.Input { return r.positions }

func (r *reader) savePositions() {
	r.positions = map[uint64][]*pb.Input{}
	for _, p := range r.cursor.Parts {
		r.positions[p.Lo] = p.Inputs()
	}
}

// readSnapshot delivers all exchanges into the stage from the snapshot that wrote first. A read
// position is a snapshot number, so no barrier may fall between them.
func (r *reader) readSnapshot(ctx context.Context, manifest *pb.Manifest, first *pb.Exchange) error {
	for _, e := range manifest.Exchanges {
		if e.Stage != first.Stage || e.Snapshot != first.Snapshot {
			continue
		}
		if err := r.readExchange(ctx, manifest.Objects[e.Object].Key, e); err != nil {
			return fmt.Errorf(
				"read rows for stage %d from group %d, snapshot %d: %w", e.Stage, e.Group, e.Snapshot, err)
		}
	}
	r.cursor.Done(first.Group, first.Snapshot)
	for _, b := range first.Blocks {
		r.Received(b.Rows)
	}
	return nil
}

// readExchange fetches the group's blocks with one range request and delivers their rows.
func (r *reader) readExchange(ctx context.Context, key string, e *pb.Exchange) error {
	if int(e.Input) >= len(r.inputs) {
		return base.WithKind(base.Corrupt, fmt.Errorf("stage %d has no input %d", e.Stage, e.Input))
	}
	from, to, off, n := r.cursor.Span(e)
	if from == to {
		return nil
	}
	body, err := r.GetRange(ctx, key, off, n)
	if err != nil {
		return err
	}
	for _, b := range e.Blocks[from:to] {
		block := body[:b.Length]
		body = body[b.Length:]
		if !r.cursor.Wants(e, b) { // another group's block between two of ours
			continue
		}
		if got := pack.Checksum(block); got != b.Crc {
			return base.WithKind(base.Corrupt, fmt.Errorf("%s: checksum %08x, want %08x", key, got, b.Crc))
		}
		deliver := func(rows *batch.Batch) error { return r.deliver(e, rows) }
		if err := r.inputs[e.Input].decode(block, e.PartialAggregates, deliver); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// deliver routes the unread rows of b to the lanes, and takes ownership of b. It must check every
// row: after a reassignment, a block can span partitions with different owners or read positions.
func (r *reader) deliver(e *pb.Exchange, b *batch.Batch) error {
	sel := make([]int32, 0, b.N)
	for i, h := range b.Hashes {
		if r.cursor.Takes(e, rowkey.Hash32(h)) {
			sel = append(sel, int32(i))
		}
	}
	if len(sel) < b.N {
		b.Sel = sel
	}
	in := &r.inputs[e.Input]
	for lane, rows := range r.scatter.Split(batch.Compact(b)) {
		if rows == nil {
			continue
		}
		if err := r.inboxes[lane].Put(r.Done, in.queue, Message{Batch: rows, Watermark: in.watermark}); err != nil {
			return err
		}
	}
	return nil
}
