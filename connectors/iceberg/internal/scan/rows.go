package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
	"github.com/sabot-stream/sabot/internal/codec/parquet/arrowcheck"
)

// Scanner opens the files of one version of a table. It is safe for concurrent use.
type Scanner struct {
	table   table.Metadata
	storage *lake.Storage
	mapping ice.NameMapping
	cache   *Cache
}

// New returns a scanner for the loaded version of a table. Scanners of one table may share the cache. If it is
// nil, the scanner gets its own.
func New(t *lake.Table, cache *Cache) *Scanner {
	return &Scanner{t.Metadata, t.Storage, t.NameMapping(), cmp.Or(cache, &Cache{})}
}

// Options select the columns and rows of a file.
type Options struct {
	// Fields are the columns to return. They have the IDs and current types of fields of the table, but may have
	// other names, and lack struct fields.
	Fields []ice.NestedField
	// Schema, if set, has the names of Fields, and the types to convert them to. It defaults to their ArrowType.
	Schema *arrow.Schema

	// Content, if not nil, is the result of Download.
	Content []byte

	Start int64             // the position of the first row
	Only  *roaring64.Bitmap // if set, the positions of the rows to return

	MaxRows      int             // per batch; defaults to 8192
	Pace         connectors.Pace // may lower MaxRows
	Dictionaries bool            // string columns may be dictionary-encoded
	// Predicate, if set, decides Batch.Selection.
	Predicate *connectors.Predicate
}

// Batch is some consecutive rows of a file that are not deleted.
type Batch struct {
	Rows      arrow.RecordBatch // not empty; the caller releases it
	Selection []int32           // as in connectors.Chunk
	End       int64             // the position at which to continue
}

// Rows reads one file. It is not safe for concurrent use.
type Rows struct {
	path     string
	in       *input
	scanner  *parquet.Scanner // nil if no stored column is needed
	options  Options
	bindings []*binding
	deleted  *roaring64.Bitmap
	at, end  int64 // positions
	filtered bool  // the scanner applies the predicate
}

// Open starts to read the live rows of a task. All requests use ctx, including later calls of Next.
// An error wraps objstore.ErrNotFound if a file is missing.
func (s *Scanner) Open(ctx context.Context, task Task, o Options) (*Rows, error) {
	deleted, err := s.Deleted(ctx, task)
	if err != nil {
		return nil, err
	}
	return s.open(ctx, task.File.DataFile, deleted, o)
}

// Download returns the content of a task's data file.
func (s *Scanner) Download(ctx context.Context, task Task) ([]byte, error) {
	return s.storage.Get(ctx, task.File.FilePath())
}

