package file

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// fanoutBufferBytes limits the buffered, unencoded rows. Each flush ends a row group in every
	// file, so a larger buffer yields larger row groups.
	fanoutBufferBytes = 32 << 20
	// maxConcurrentPuts exceeds the number of CPUs because uploads mostly wait.
	maxConcurrentPuts = 32
)

// partitionColumns returns the indices of the PartitionBy columns.
func (s Sink) partitionColumns(schema *arrow.Schema) ([]int, error) {
	var by []int
	for _, name := range s.PartitionBy {
		at := schema.FieldIndices(name)
		if len(at) == 0 {
			return nil, invalidf("partition by %q: the rows have no such column%s",
				name, base.DidYouMean(name, columnNames(schema)))
		}
		if slices.Contains(by, at[0]) {
			return nil, invalidf("partition by %q: the column is named twice", name)
		}
		by = append(by, at[0])
	}
	if len(by) > 0 && len(by) == schema.NumFields() {
		return nil, invalidf("partition by all columns: no column is left for the files")
	}
	return by, nil
}

// withoutColumns removes columns from a schema, and also returns the remaining indices.
func withoutColumns(schema *arrow.Schema, without []int) (*arrow.Schema, []int) {
	var fields []arrow.Field
	var rest []int
	for i, f := range schema.Fields() {
		if !slices.Contains(without, i) {
			fields, rest = append(fields, f), append(rest, i)
		}
	}
	return arrow.NewSchema(fields, nil), rest
}

// fanoutWriter writes one output as one file per partition. It buffers rows up to
// fanoutBufferBytes, encodes them, and holds the encoded files in memory until the output ends.
// Memory use is therefore proportional to the encoded size and nearly independent of the number of
// partitions.
//
// Writing several numbered files per partition whenever memory is short would need less. But every
// attempt, even by a later version, would then have to divide the rows in the same way.
type fanoutWriter struct {
	sink Sink
	put  func(ctx context.Context, folder string, body objstore.Pieces) error

	by, rest []int
	schema   *arrow.Schema // without the partition columns
	keys     *rowkey.Encoder
	key      rowkey.Column // partition keys of the current batch

	known  map[string]int32 // partition key to index in files
	files  []*partFile
	rows   []arrow.RecordBatch // not encoded yet
	fileOf []int32             // index in files for each buffered row
	bytes  int64
}

// partFile is the file of one partition.
type partFile struct {
	folder string
	body   uncleared.Chunks
	writer writer // nil until there are rows
}

func newFanoutWriter(s Sink, schema *arrow.Schema, by []int) (*fanoutWriter, error) {
	d := &fanoutWriter{sink: s, by: by, known: map[string]int32{}}
	d.schema, d.rest = withoutColumns(schema, by)
	fields := make([]arrow.Field, len(by))
	for k, c := range by {
		fields[k] = schema.Field(c)
		if types.HasSpellings(fields[k].Type) { // only the folder records the spelling, as of 1.0 and 1.00
			fields[k].Type = types.Binary
		}
	}
	var err error
	d.keys, err = rowkey.NewEncoder(fields)
	return d, err
}

// add buffers a batch, and flushes the buffer if it is full.
func (d *fanoutWriter) add(ctx context.Context, rows arrow.RecordBatch) error {
	columns := make([]arrow.Array, len(d.by))
	for k, c := range d.by {
		columns[k] = rows.Column(c)
	}
	d.keys.Encode(columns, int(rows.NumRows()), &d.key)
	names := newFolderNames(d.by, rows)
	var last []byte // consecutive rows usually share a partition, which saves the map lookup
	file := int32(0)
	for i := range int(rows.NumRows()) {
		if key := d.key.At(i); last == nil || !bytes.Equal(key, last) {
			last = key
			var ok bool
			if file, ok = d.known[string(key)]; !ok {
				folder, err := names.path(i)
				if err != nil {
					return err
				}
				file = int32(len(d.files))
				d.known[string(key)] = file
				d.files = append(d.files, &partFile{folder: folder})
			}
		}
		d.fileOf = append(d.fileOf, file)
	}
	rows.Retain()
	d.rows = append(d.rows, rows)
	if d.bytes += batch.Bytes(rows.Columns()); d.bytes < fanoutBufferBytes {
		return nil
	}
	return d.flush(ctx, false)
}

