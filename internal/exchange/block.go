package exchange

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// Buffer holds one sender's rows, or its partial aggregates, until they are encoded.
type Buffer struct {
	stream
	schema *arrow.Schema
	timed  bool
	bounds []uint64 // block i covers the hashes in [bounds[i], bounds[i+1])
	blocks [][]*batch.Batch
}

// stream identifies the buffers that are merged into one exchange.
type stream struct {
	stage, input uint32
	partial      bool
}

// emptied returns a buffer with the same layout and no rows.
func (b Buffer) emptied() Buffer {
	b.blocks = make([][]*batch.Batch, len(b.bounds)-1)
	return b
}

// add appends one batch, or nil, to each block and returns an estimate of their memory.
func (b Buffer) add(byBlock []*batch.Batch) (bytes int64) {
	const rowMetadata = 24 // hash, event time, key offset and sign
	for i, rows := range byBlock {
		if rows != nil {
			b.blocks[i] = append(b.blocks[i], rows)
			bytes += rows.Bytes() + int64(len(rows.Keys.Bytes)+rowMetadata*rows.N)
		}
	}
	return bytes
}

// metadata returns the metadata columns of a block. Partial aggregates have no key columns, so
// they carry the encoded key.
func metadata(partial, timed bool) []arrow.Field {
	switch {
	case partial:
		return []arrow.Field{pack.KeyField, pack.TimeField}
	case timed:
		return []arrow.Field{pack.HashField, pack.TimeField}
	}
	return []arrow.Field{pack.HashField}
}

// Encode merges the buffers of a group's senders and releases their batches. It calls emit with at
// most one exchange of rows and one of partial aggregates per input. The caller stores body and
// sets the exchange's group, snapshot and location.
func Encode(buffers []Buffer, emit func(e *pb.Exchange, body []byte)) error {
	var merged []Buffer
	for _, b := range buffers {
		at := slices.IndexFunc(merged, func(m Buffer) bool { return m.stream == b.stream })
		if at < 0 {
			at, merged = len(merged), append(merged, b.emptied())
		}
		for i, rows := range b.blocks {
			merged[at].blocks[i] = append(merged[at].blocks[i], rows...)
		}
		clear(b.blocks) // so that each batch can be collected as soon as it is encoded
	}
	for _, b := range merged {
		e, body, err := b.encode()
		if err != nil {
			return fmt.Errorf("encode rows for stage %d: %w", b.stage, err)
		}
		if len(e.Blocks) > 0 {
			emit(e, body)
		}
	}
	return nil
}

func (b Buffer) encode() (e *pb.Exchange, body []byte, err error) {
	e = &pb.Exchange{Stage: b.stage, Input: b.input, PartialAggregates: b.partial}
	for i, batches := range b.blocks {
		if len(batches) == 0 {
			continue
		}
		block, start := &pb.Block{Lo: b.bounds[i], Hi: b.bounds[i+1]}, len(body)
		for _, rows := range batches {
			block.Rows += int64(rows.N)
		}
		fields := metadata(b.partial, b.timed)
		if slices.ContainsFunc(batches, func(rows *batch.Batch) bool { return rows.Positions != nil }) {
			fields = append(fields, pack.PositionField)
		}
		schema, signs := pack.WithMetadata(b.schema, batches, fields...)
		if body, err = pack.Encode(body, schema, batches); err != nil {
			return nil, nil, err
		}
		block.Length, block.Crc = int64(len(body)-start), pack.Checksum(body[start:])
		e.Blocks, e.Signs = append(e.Blocks, block), e.Signs || signs
	}
	return e, body, nil
}

// decoder decodes the blocks of one input.
type decoder struct {
	rows     *arrow.Schema
	partials *arrow.Schema // nil if the input has no combiner
	timed    bool
	keys     *keyer
}

func newDecoder(in Input) (decoder, error) {
	keys, err := newKeyer(in)
	d := decoder{rows: in.Schema, partials: in.Partials, timed: in.Timed, keys: keys}
	if in.NewCombiner != nil {
		d.partials = in.NewCombiner().Schema()
	}
	return d, err
}

// decode passes each batch of a block, with keys and hashes, to emit, which takes ownership of it.
func (d decoder) decode(block []byte, partial bool, emit func(*batch.Batch) error) error {
	schema := d.rows
	if partial {
		schema = d.partials
	}
	if schema == nil {
		return base.WithKind(base.Corrupt, errors.New("found partial aggregates, but the operator cannot merge them"))
	}
	records, err := pack.Decode(block)
	if err != nil {
		return err
	}
	defer pack.Release(records)
	for _, rec := range records {
		b, err := pack.ToBatch(rec, schema, metadata(partial, d.timed)...)
		if err != nil {
			return err
		}
		if !partial {
			b = d.keys.keyed(b)
		}
		if err := emit(b); err != nil {
			return err
		}
	}
	return nil
}
