package exchange

import (
	"context"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// bucketReceiver is the transport between processes. All rows pass through the bucket, including
// the rows that a group sends to itself.
type bucketReceiver struct {
	*reader
	manifests chan *pb.Manifest // holds only the latest one
}

// Recover has nothing to do, because Run reads old and new exchanges in snapshot order.
func (bucketReceiver) Recover(context.Context) error { return nil }

func (r bucketReceiver) Committed(manifest *pb.Manifest) { base.SendLatest(r.manifests, manifest) }

func (r bucketReceiver) Run(ctx context.Context) (err error) {
	var barrier Snapshot
	for manifest := r.manifest; err == nil && ctx.Err() == nil; {
		switch next, requested := r.cursor.Next(manifest), r.Requested(); {
		case requested > barrier: // even under backpressure, which only a checkpoint relieves
			barrier = requested
			err = r.sendBarrier(barrier)
		case next == nil:
			// The manifest's watermarks apply only after all of its rows. Sent earlier, they would
			// close windows whose rows are still in the bucket.
			if err := r.sendWatermarks(manifest); err != nil {
				return err
			}
			select {
			case manifest = <-r.manifests:
			case <-r.Wake:
			case <-ctx.Done():
			}
		case r.Paused():
			select {
			case <-r.Wake:
			case <-ctx.Done():
			}
		default:
			err = r.readSnapshot(ctx, manifest, next)
		}
	}
	return err
}

func (r bucketReceiver) sendBarrier(n Snapshot) error {
	r.savePositions()
	for _, in := range r.inputs {
		if err := r.broadcast(in.queue, Message{Watermark: in.watermark, Barrier: n}); err != nil {
			return err
		}
	}
	return nil
}

func (r bucketReceiver) sendWatermarks(manifest *pb.Manifest) error {
	for i, in := range r.inputs {
		if w, ok := r.Inputs[i].Feed.Watermark(manifest); ok && w > in.watermark {
			r.inputs[i].watermark = w
			if err := r.broadcast(in.queue, Message{Watermark: w}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r bucketReceiver) broadcast(queue int, m Message) error {
	for _, inbox := range r.inboxes {
		if err := inbox.Put(r.Done, queue, m); err != nil {
			return err
		}
	}
	return nil
}

// maxBlocks limits the blocks of an exchange. Up to this limit, each partition gets its own block.
const maxBlocks = 256

func (r bucketReceiver) NewSender(input int, p Producer) (Sender, error) {
	in := r.Inputs[input]
	keys, err := newKeyer(in)
	if err != nil {
		return nil, err
	}
	var starts []uint64
	partitions := checkpoint.StageOf(r.manifest, r.Stage).GetPartitions()
	for block := range slices.Chunk(partitions, (len(partitions)+maxBlocks-1)/maxBlocks) {
		starts = append(starts, block[0].Lo)
	}
	s := &bucketSender{Producer: p, keys: keys, scatter: newScatter(starts)}
	s.rows = Buffer{
		stream: stream{stage: r.Stage, input: uint32(input)},
		schema: in.Schema,
		timed:  in.Timed,
		bounds: append(starts, checkpoint.HashSpace),
	}.emptied()
	if in.Combine {
		s.combiner = in.NewCombiner()
	}
	return s, nil
}

// bucketSender buffers a lane's rows until the next snapshot or spill.
type bucketSender struct {
	Producer
	keys     *keyer
	scatter  *batch.Scatter
	rows     Buffer
	combiner Combiner // may be nil

	rowBytes, combinerBytes int64
}

// Receivers take watermarks from the manifest and inject their own barriers.
func (s *bucketSender) Watermark(base.Time) error { return nil }
func (s *bucketSender) Barrier(Snapshot) error    { return nil }

func (s *bucketSender) Truncate([]byte) (bool, error) {
	return false, errors.New("cannot send a truncation to other workers")
}

func (s *bucketSender) Buffered() int64 { return s.rowBytes + s.combinerBytes }

func (s *bucketSender) Send(b *batch.Batch) error {
	b, err := withoutDictionaries(batch.Compact(b), s.rows.schema)
	if err != nil {
		return err
	}
	b = s.keys.keyed(b)
	before := s.Buffered()
	if s.combiner != nil && s.combiner.Add(b) {
		s.combinerBytes = s.combiner.Bytes()
	} else {
		s.rowBytes += s.rows.add(s.scatter.Split(b))
	}
	s.Charge(s.Buffered() - before)
	return nil
}

func (s *bucketSender) Take() []Buffer {
	rows := s.rows
	s.rows, s.rowBytes, s.combinerBytes = rows.emptied(), 0, 0
	if s.combiner == nil {
		return []Buffer{rows}
	}
	partials := rows.emptied()
	partials.partial, partials.schema = true, s.combiner.Schema()
	for _, b := range s.combiner.Take() {
		partials.add(s.scatter.Split(b))
	}
	return []Buffer{rows, partials}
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