// Each passes all batches of a task to use, which may not keep them.
func (s *Scanner) Each(ctx context.Context, task Task, o Options, use func(arrow.RecordBatch) error) error {
	rows, err := s.Open(ctx, task, o)
	if err != nil {
		return err
	}
	defer rows.Close()
	for ctx.Err() == nil {
		b, err := rows.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		err = use(b.Rows)
		b.Rows.Release()
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// Whole returns the task that reads all rows of a file, which need not be committed.
func Whole(f ice.DataFile) Task { return Task{File: lake.File{DataFile: f}} }

func (s *Scanner) open(ctx context.Context, f ice.DataFile, deleted *roaring64.Bitmap, o Options) (_ *Rows, err error) {
	if err := CheckFormat(f); err != nil {
		return nil, err
	}
	o.MaxRows = cmp.Or(o.MaxRows, 8192)
	if o.Schema == nil {
		if o.Schema, err = SchemaOf(o.Fields); err != nil {
			return nil, err
		}
	}
	r := &Rows{path: f.FilePath(), options: o, deleted: deleted, at: o.Start}
	content := lake.InMemory(o.Content)
	if o.Content == nil {
		if content, err = s.storage.OpenForScan(ctx, r.path, f.FileSizeBytes()); err != nil {
			return nil, fmt.Errorf("read %s: %w", r.path, err)
		}
	}
	r.in = &input{ScanFile: content}
	defer func() {
		if err != nil {
			content.Close()
		}
	}()
	file, err := parquet.Open(r.path, r.in)
	if err != nil {
		return nil, r.explain(err)
	}
	if r.bindings, err = s.bind(f, file.Schema(), o.Fields); err != nil {
		return nil, fmt.Errorf("read %s: %w", r.path, err)
	}
	r.end = file.NumRows()
	if o.Only != nil && o.Only.IsEmpty() {
		r.end = 0
	} else if o.Only != nil {
		r.at, r.end = max(r.at, int64(o.Only.Minimum())), min(r.end, int64(o.Only.Maximum())+1)
	}
	if options := r.scanOptions(); options.Columns != nil {
		if r.scanner, err = file.Scan(options); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// SchemaOf returns the schema in which a scan returns fields by default.
func SchemaOf(fields []ice.NestedField) (*arrow.Schema, error) {
	columns := make([]arrow.Field, len(fields))
	for i, f := range fields {
		if columns[i] = (arrow.Field{Name: f.Name, Type: ArrowType(f.Type), Nullable: true}); columns[i].Type == nil {
			return nil, invalidf("column %q has the type %s, which jobs do not support", f.Name, f.Type)
		}
	}
	return arrow.NewSchema(columns, nil), nil
}

func (r *Rows) scanOptions() parquet.ScanOptions {
	o := parquet.ScanOptions{StartRow: r.at, MaxRows: r.options.MaxRows, Remote: r.in.Remote}
	o.Pace = r.options.Pace
	for _, b := range r.bindings {
		if b.index >= 0 {
			o.Columns, o.Types = append(o.Columns, b.index), append(o.Types, b.needed)
		}
	}
	switch {
	case r.options.Only != nil: // late materialization decodes only the wanted rows
		o.Filter = func(rows arrow.RecordBatch) ([]int32, error) { return r.within(r.options.Only, rows.NumRows()), nil }
	case r.options.Predicate != nil:
		r.pushDown(&o)
	default:
		o.Dictionaries = r.options.Dictionaries
	}
	return o
}

// pushDown makes the predicate the filter of a scan.
func (r *Rows) pushDown(o *parquet.ScanOptions) {
	var inputs []*binding
	var fields []arrow.Field
	for i, b := range r.bindings {
		if !slices.Contains(r.options.Predicate.Columns, b.field.Name) {
			continue
		}
		inputs, fields = append(inputs, b), append(fields, r.options.Schema.Field(i))
		if b.index >= 0 {
			o.FilterColumns = append(o.FilterColumns, b.index)
		}
	}
	// The filter gets all columns that are decoded early, which must be just its own. A scan also decodes JSON
	// early, and a field that the job reads under two names.
	early := 0
	for k, index := range o.Columns {
		if slices.Contains(o.FilterColumns, index) || o.Types[k].ID() == arrow.EXTENSION {
			early++
		}
	}
	if early != len(o.FilterColumns) {
		return
	}
	schema := arrow.NewSchema(fields, nil)
	r.filtered = true
	o.Filter = func(stored arrow.RecordBatch) ([]int32, error) {
		n := int(stored.NumRows())
		rows, err := convert(inputs, stored, n, schema, false)
		if err != nil {
			return nil, err
		}
		defer rows.Release()
		return r.options.Predicate.Rows(rows.Columns(), n), nil
	}
}

// within returns the positions in a bitmap that belong to the next n rows, as indices into these rows.
func (r *Rows) within(positions *roaring64.Bitmap, n int64) (indices []int32) {
	all := positions.Iterator()
	all.AdvanceIfNeeded(uint64(r.at))
	for all.HasNext() && all.PeekNext() < uint64(r.at+n) {
		indices = append(indices, int32(int64(all.Next())-r.at))
	}
	return indices
}

// kept returns the indices of the rows to return among the next n, or reports that all n are returned.
func (r *Rows) kept(n int64) (indices []int32, all bool) {
	if r.options.Only != nil {
		return slices.DeleteFunc(r.within(r.options.Only, n), func(i int32) bool {
			return r.deleted.Contains(uint64(r.at + int64(i)))
		}), false
	}
	deleted := r.within(r.deleted, n)
	if len(deleted) == 0 {
		return nil, true
	}
	indices = make([]int32, 0, int(n)-len(deleted))
	for i := range int32(n) {
		if len(deleted) > 0 && deleted[0] == i {
			deleted = deleted[1:]
		} else {
			indices = append(indices, i)
		}
	}
	return indices, false
}

// Next returns the next rows, or io.EOF. After any other error, the caller must close the Rows.
func (r *Rows) Next() (b Batch, err error) {
	defer arrowcheck.Recover(r.path, &err)
	for b.Rows == nil && err == nil {
		if r.at >= r.end {
			return b, io.EOF
		}
		b, err = r.decode()
	}
	return b, err
}

// Ended reports whether all rows have been decoded. If not, the rest may still be deleted.
func (r *Rows) Ended() bool { return r.at >= r.end }

// decode reads one batch of the file. It returns no rows if they are all deleted.
func (r *Rows) decode() (b Batch, err error) {
	var stored arrow.RecordBatch
	var selection []int32
	n := min(int64(r.options.Pace.Limit(r.options.MaxRows)), r.end-r.at)
	if r.scanner != nil {
		if stored, selection, err = r.scanner.Next(); err != nil {
			return b, r.explain(err)
		}
		defer stored.Release()
		n = stored.NumRows()
	}
	kept, all := r.kept(n)
	r.at += n
	if !all && len(kept) == 0 {
		return b, nil
	}
	b.End = r.at
	b.Rows, err = convert(r.bindings, stored, int(n), r.options.Schema, r.options.Dictionaries)
	if err != nil {
		return Batch{}, fmt.Errorf("read %s: %w", r.path, err)
	}
	if r.filtered {
		b.Selection = selection
	}
	if !all {
		b.Rows, b.Selection = take(b.Rows, kept), renumber(b.Selection, kept)
	}
	return b, nil
}

// renumber converts a selection of rows, which may be nil, to indices into the kept rows.
func renumber(selection, kept []int32) []int32 {
	out := selection[:0]
	for _, row := range selection {
		if i, found := slices.BinarySearch(kept, row); found {
			out = append(out, int32(i))
		}
	}
	return out
}

// Close releases the file and the buffers. It must be called once.
func (r *Rows) Close() {
	if r.scanner != nil {
		r.scanner.Close()
	}
	r.in.Close()
}

// explain prefers the storage's error, because package parquet blames the file for any failure.
func (r *Rows) explain(err error) error {
	failure := r.in.failure
	if r.in.Remote != nil { // the check of a large column chunk does not read through r.in
		failure = r.in.Remote.Err()
	}
	switch {
	case failure == nil:
		return err
	case errors.Is(failure, io.ErrUnexpectedEOF) && base.KindOf(failure) != base.Retry:
		return invalidf("read %s: it is shorter than the %d bytes in its manifest", r.path, r.in.Size())
	}
	return fmt.Errorf("read %s: %w", r.path, failure)
}

// input remembers the first error of the storage.
type input struct {
	lake.ScanFile
	failure error
}

// ReadAt implements io.ReaderAt.
func (in *input) ReadAt(p []byte, offset int64) (int, error) {
	n, err := in.SectionReader.ReadAt(p, offset)
	if in.failure == nil && err != io.EOF {
		in.failure = err
	}
	return n, err
}