// release drops the buffered rows.
func (d *fanoutWriter) release() {
	for _, r := range d.rows {
		r.Release()
	}
	clear(d.rows)
	d.rows, d.fileOf, d.bytes = d.rows[:0], d.fileOf[:0], 0
}

// flush encodes the buffered rows. If end is set, it also finishes and uploads every file.
func (d *fanoutWriter) flush(ctx context.Context, end bool) error {
	rows := d.rowsByFile()
	columns, err := d.concat()
	if err != nil {
		return err
	}
	defer func() {
		for _, c := range columns {
			c.Release()
		}
	}()

	encoders := make(chan struct{}, runtime.GOMAXPROCS(0)) // bounds the memory for page buffers
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(maxConcurrentPuts)
	for i, f := range d.files {
		if len(rows[i]) == 0 && !end {
			continue
		}
		all.Go(func() error {
			encoders <- struct{}{}
			err := d.write(f, columns, rows[i], end)
			<-encoders
			if err != nil {
				return invalidf("encode as %s: %w", d.sink.format(), err)
			}
			if !end {
				return nil
			}
			defer func() { f.body = uncleared.Chunks{} }() // free the file once it is uploaded
			return d.put(ctx, f.folder, f.body.List())
		})
	}
	return all.Wait()
}

// concat concatenates the data columns of the buffered batches and releases the batches.
func (d *fanoutWriter) concat() ([]arrow.Array, error) {
	defer d.release()
	columns := make([]arrow.Array, len(d.rest))
	if len(d.rows) == 0 {
		return nil, nil
	}
	for k, c := range d.rest {
		if len(d.rows) == 1 {
			columns[k] = d.rows[0].Column(c)
			columns[k].Retain()
			continue
		}
		parts := make([]arrow.Array, len(d.rows))
		for i, r := range d.rows {
			parts[i] = r.Column(c)
		}
		var err error
		if columns[k], err = array.Concatenate(parts, memory.DefaultAllocator); err != nil {
			return nil, fmt.Errorf("divide column %q: %w", d.schema.Field(k).Name, err)
		}
	}
	return columns, nil
}

// rowsByFile groups the buffered row indices by file, using a stable counting sort.
func (d *fanoutWriter) rowsByFile() [][]int32 {
	counts := make([]int32, len(d.files))
	for _, f := range d.fileOf {
		counts[f]++
	}
	all, rows := make([]int32, len(d.fileOf)), make([][]int32, len(d.files))
	for i, n := range counts {
		rows[i], all = all[:0:n], all[n:]
	}
	for i, f := range d.fileOf {
		rows[f] = append(rows[f], int32(i))
	}
	return rows
}

// write appends the selected rows to a file. If end is set, it finishes the file.
func (d *fanoutWriter) write(f *partFile, columns []arrow.Array, rows []int32, end bool) (err error) {
	if f.writer == nil {
		if f.writer, err = d.sink.newWriter(&f.body, d.schema); err != nil {
			return err
		}
	}
	if n := int64(len(rows)); n > 0 {
		own := make([]arrow.Array, len(columns))
		for k, c := range columns {
			if from := int64(rows[0]); int64(rows[n-1])-from == n-1 { // contiguous rows need no copy
				own[k] = array.NewSlice(c, from, from+n)
			} else {
				own[k] = batch.Take(c, rows)
			}
			defer own[k].Release()
		}
		part := array.NewRecordBatch(d.schema, own, n)
		defer part.Release()
		if err := f.writer.Write(part); err != nil {
			return err
		}
	}
	if !end {
		if g, ok := f.writer.(rowGroupWriter); ok {
			return g.EndRowGroup() // an idle file must not hold page buffers
		}
		return nil
	}
	defer func() { f.writer = nil }()
	return f.writer.Close()
}
