package join

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// wholeFinder is a broadcast join: it loads the table once per process, and all lanes share it.
type wholeFinder struct {
	table    connectors.WholeTable
	key      []arrow.Field
	schema   *arrow.Schema // the columns in use
	external external
	zone     string // as in connectors.OpenRequest.TimeZone
	version  string // the required version; empty for any
	rows     *tableInMemory
}

func (f *wholeFinder) find(l *lookup, _ *batch.Batch, _ operator.Collector) (*foundRows, error) {
	if f.rows == nil {
		if err := f.external(f.open); err != nil {
			return nil, err
		}
	}
	f.rows.find(l)
	f.rows.retain() // the caller releases them
	return &f.rows.foundRows, nil
}

// open reads the table, or waits until another lane has read it.
func (f *wholeFinder) open(ctx context.Context, env connectors.Env, clients connectors.SharedClientFunc) error {
	t, err := clients("the whole table", func() (io.Closer, error) { return f.read(ctx, env, clients) })
	if err != nil {
		return fmt.Errorf("read the table: %w", err)
	}
	f.rows = t.(*tableInMemory)
	return nil
}

// read reads the table from its source.
func (f *wholeFinder) read(ctx context.Context, env connectors.Env, clients connectors.SharedClientFunc) (io.Closer,
	error) {
	all, splits, version, err := f.table.Splits(ctx, connectors.DescribeRequest{Env: env})
	if err != nil {
		return nil, err
	}
	if f.version != "" && version != f.version {
		return nil, base.WithKind(base.Invalid, errors.New("the table has changed since the job began, and rows that "+
			"are retracted would find other rows than before: use --resnapshot with the name of "+
			"the captured table from which the rows come, if any, or start over with --fresh"))
	}
	req := connectors.OpenRequest{Env: env, Schema: f.schema, SharedClient: clients, TimeZone: f.zone}
	for _, field := range all.Fields() {
		req.Columns = append(req.Columns, field.Name)
	}
	r := &tableReader{limit: f.table.MaxBytes, parts: make([][]arrow.Array, f.schema.NumFields())}
	defer r.release()
	for i, s := range splits {
		req.Upcoming = splits[i+1:]
		if err := r.split(ctx, f.table.Source, req, s); err != nil {
			return nil, err
		}
	}
	return r.index(f.schema, f.key)
}

// tableReader collects the rows of a table.
type tableReader struct {
	parts       [][]arrow.Array // by column
	rows        int
	size, limit int64
}

func (r *tableReader) release() {
	for _, parts := range r.parts {
		release(parts)
	}
}

// emptyWait is the time between attempts to read a split that has no rows yet.
const emptyWait = 10 * time.Millisecond

// split reads a split to its end.
func (r *tableReader) split(ctx context.Context, from connectors.Source, req connectors.OpenRequest,
	s connectors.Split) error {
	req.Split, req.Position = s, s.Start
	req.Split.Start = ""
	in, err := from.Open(ctx, req)
	if err != nil {
		return fmt.Errorf("open split %q: %w", s.ID, err)
	}
	listener, _ := in.(connectors.CommitListener)
	for err == nil {
		var c connectors.Chunk
		if c, err = in.Read(ctx); err != nil {
			break
		}
		// Unlike a stream's bad record, a missing table row would silently change many results.
		if len(c.Bad) > 0 {
			err = base.WithKind(base.Invalid, fmt.Errorf("%s: %s: correct the table, because a row that is missing "+
				"would change results", c.Bad[0].Position, c.Bad[0].Reason))
		}
		if c.Rows != nil {
			err = errors.Join(err, r.add(c.Rows))
		} else if err == nil {
			select {
			case <-ctx.Done():
				err = context.Cause(ctx)
			case <-time.After(emptyWait):
			}
		}
		if listener != nil && err == nil {
			listener.Committed(c.After) // lets the source free these rows
		}
	}
	if err == io.EOF {
		err = nil
	}
	if err = errors.Join(err, in.Close()); err != nil {
		return fmt.Errorf("read split %q: %w", s.ID, err)
	}
	return nil
}

