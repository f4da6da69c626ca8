package file

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	pq "github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
	pqschema "github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
)

// recoverMalformed turns a panic of the Parquet or Arrow reader on a malformed file into an error.
func recoverMalformed(path string, err *error) {
	if v := recover(); v != nil {
		*err = sabot.WithKind(sabot.Invalid, fmt.Errorf("read %s: the file is malformed: %v", path, v))
	}
}

// unexpectedEOF replaces io.EOF by io.ErrUnexpectedEOF. A file that ends in the middle of something
// must not look like the end of the split.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: %w", err.Error(), io.ErrUnexpectedEOF)
	}
	return err
}

// parquetFile reads the footer of a Parquet file. Props determine how the rest is read.
func parquetFile(path string, in input, props *parquet.ReaderProperties) (f *pq.Reader, err error) {
	defer recoverMalformed(path, &err)
	f, err = pq.NewParquetReader(in, pq.WithReadProps(props))
	if err != nil {
		return nil, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("read %s: it is not a Parquet file, or it is truncated: %w", path, err))
	}
	return f, nil
}

func parquetSchema(ctx context.Context, path string) (schema *arrow.Schema, err error) {
	in, err := openInput(ctx, path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	f, err := parquetFile(path, in, parquet.NewReaderProperties(nil))
	if err != nil {
		return nil, err
	}
	defer recoverMalformed(path, &err)
	_, schema, err = parquetColumns(path, f, memory.DefaultAllocator)
	if err != nil {
		return nil, err
	}
	return columnsIn(schema), nil
}

// parquetColumns returns a reader of a file's columns, and their types. It may panic.
func parquetColumns(path string, f *pq.Reader, mem memory.Allocator) (r *pqarrow.FileReader, _ *arrow.Schema, err error) {
	if stored := f.MetaData().KeyValueMetadata().FindValue("ARROW:schema"); stored != nil {
		message, _ := base64.RawStdEncoding.DecodeString(strings.TrimRight(*stored, "=")) // arrow-go reports the error
		_, _, err = checkMessage(bytes.NewReader(message), 0)
	}
	if err == nil {
		r, err = pqarrow.NewFileReader(f, pqarrow.ArrowReadProperties{}, mem)
	}
	if err != nil {
		return nil, nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("read %s: %w", path, unexpectedEOF(err)))
	}
	fields := make([]arrow.Field, len(r.Manifest.Fields))
	for i, c := range r.Manifest.Fields {
		if c.IsLeaf() {
			switch f.MetaData().Schema.Column(c.ColIndex).LogicalType().(type) {
			case pqschema.JSONLogicalType, pqschema.EnumLogicalType: // arrow-go takes these for binary
				c.Field.Type = arrow.BinaryTypes.String
			}
		}
		fields[i] = *c.Field
	}
	schema := arrow.NewSchema(fields, nil)
	return r, schema, checkDecimals(path, schema)
}

// parquetReader reads a file row group by row group. A position is the number of rows before it.
type parquetReader struct {
	path    string
	file    *pq.Reader
	arrow   *pqarrow.FileReader
	props   *parquet.ReaderProperties
	pages   *pageChecker
	memory  *decodeMemory
	schema  *arrow.Schema
	leaves  []int        // column chunks of the selected columns
	foreign map[int]bool // those of them that package column cannot decode
	needed  *neededRows
	repeats bool // columns of text may be dictionaries
	maxRows int
	total   int64
	left    atomic.Int64 // rows that Read has not returned yet

	group int   // next row group to open
	row   int64 // position
	skip  int64 // rows to skip at the start of the next row group
	cur   *rowGroup
	rec   arrow.RecordBatch // rest of the last record
	rows  []int32           // the needed ones in rec; nil: all may be

	closed bool
}

func openParquet(path string, in input, schema *arrow.Schema, env connectors.Env, at connectors.Position) (*parquetReader, error) {
	row, err := rowPosition(path, at)
	if err != nil {
		return nil, err
	}
	props := parquet.NewReaderProperties(nil)
	f, err := parquetFile(path, in, props)
	if err != nil {
		return nil, err
	}
	r := &parquetReader{
		path:    path,
		file:    f,
		props:   props,
		memory:  &decodeMemory{Allocator: memoryFor(in)},
		pages:   &pageChecker{in: in, verified: map[int64]bool{}},
		foreign: map[int]bool{},
		schema:  schema,
		needed:  neededOf(env.Needed, schema),
		repeats: env.Dictionaries && env.Needed == nil,
		maxRows: env.MaxRows,
		total:   f.NumRows(),
		row:     row,
		skip:    row,
	}
	r.left.Store(max(0, r.total-row))
	if err := r.prepare(); err != nil {
		return nil, err
	}
	return r, nil
}

// rowPosition parses a position that is a number of rows.
func rowPosition(path string, at connectors.Position) (row int64, err error) {
	if at == "" {
		return 0, nil
	}
	if _, err := fmt.Sscanf(string(at), "row %d", &row); err != nil || row < 0 {
		return 0, sabot.WithKind(sabot.Corrupt, fmt.Errorf("open %s: invalid position %q", path, at))
	}
	return row, nil
}

