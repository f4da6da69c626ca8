package parquet

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/parquet"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/parquet/assembly"
	"github.com/sabot-stream/sabot/internal/codec/parquet/columnreader"
)

// decodeBytes is the base allocation budget for one batch.
const decodeBytes = 8 * batch.MaxBytes

// maxNestedRowBytes is the budget for a single row with nested columns. A flat value is bounded by
// its page, but a few bytes of levels can describe a list with billions of elements.
const maxNestedRowBytes = 256 << 20

// rowGroup decodes one row group in batches of about batch.MaxBytes.
//
// The decoded size is not known in advance: thousands of rows may refer to one huge dictionary
// entry. Decoding therefore has an allocation budget. If a batch exceeds it, the row group is
// reopened at the same row with a smaller batch size.
type rowGroup struct {
	*Scanner
	rows      int64
	cols      []columnReader
	schema    *arrow.Schema
	at        int64   // rows read so far
	step      int64   // size of the next batch
	selection []int32 // filter result for the last batch

	limitsPages bool // a column is larger than ScanOptions.MaxPageBytes, so one of its pages may be
}

// Row groups up to unbufferedBytes are read at once. Larger groups get a buffer per column.
const (
	unbufferedBytes = 4 << 20
	minReadBytes    = 256 << 10
	maxReadBytes    = 1 << 20
)

// open positions all columns at row g.at.
func (g *rowGroup) open() error {
	compressed, largest := int64(0), int64(0)
	meta := g.file.raw.MetaData().RowGroup(g.index)
	for _, i := range g.leaves {
		c, err := meta.ColumnChunk(i)
		if err != nil {
			return err
		}
		compressed += c.TotalCompressedSize()
		largest = max(largest, c.TotalCompressedSize(), c.TotalUncompressedSize())
	}
	g.file.props.BufferedStreamEnabled = compressed > unbufferedBytes || g.at > 0
	g.file.props.BufferSize = g.bufferBytes()
	// A page may be as large as its column, since a single value may be.
	g.file.props.MaxCompressedPageSize = min(math.MaxInt32, max(parquet.DefaultMaxCompressedPageSize, largest))
	g.file.props.MaxUncompressedPageSize = min(math.MaxInt32, max(parquet.DefaultMaxUncompressedPageSize, largest))
	if limit := g.opts.MaxPageBytes; limit > 0 && limit < largest {
		g.file.props.MaxCompressedPageSize, g.file.props.MaxUncompressedPageSize = limit, limit
		g.limitsPages = true
	}
	if err := g.openColumns(); err != nil {
		return err
	}
	if g.at == 0 || g.at >= g.rows {
		return nil
	}
	for i, c := range g.cols {
		err := c.skip(g.at)
		// An unsupported encoding shows only when its page is reached. Earlier columns have
		// advanced by then, so all columns are reopened.
		if errors.Is(err, columnreader.ErrUnsupported) {
			g.fallback[i] = true
			return g.open()
		}
		if err != nil {
			return fmt.Errorf("skip to row %d: %w", g.at, err)
		}
	}
	return nil
}

// openColumns opens the columns at their first row.
func (g *rowGroup) openColumns() error {
	g.close()
	if len(g.leaves) == 0 {
		return errors.New("it has none of the columns")
	}
	fields := make([]arrow.Field, len(g.columns))
	for i := range g.columns {
		c, f, err := g.column(i)
		if err != nil {
			return err
		}
		g.cols, fields[i] = append(g.cols, c), f
	}
	g.schema = arrow.NewSchema(fields, nil)
	return nil
}

func (g *rowGroup) close() {
	for _, c := range g.cols {
		c.close()
	}
	g.cols = nil
}