// add takes ownership of rec.
func (r *tableReader) add(rec arrow.RecordBatch) error {
	defer rec.Release()
	rows, err := batch.Normalize(rec)
	if err != nil {
		return err
	}
	defer rows.Release()
	r.rows += int(rows.NumRows())
	if r.size += batch.Bytes(rows.Columns()); r.size > r.limit {
		return base.WithKind(base.Invalid, fmt.Errorf("the table needs more than %d MiB of memory in each process, "+
			"which is its limit: join it as a stream, without FOR SYSTEM_TIME AS OF", r.limit>>20))
	}
	for i, c := range rows.Columns() {
		c.Retain()
		r.parts[i] = append(r.parts[i], c)
	}
	return nil
}

// index concatenates the rows and builds their hash index.
func (r *tableReader) index(schema *arrow.Schema, key []arrow.Field) (*tableInMemory, error) {
	t := &tableInMemory{}
	for i, f := range schema.Fields() {
		null := batch.Nulls(f.Type, 1)
		c, err := array.Concatenate(append(slices.Clip(r.parts[i]), null), memory.DefaultAllocator)
		null.Release()
		if err != nil {
			t.release()
			return nil, fmt.Errorf("column %q of the table: %w", f.Name, err)
		}
		t.cols = append(t.cols, c)
	}
	encoder, err := rowkey.NewEncoder(key)
	if err != nil {
		t.release()
		return nil, err
	}
	cols := make([]arrow.Array, len(key))
	for i, f := range key {
		cols[i] = t.cols[schema.FieldIndices(f.Name)[0]]
	}
	encoder.Encode(cols, r.rows, &t.keys)
	t.link(cols, r.rows)
	return t, nil
}

// tableInMemory is a table with a hash index. It is immutable, so lanes read it concurrently.
type tableInMemory struct {
	foundRows
	keys  rowkey.Column
	slots []indexSlot // open addressing
	shift int         // hash >> shift is the home slot
}

// indexSlot refers to the first row of a key.
type indexSlot struct {
	tag uint32 // lower half of the hash
	row int32  // plus one; 0: the slot is free
}

// link builds the index. It iterates backward, so that each chain is in table order.
func (t *tableInMemory) link(cols []arrow.Array, n int) {
	size := bits.Len(uint(2 * n))
	t.slots, t.shift, t.next = make([]indexSlot, 1<<size), 64-size, make([]int32, n)
	hashes := rowkey.Hash(t.keys, nil)
	for i := n - 1; i >= 0; i-- {
		t.next[i] = noRow
		if slices.ContainsFunc(cols, func(c arrow.Array) bool { return c.IsNull(i) }) {
			continue // a null key matches nothing
		}
		s := t.slot(hashes[i], t.keys.At(i))
		t.next[i] = s.row - 1
		*s = indexSlot{uint32(hashes[i]), int32(i) + 1}
	}
}

// slot returns the key's slot, or the free slot where it belongs. It uses linear probing.
func (t *tableInMemory) slot(hash uint64, key []byte) *indexSlot {
	for i := hash >> t.shift; ; i = (i + 1) & uint64(len(t.slots)-1) {
		s := &t.slots[i]
		if s.row == 0 || (s.tag == uint32(hash) && string(t.keys.At(int(s.row-1))) == string(key)) {
			return s
		}
	}
}

// find probes the index with the rows in l.probes.
func (t *tableInMemory) find(l *lookup) {
	for _, i := range l.probes {
		l.heads[i] = t.slot(l.hashes[i], l.keys.At(int(i))).row - 1
	}
}

// Close implements io.Closer.
func (t *tableInMemory) Close() error {
	t.release()
	return nil
}
