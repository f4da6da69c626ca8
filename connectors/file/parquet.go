package file

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
	"github.com/sabot-stream/sabot/internal/codec/parquet/arrowcheck"
)

// parquetReader adapts a parquet.Scanner to connectors.Reader. Its position is a row count.
type parquetReader struct {
	path       string
	in         input
	scanner    *parquet.Scanner // nil after Close
	schema     *arrow.Schema
	check      typeCheck
	opts       parquet.ScanOptions
	pace       connectors.Pace
	row        int64              // the next row, counted from the beginning of the file
	first, end int64              // the rows of the split
	rec        arrow.RecordBatch  // unread rest of the current batch
	selection  []int32            // rows of rec that passed the filter; nil without a filter
	floors     parquet.TimeFloors // of the time column
}

func openParquet(
	path string, p part, in input, schema, checked *arrow.Schema, req connectors.OpenRequest, at connectors.Position,
) (*parquetReader, error) {
	row, err := rowPosition(path, at)
	if err != nil {
		return nil, err
	}
	f, err := parquet.Open(path, in)
	if err != nil {
		return nil, err
	}
	if err := checkColumns(path, schema, f.Schema()); err != nil {
		return nil, err
	}
	check, err := newTypeCheck(path, checked, schema, f.Schema())
	if err != nil {
		return nil, err
	}
	from, to := p.groups(f.NumRowGroups())
	first, end := f.RowsBefore(from), f.RowsBefore(to)
	row = max(row, first)
	o := parquet.ScanOptions{StartRow: row, MaxRows: req.MaxRows, Remote: remoteFileOf(in)}
	o.MaxPageBytes = req.RowLimit.BlockBytes(math.MaxInt32)
	o.OmitGroups = f.NumRowGroups() - to
	o.Dictionaries = req.Dictionaries && req.Predicate == nil
	var floors parquet.TimeFloors
	for _, c := range check.addTo(schema) {
		at, t, _ := conform.Find(c, f.Schema()) // The file is known to have it.
		if c.Name == req.TimeColumn && c.Type.ID() == arrow.TIMESTAMP {
			if floors, err = f.TimeFloors(at); err != nil {
				return nil, err
			}
		}
		o.Columns, o.Types = append(o.Columns, at), append(o.Types, t)
	}
	if req.Predicate != nil && check == nil { // The check needs the values of all rows.
		pushDownFilter(&o, req.Predicate, schema)
	}
	s, err := f.Scan(o)
	return &parquetReader{path: path, in: in, scanner: s, schema: schema, check: check, opts: o, pace: req.Pace,
		row: row, first: first, end: end, floors: floors}, err
}

// pushDownFilter adds the job's filter to a scan, unless it reads a column that is not stored in
// the file, such as a partition column.
func pushDownFilter(o *parquet.ScanOptions, filter *connectors.Predicate, schema *arrow.Schema) {
	var fields []arrow.Field
	for i, f := range schema.Fields() {
		if slices.Contains(filter.Columns, f.Name) {
			fields, o.FilterColumns = append(fields, f), append(o.FilterColumns, o.Columns[i])
		}
	}
	if len(fields) < len(filter.Columns) {
		return
	}
	inputs := arrow.NewSchema(fields, nil)
	o.Filter = func(rec arrow.RecordBatch) ([]int32, error) {
		rec.Retain()
		rec, err := conform.Batch(rec, inputs, false)
		if err != nil {
			return nil, err
		}
		defer rec.Release()
		return filter.Rows(rec.Columns(), int(rec.NumRows())), nil
	}
}

// rowPosition parses the position of a Parquet or Arrow file.
func rowPosition(path string, at connectors.Position) (row int64, err error) {
	if at == "" {
		return 0, nil
	}
	if _, err := fmt.Sscanf(string(at), "row %d", &row); err != nil || row < 0 {
		return 0, sabot.WithKind(sabot.Corrupt, fmt.Errorf("open %s: invalid position %q", path, at))
	}
	return row, nil
}

// Read implements connectors.Reader.
func (r *parquetReader) Read(ctx context.Context) (c connectors.Chunk, err error) {
	defer arrowcheck.Recover(r.path, &err)
	if err = ctx.Err(); err == nil && r.rec == nil {
		r.rec, r.selection, err = r.scanner.Next()
	}
	if err != nil {
		return c, err
	}
	part := takeRows(&r.rec, r.pace.Limit(r.opts.MaxRows), 2*batch.MaxBytes)
	r.row += part.NumRows()
	c.After = connectors.Position(fmt.Sprintf("row %d", r.row))
	c.Done = float64(r.row-r.first) / float64(max(1, r.end-r.first))
	c.NotBefore = r.floors.From(r.row)
	c.Selection, r.selection = batch.SplitSelection(r.selection, int(part.NumRows()))
	if c.Rows, err = r.check.convert(part, r.schema, r.opts.Dictionaries); err != nil {
		return c, fmt.Errorf("read %s: %w", r.path, err)
	}
	return c, nil
}

// takeRows splits a bounded prefix off *rec, and sets *rec to the rest or to nil.
func takeRows(rec *arrow.RecordBatch, maxRows int, maxBytes int64) arrow.RecordBatch {
	all := *rec
	defer all.Release()
	n := int64(batch.Fit(all.Columns(), min(maxRows, int(all.NumRows())), maxBytes))
	*rec = nil
	if n < all.NumRows() {
		*rec = all.NewSlice(n, all.NumRows())
	}
	return all.NewSlice(0, n)
}

// Lag implements connectors.Lagger. Only the prefetcher calls it, between reads.
func (r *parquetReader) Lag() connectors.Lag {
	return connectors.Lag{Rows: max(0, r.end-r.row), Bytes: -1, Behind: -1}
}

// Close implements connectors.Reader.
func (r *parquetReader) Close() error {
	if r.scanner == nil {
		return nil
	}
	if r.rec != nil {
		r.rec.Release()
	}
	r.scanner.Close()
	r.scanner, r.rec = nil, nil // the engine may retain a closed reader
	return r.in.Close()
}
