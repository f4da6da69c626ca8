package lane

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/exchange"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// exchangeReader passes rows that groups have sent through the bucket, this group included, to the
// keyed lanes of one stage. It reads the exchanges of a committed manifest one by one, lowest snapshot
// first, and each with one request for all partitions of the group. Once it has read everything
// that a manifest lists, the watermarks of that manifest apply. Its barriers fall between two exchanges, so
// the position of a partition is simply the last snapshot that it has read of each group.
type exchangeReader struct {
	stage        int
	inputs       []readerInput
	inboxes      []*exchange.Inbox // of the lanes
	storage      Storage
	read         *checkpoint.ExchangeCursor
	progress     *progress
	snapshots    *snapshotter
	backpressure *backpressure
	wake         chan struct{}     // signalled for a snapshot
	manifests    chan *pb.Manifest // the latest committed manifest; capacity 1
	drain        bool              // read only the rows left in the bucket; newer ones arrive in memory
	done         <-chan struct{}
}

// readerInput is one input of the stage.
type readerInput struct {
	rows     *arrow.Schema
	sums     *arrow.Schema // nil: rows are not added up
	keys     *keyer
	scatter  *batch.Scatter
	producer int
	feed     checkpoint.Feed
	sent     base.Time // watermark sent last
}

// run reads until the context ends. With drain, it ends when the lanes have taken all rows.
func (r *exchangeReader) run(ctx context.Context) error {
	var last exchange.Snapshot
	manifest := <-r.manifests
	adopted := false // whether manifest's watermarks have been passed on
	for ctx.Err() == nil {
		if c := r.snapshots.requested(); c > last && !r.drain {
			last = c
			if err := r.snapshot(c); err != nil {
				return err
			}
			continue
		}
		// Watermarks come only after all exchanges of the manifest. Passed on earlier, they would close
		// windows whose rows are still in the bucket.
		if e := r.read.Next(manifest); e != nil {
			if !r.drain && r.backpressure.exhausted() {
				select {
				case <-r.wake:
				case <-ctx.Done():
				}
				continue
			}
			if err := r.take(ctx, manifest, e); err != nil {
				return err
			}
			r.progress.read(rowsOf(e))
			continue
		}
		if r.drain {
			return r.flush()
		}
		if !adopted {
			if err := r.adopt(manifest); err != nil {
				return err
			}
			adopted = true
			continue
		}
		select {
		case manifest = <-r.manifests:
			adopted = false
		case <-r.wake:
		case <-ctx.Done():
		}
	}
	return nil
}

// take reads an exchange, and those for other inputs of the stage that belong to the same snapshot.
func (r *exchangeReader) take(ctx context.Context, manifest *pb.Manifest, first *pb.Exchange) error {
	for _, e := range manifest.Exchanges {
		if e.Stage != first.Stage || e.Snapshot != first.Snapshot {
			continue
		}
		if err := r.deliver(ctx, manifest, e); err != nil {
			return fmt.Errorf("read rows for stage %d of group %d, cut %d: %w", r.stage, e.Group, e.Snapshot, err)
		}
	}
	r.read.Done(first.Group, first.Snapshot)
	return nil
}

// deliver reads the blocks of an exchange that the group needs and sends their rows to the lanes.
func (r *exchangeReader) deliver(ctx context.Context, manifest *pb.Manifest, e *pb.Exchange) error {
	if int(e.Input) >= len(r.inputs) {
		return base.WithKind(base.Corrupt, fmt.Errorf("stage %d has no input %d", r.stage, e.Input))
	}
	from, to, off, n := r.read.Span(e)
	if from == to {
		return nil
	}
	key := manifest.Objects[e.Object].Key
	body, err := r.storage.GetRange(ctx, key, off, n)
	if err != nil {
		return err
	}
	for _, b := range e.Blocks[from:to] {
		block := body[:b.Length]
		body = body[b.Length:]
		if !r.read.Wants(e, b) {
			continue
		}
		if got := pack.Checksum(block); got != b.Crc {
			return base.WithKind(base.Corrupt, fmt.Errorf("%s: checksum %08x, want %08x", key, got, b.Crc))
		}
		batches, err := r.inputs[e.Input].decode(e, block)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		if err := r.send(e, batches); err != nil {
			return err
		}
	}
	return nil
}

