package lane

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/window"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// remoteShuffle keeps a lane's rows for the next stage until the snapshot that sends them through the
// bucket. Only the lane's goroutine uses it.
type remoteShuffle struct {
	stage, input int // the stage that reads the rows, and the number of its input
	keys         *keyer
	schema       *arrow.Schema // of the rows in the bucket, unless they have signs
	scatter      *batch.Scatter
	bounds       []uint64              // where the blocks begin, and where the last one ends
	blocks       [][]*batch.Batch      // by block: its rows
	sums         *window.PreAggregator // adds up rows until the snapshot; nil: it cannot
	sumBytes     int64                 // counted so far
	pending      *atomic.Int64         // shared by the remote shuffles of the group: bytes that wait for a snapshot
	held         *backlog
	bytes        int64
}

// keyer computes the keys of rows and their hashes. Only one goroutine may use it.
type keyer struct {
	encoder *rowkey.Encoder
	fields  []arrow.Field
	columns []int
	texts   rowkey.DictionaryEncoder // for a column of text that comes as a dictionary
	memory  sync.Pool                // of *keyMemory; any goroutine may release a batch
}

// keyMemory has the keys and hashes of a batch.
type keyMemory struct {
	keys   rowkey.Column
	hashes []uint64
}

// keyed returns the rows of b with their keys, and takes over the reference to b, which must be
// compact.
func (k *keyer) keyed(b *batch.Batch) *batch.Batch {
	m, ok := k.memory.Get().(*keyMemory)
	if !ok {
		m = &keyMemory{}
	}
	cols := make([]arrow.Array, len(k.columns))
	for i, c := range k.columns {
		cols[i] = b.Cols[c]
	}
	if texts, ok := onlyDictionary(cols); ok {
		m.hashes = k.texts.Encode(k.encoder, texts, &m.keys, m.hashes)
	} else {
		k.encoder.Encode(cols, b.N, &m.keys)
		m.hashes = rowkey.Hash(m.keys, m.hashes[:0])
	}
	return batch.Keyed(b, m.keys, m.hashes, func() { k.memory.Put(m) })
}

func onlyDictionary(cols []arrow.Array) (*array.Dictionary, bool) {
	if len(cols) != 1 {
		return nil, false
	}
	d, ok := cols[0].(*array.Dictionary)
	return d, ok
}

func (e *remoteShuffle) batch(b *batch.Batch) error {
	b = e.keys.keyed(batch.Compact(b))
	if e.sums != nil && e.sums.Add(b) {
		now := e.sums.Bytes()
		e.count(now - e.sumBytes)
		e.sumBytes = now
		return nil
	}
	for i, part := range e.scatter.Split(b) {
		if part == nil {
			continue
		}
		e.blocks[i] = append(e.blocks[i], part)
		e.count(int64(len(part.Keys.Bytes)) + 24*int64(part.N) + part.Bytes())
	}
	return nil
}

// count adds to the bytes that wait for a snapshot.
func (e *remoteShuffle) count(bytes int64) {
	e.bytes += bytes
	e.pending.Add(bytes)
	e.held.add(bytes)
}

func (e *remoteShuffle) advance(base.Time) error { return nil } // readers take it from the committed manifest

// take removes and returns the rows sent since the last snapshot.
func (e *remoteShuffle) take() *remoteRows {
	r := &remoteRows{shuffle: e, blocks: e.blocks, bytes: e.bytes}
	e.blocks = make([][]*batch.Batch, len(e.blocks))
	if e.sums != nil {
		r.sums = make([][]*batch.Batch, len(e.blocks))
		for _, b := range e.sums.Take() {
			for i, part := range e.scatter.Split(b) {
				if part != nil {
					r.sums[i] = append(r.sums[i], part)
				}
			}
		}
		e.sumBytes = 0
	}
	e.pending.Add(-e.bytes)
	e.bytes = 0
	return r
}

// remoteRows holds the rows of one shuffle of one lane in one snapshot.
type remoteRows struct {
	shuffle *remoteShuffle
	blocks  [][]*batch.Batch
	sums    [][]*batch.Batch // by block, too
	bytes   int64
}

// encodedExchange holds the rows that a snapshot sends to one input of a stage.
type encodedExchange struct {
	*pb.Exchange
	data    []byte
	spilled *pack.Extent // replaces data
}

// encodeExchanges combines the rows that the lanes send to other groups into one exchange for each
// input, and the sums into another.
func encodeExchanges(all []*remoteRows) ([]encodedExchange, error) {
	type to struct{ stage, input int }
	rows := map[to][]*remoteRows{}
	var order []to
	for _, r := range all {
		at := to{r.shuffle.stage, r.shuffle.input}
		if rows[at] == nil {
			order = append(order, at)
		}
		rows[at] = append(rows[at], r)
	}
	var out []encodedExchange
	for _, at := range order {
		for _, sums := range []bool{false, true} {
			x, data, err := encodeRemote(rows[at], sums)
			if err != nil {
				return nil, err
			}
			if x != nil {
				out = append(out, encodedExchange{Exchange: x, data: data})
			}
		}
	}
	return out, nil
}

// encodeRemote combines the rows, or the sums, that the lanes send to one input, block by block, and releases the
// batches. It returns the exchange and its bytes, or nil if there are none.
func encodeRemote(parts []*remoteRows, sums bool) (*pb.Exchange, []byte, error) {
	to := parts[0].shuffle
	if sums && to.sums == nil {
		return nil, nil, nil
	}
	x := &pb.Exchange{Stage: uint32(to.stage), Input: uint32(to.input), PartialAggregates: sums}
	var out []byte
	for i := range to.blocks {
		var rows []*batch.Batch
		for _, p := range parts {
			blocks := p.blocks
			if sums {
				blocks = p.sums
			}
			rows = append(rows, blocks[i]...)
			blocks[i] = nil
		}
		if len(rows) == 0 {
			continue
		}
		at := len(out)
		n := int64(0)
		for _, b := range rows {
			n += int64(b.N)
		}
		schema, signs := (*arrow.Schema)(nil), false
		if sums {
			schema = withSumColumns(rows)
		} else {
			schema, signs = withRowColumns(to.schema, rows)
		}
		x.Signs = x.Signs || signs
		var err error
		if out, err = pack.Encode(out, schema, rows); err != nil {
			return nil, nil, fmt.Errorf("encode rows for stage %d: %w", to.stage, err)
		}
		x.Blocks = append(x.Blocks, &pb.Block{
			Lo:     to.bounds[i],
			Hi:     to.bounds[i+1],
			Length: int64(len(out) - at),
			Rows:   n,
			Crc:    pack.Checksum(out[at:]),
		})
	}
	if len(x.Blocks) == 0 {
		return nil, nil, nil
	}
	return x, out, nil
}

// decodeBlock returns the batches of a block with their keys and hashes. The caller releases them.
func decodeBlock(b []byte, rows *arrow.Schema, keys *keyer) ([]*batch.Batch, error) {
	recs, err := pack.Decode(b)
	if err != nil {
		return nil, err
	}
	for _, rec := range recs {
		if err := checkRowColumns(rec.Schema(), rows); err != nil {
			for _, rec := range recs {
				rec.Release()
			}
			return nil, err
		}
	}
	var out []*batch.Batch
	for _, rec := range recs {
		n := rows.NumFields()
		cols := rec.Columns()[:n:n]
		for _, c := range cols {
			c.Retain()
		}
		x := batch.New(rows, cols, int(rec.NumRows()), rec.Release)
		x.Rows = rowsOfColumns(rec, n)
		out = append(out, keys.keyed(x))
	}
	return out, nil
}
