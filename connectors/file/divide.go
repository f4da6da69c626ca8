package file

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/uncleared"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// heldBytes is the size of the rows that wait to be divided among the files. All rows of a file that
	// are among them are encoded together, so a larger size gives larger row groups.
	heldBytes = 32 << 20
	// putsAtOnce is the number of files of an output that are written to the bucket at the same time.
	// It is higher than the number of processors, because most of the time goes into waiting.
	putsAtOnce = 32
)

// partitionColumns returns the indexes of the columns that determine the folder.
func (s Sink) partitionColumns(schema *arrow.Schema) ([]int, error) {
	var by []int
	for _, name := range s.PartitionBy {
		at := schema.FieldIndices(name)
		if len(at) == 0 {
			return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("partition by %q: the rows have no such column%s",
				name, base.DidYouMean(name, columnNames(schema))))
		}
		if slices.Contains(by, at[0]) {
			return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("partition by %q: the column is named twice", name))
		}
		by = append(by, at[0])
	}
	if len(by) > 0 && len(by) == schema.NumFields() {
		return nil, sabot.WithKind(sabot.Invalid, errors.New("partition by all columns: no column is left for the files"))
	}
	return by, nil
}

// withoutColumns returns a schema without some of its columns, and the indexes of the others.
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

// division divides the rows of one output among files, one for each partition. It holds the rows up to
// heldBytes, then encodes them, and keeps the files in memory until the output ends. The memory it needs
// thus depends on the size of the encoded output, but hardly on the number of files.
type division struct {
	format Format
	put    func(ctx context.Context, folder string, body objstore.Pieces) error

	by, rest []int
	schema   *arrow.Schema // of the files
	keys     *rowkey.Encoder
	key      rowkey.Column // of the latest batch

	known map[string]int32 // indexes in files, by key
	files []*partFile
	rows  []arrow.RecordBatch // not encoded yet
	of    []int32             // the file of each of these rows
	bytes int64
}

// partFile is the file of one partition.
type partFile struct {
	folder string
	body   uncleared.Chunks
	writer writer // nil until there are rows
}

func newDivision(f Format, schema *arrow.Schema, by []int) (*division, error) {
	d := &division{format: f, by: by, known: map[string]int32{}}
	d.schema, d.rest = withoutColumns(schema, by)
	fields := make([]arrow.Field, len(by))
	for k, c := range by {
		fields[k] = schema.Field(c)
	}
	var err error
	d.keys, err = rowkey.NewEncoder(fields)
	return d, err
}

// add adds the rows of a batch.
func (d *division) add(ctx context.Context, rows arrow.RecordBatch) error {
	columns := make([]arrow.Array, len(d.by))
	for k, c := range d.by {
		columns[k] = rows.Column(c)
	}
	d.keys.Encode(columns, int(rows.NumRows()), &d.key)
	names := newFolderNames(d.by, rows)
	var last []byte // key of the row before, since most rows are in the same folder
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
		d.of = append(d.of, file)
	}
	rows.Retain()
	d.rows = append(d.rows, rows)
	if d.bytes += batch.Bytes(rows.Columns()); d.bytes < heldBytes {
		return nil
	}
	return d.encode(ctx, false)
}

// release gives up the rows that have not been encoded.
func (d *division) release() {
	for _, r := range d.rows {
		r.Release()
	}
	clear(d.rows)
	d.rows, d.of, d.bytes = d.rows[:0], d.of[:0], 0
}

// encode adds the held rows to their files. At the end of the output, it puts all files into the bucket.
func (d *division) encode(ctx context.Context, end bool) error {
	rows := d.order()
	columns, err := d.joined()
	if err != nil {
		return err
	}
	defer func() {
		for _, c := range columns {
			c.Release()
		}
	}()

	encoders := make(chan struct{}, runtime.GOMAXPROCS(0)) // each needs memory for the pages of a file
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(putsAtOnce)
	for i, f := range d.files {
		if len(rows[i]) == 0 && !end {
			continue
		}
		all.Go(func() error {
			encoders <- struct{}{}
			err := d.write(f, columns, rows[i], end)
			<-encoders
			if err != nil {
				return sabot.WithKind(sabot.Invalid, fmt.Errorf("encode as %s: %w", d.format, err))
			}
			if !end {
				return nil
			}
			defer func() { f.body = uncleared.Chunks{} }() // lets the garbage collector free it
			return d.put(ctx, f.folder, f.body.List())
		})
	}
	return all.Wait()
}

// joined returns the columns of all held rows that are in the files, and releases the rows.
func (d *division) joined() ([]arrow.Array, error) {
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

// order returns the held rows of each file, in their order.
func (d *division) order() [][]int32 {
	counts := make([]int32, len(d.files))
	for _, f := range d.of {
		counts[f]++
	}
	all, rows := make([]int32, len(d.of)), make([][]int32, len(d.files))
	for i, n := range counts {
		rows[i], all = all[:0:n], all[n:]
	}
	for i, f := range d.of {
		rows[f] = append(rows[f], int32(i))
	}
	return rows
}

// write appends rows to a file, and completes the file at the end of the output.
func (d *division) write(f *partFile, columns []arrow.Array, rows []int32, end bool) (err error) {
	if f.writer == nil {
		if f.writer, err = newWriter(&f.body, d.format, d.schema); err != nil {
			return err
		}
	}
	if n := int64(len(rows)); n > 0 {
		own := make([]arrow.Array, len(columns))
		for k, c := range columns {
			if from := int64(rows[0]); int64(rows[n-1])-from == n-1 { // they follow one another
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
		if g, ok := f.writer.(grouper); ok {
			return g.endRowGroup() // a file that waits for more rows holds no buffers then
		}
		return nil
	}
	defer func() { f.writer = nil }()
	return f.writer.Close()
}