func (r *parquetReader) prepare() (err error) {
	defer recoverMalformed(r.path, &err)
	var has *arrow.Schema
	if r.arrow, has, err = parquetColumns(r.path, r.file, r.memory); err != nil {
		return err
	}
	if err := lacking(r.path, r.schema, has); err != nil {
		return err
	}
	top := r.arrow.Manifest.Fields
	for _, f := range r.schema.Fields() {
		i := slices.IndexFunc(top, func(c pqarrow.SchemaField) bool { return c.Field.Name == f.Name })
		if i < 0 || !top[i].IsLeaf() {
			return sabot.WithKind(sabot.Invalid,
				fmt.Errorf("read %s: it has no column %q of type %s", r.path, f.Name, f.Type))
		}
		r.leaves = append(r.leaves, top[i].ColIndex)
	}
	var sum int64
	for i := range r.file.NumRowGroups() {
		sum += r.file.RowGroup(i).NumRows()
	}
	if sum != r.total {
		return sabot.WithKind(sabot.Corrupt,
			fmt.Errorf("read %s: its footer counts %d rows, but its row groups have %d", r.path, r.total, sum))
	}
	for r.group < r.file.NumRowGroups() && r.skip >= r.file.RowGroup(r.group).NumRows() {
		r.skip -= r.file.RowGroup(r.group).NumRows()
		r.group++
	}
	return nil
}

// Read implements connectors.Reader.
func (r *parquetReader) Read(ctx context.Context) (c connectors.Chunk, err error) {
	defer recoverMalformed(r.path, &err)
	if err := ctx.Err(); err != nil {
		return c, err
	}
	for r.rec == nil {
		if err := r.next(); err != nil {
			return c, err
		}
	}
	n := int64(batch.Fit(r.rec.Columns(), int(min(int64(r.maxRows), r.rec.NumRows())), 2*batch.MaxBytes))
	part := r.rec.NewSlice(0, n)
	if rest := r.rec; n == rest.NumRows() {
		r.rec = nil
		rest.Release()
	} else {
		r.rec = rest.NewSlice(n, rest.NumRows())
		rest.Release()
	}
	r.row += n
	r.left.Store(r.total - r.row)
	c = connectors.Chunk{After: connectors.Position(fmt.Sprintf("row %d", r.row)),
		Done: float64(r.row) / float64(max(1, r.total))}
	c.Needed, r.rows = batch.SplitSelection(r.rows, int(n))
	c.Rows, err = ordered(part, r.schema, r.repeats)
	return c, err
}

// Lag implements connectors.Lagger.
func (r *parquetReader) Lag() connectors.Lag {
	return connectors.Lag{Rows: r.left.Load(), Bytes: -1, Behind: -1}
}

// next sets rec to the next rows. It may return without any.
func (r *parquetReader) next() error {
	if r.cur == nil {
		if r.group >= r.file.NumRowGroups() {
			return io.EOF
		}
		cur, err := openRowGroup(r, r.group, r.skip, int64(r.maxRows))
		if err != nil {
			return r.failed(r.group, err)
		}
		r.cur, r.skip = cur, 0
		r.group++
	}
	rec, err := r.cur.next()
	if err != nil {
		return r.failed(r.group-1, err)
	}
	r.rows = r.cur.chosen
	if r.rec = rec; rec == nil {
		r.cur.close()
		r.cur = nil
	}
	return nil
}

// failed wraps the error of a row group. Its kind is Invalid, unless it is already Corrupt.
func (r *parquetReader) failed(group int, err error) error {
	err = fmt.Errorf("read %s, row group %d: %w", r.path, group, unexpectedEOF(err))
	if sabot.KindOf(err) == sabot.Corrupt {
		return err
	}
	return sabot.WithKind(sabot.Invalid, err)
}

// Close implements connectors.Reader.
func (r *parquetReader) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	if r.rec != nil {
		r.rec.Release()
		r.rec = nil
	}
	if r.cur != nil {
		r.cur.close()
		r.cur = nil
	}
	err := r.file.Close()
	r.file, r.arrow, r.pages = nil, nil, nil // free memory, since the engine may keep the reader to call Lag
	return err
}

// ordered returns the columns of the schema, with its order and types. Columns of text may stay dictionaries if repeats
// is set. It releases rec, and the caller must release the result.
func ordered(rec arrow.RecordBatch, schema *arrow.Schema, repeats bool) (arrow.RecordBatch, error) {
	defer rec.Release()
	fields, cols := make([]arrow.Field, schema.NumFields()), make([]arrow.Array, schema.NumFields())
	for i, f := range schema.Fields() {
		at := rec.Schema().FieldIndices(f.Name)
		if len(at) == 0 {
			return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("column %q is missing", f.Name))
		}
		fields[i], cols[i] = rec.Schema().Field(at[0]), rec.Column(at[0])
	}
	wanted := array.NewRecordBatch(arrow.NewSchema(fields, nil), cols, rec.NumRows())
	defer wanted.Release()
	normalize := batch.Normalize
	if repeats {
		normalize = batch.NormalizeKeepDictionaries
	}
	norm, err := normalize(wanted)
	if err != nil {
		return nil, err
	}
	defer norm.Release()
	out := make([]arrow.Array, len(cols))
	for i, f := range schema.Fields() {
		if out[i], err = conform(norm.Column(i), f); err != nil {
			return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("column %q %w", f.Name, err))
		}
		defer out[i].Release()
	}
	return array.NewRecordBatch(batch.SchemaOf(schema, out), out, norm.NumRows()), nil
}