// next returns the next rows, which the caller must release, or nil at the end of the row group.
func (g *rowGroup) next() (arrow.RecordBatch, error) {
	for g.at < g.rows {
		n := min(g.step, g.rows-g.at)
		if g.opts.Pace != nil {
			n = min(n, int64(g.opts.Pace()))
		}
		rec, err := g.decode(n)
		if errors.Is(err, errMemory) {
			if n == 1 {
				return nil, fmt.Errorf("row %d exceeds %d MiB when decoded: read fewer fields, or split its lists",
					g.at+1, maxNestedRowBytes>>20)
			}
			g.step = max(1, n/16)
		}
		if errors.Is(err, errMemory) || errors.Is(err, columnreader.ErrUnsupported) {
			if err := g.open(); err != nil {
				return nil, err
			}
			continue
		}
		if err != nil {
			return nil, err
		}
		g.at += n
		g.step = max(1, min(int64(g.opts.MaxRows), 8*n, n*batch.MaxBytes/max(1, batch.Bytes(rec.Columns()))))
		return rec, nil
	}
	return nil, g.ended()
}

// budget returns the allocation limit for n rows in bytes, or 0 if there is none.
func (g *rowGroup) budget(n int64) int64 {
	if n > 1 {
		return decodeBytes + 64*n*int64(len(g.cols))
	}
	if slices.ContainsFunc(g.columns, func(c *assembly.Node) bool { return !c.IsLeaf() }) {
		return maxNestedRowBytes
	}
	return 0
}

// decode reads n rows. If they exceed the memory limit, it returns errMemory, and the columns must
// be opened again.
func (g *rowGroup) decode(n int64) (rec arrow.RecordBatch, err error) {
	g.file.mem.limit(g.budget(n))
	defer func() {
		if g.file.mem.over {
			_ = recover() // the budget is enforced by a panic
			rec, err = nil, errMemory
		}
	}()
	cols := make([]arrow.Array, len(g.cols))
	defer func() {
		for _, c := range cols {
			if c != nil {
				c.Release()
			}
		}
	}()
	// Decode the filter's columns first. Its result decides which other values are needed.
	for i, c := range g.cols {
		if g.isLate(i) {
			continue
		}
		cols[i], err = c.next(n)
		if err := g.check(i, cols[i], n, err); err != nil {
			return nil, err
		}
	}
	if g.opts.Filter != nil {
		rows, err := g.filter(cols, n)
		if err != nil {
			return nil, err
		}
		g.selection = append(make([]int32, 0, len(rows)), rows...) // never nil
		for i, c := range g.cols {
			if g.isLate(i) {
				cols[i], err = c.nextSelected(n, rows)
				if err := g.check(i, cols[i], n, err); err != nil {
					return nil, err
				}
			}
		}
	}
	return array.NewRecordBatch(batch.SchemaOf(g.schema, cols), cols, n), nil
}

// filter evaluates the scan's filter on the columns that have been decoded so far.
func (g *rowGroup) filter(cols []arrow.Array, n int64) ([]int32, error) {
	var fields []arrow.Field
	var decoded []arrow.Array
	for i, c := range cols {
		if c != nil {
			fields, decoded = append(fields, g.schema.Field(i)), append(decoded, c)
		}
	}
	rec := array.NewRecordBatch(batch.SchemaOf(arrow.NewSchema(fields, nil), decoded), decoded, n)
	defer rec.Release()
	return g.opts.Filter(rec)
}

// check validates the result of reading n rows of column i, and records if it needs the fallback.
func (g *rowGroup) check(i int, rows arrow.Array, n int64, err error) error {
	if err != nil {
		if errors.Is(err, columnreader.ErrUnsupported) {
			g.fallback[i] = true
		}
		return err
	}
	if got := int64(rows.Len()); got != n {
		return base.WithKind(base.Corrupt,
			fmt.Errorf("column %q ends after %d of its %d rows", g.schema.Field(i).Name, g.at+got, g.rows))
	}
	return nil
}

// ended checks that no column has values after the last row.
func (g *rowGroup) ended() error {
	g.file.mem.limit(g.budget(1))
	for i, c := range g.cols {
		rest, err := c.next(1)
		if err != nil {
			return err
		}
		n := rest.Len()
		rest.Release()
		if n > 0 {
			return base.WithKind(base.Corrupt,
				fmt.Errorf("column %q has more than its %d rows", g.schema.Field(i).Name, g.rows))
		}
	}
	return nil
}