// decode returns the rows or sums of a block.
func (in *readerInput) decode(e *pb.Exchange, block []byte) ([]*batch.Batch, error) {
	if e.PartialAggregates {
		return decodeSums(block, in.sums)
	}
	return decodeBlock(block, in.rows, in.keys)
}

// send sends the rows of batches to the lanes of their partitions, and takes over the references.
func (r *exchangeReader) send(e *pb.Exchange, batches []*batch.Batch) error {
	in := &r.inputs[e.Input]
	for i, b := range batches {
		for k, piece := range in.scatter.Split(r.unreadRows(e, b)) {
			if piece == nil {
				continue
			}
			m := exchange.Message{Batch: piece, Watermark: in.sent}
			if err := r.inboxes[k].Put(r.done, in.producer, m); err != nil {
				for _, rest := range batches[i+1:] {
					rest.Release()
				}
				return err
			}
		}
	}
	return nil
}

// unreadRows returns the rows of b that belong to a partition of this group which has not read them
// yet. It takes over the reference to b. Blocks may be wider than partitions, and partitions that
// came from different workers may have read different amounts.
func (r *exchangeReader) unreadRows(e *pb.Exchange, b *batch.Batch) *batch.Batch {
	sel := make([]int32, 0, b.N)
	for i, h := range b.Hashes {
		if r.read.Takes(e, rowkey.Hash32(h)) {
			sel = append(sel, int32(i))
		}
	}
	if len(sel) < b.N {
		b.Sel = sel
	}
	return batch.Compact(b)
}

// flush waits until the lanes have taken everything that the reader has sent.
func (r *exchangeReader) flush() error {
	for i := range r.inputs {
		for _, box := range r.inboxes {
			if err := box.Flush(r.done, r.inputs[i].producer); err != nil {
				return err
			}
		}
	}
	return nil
}

// adopt passes on the watermarks of a manifest whose exchanges have all been read.
func (r *exchangeReader) adopt(manifest *pb.Manifest) error {
	for i := range r.inputs {
		in := &r.inputs[i]
		w, ok := in.feed.Watermark(manifest)
		if !ok || w <= in.sent {
			continue
		}
		in.sent = w
		for _, box := range r.inboxes {
			if err := box.Put(r.done, in.producer, exchange.Message{Watermark: w}); err != nil {
				return err
			}
		}
	}
	return nil
}

// snapshot sends barrier n to the lanes and records the positions of the partitions.
func (r *exchangeReader) snapshot(n exchange.Snapshot) error {
	p := &part{reader: true, inputs: r.positions()}
	for _, in := range r.inputs {
		barrier := exchange.Message{Watermark: in.sent, Barrier: n}
		for _, box := range r.inboxes {
			if err := box.Put(r.done, in.producer, barrier); err != nil {
				return err
			}
		}
	}
	r.snapshots.add(n, p)
	return nil
}

// positions returns the positions of all partitions of the stage in this group.
func (r *exchangeReader) positions() []position {
	var out []position
	for _, p := range r.read.Parts {
		out = append(out, position{stage: r.stage, lo: p.Lo, inputs: p.Inputs()})
	}
	return out
}

// update gives the reader a newer committed manifest.
func (r *exchangeReader) update(manifest *pb.Manifest) {
	select {
	case <-r.manifests: // an older manifest that it has not taken
	default:
	}
	r.manifests <- manifest
}

// rowsOf returns the number of rows in an exchange.
func rowsOf(e *pb.Exchange) (n int64) {
	for _, b := range e.Blocks {
		n += b.Rows
	}
	return n
}
