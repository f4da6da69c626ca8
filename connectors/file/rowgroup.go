package file

import (
	"errors"
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/uncleared"
	"github.com/sabot-stream/sabot/internal/parquet/columnreader"
)

// decodeBytes is the memory limit for decoding more than one row at a time. A fixed amount per
// value is added to it.
const decodeBytes = 8 * batch.MaxBytes

// rowGroup reads the selected columns of a row group in steps of about batch.MaxBytes.
//
// The size of rows is known only after they have been decoded: thousands of them may refer to a
// text of a megabyte that the file holds only once. The decoder therefore uses an allocator with a
// limit. If it exceeds the limit, the row group is opened again and read in smaller steps.
type rowGroup struct {
	file    *pqarrow.FileReader
	mem     *decodeMemory // the allocator of file
	props   *parquet.ReaderProperties
	pages   *pageChecker
	leaves  []int
	foreign map[int]bool // leaves that package column cannot decode
	needed  *neededRows  // nil: all
	repeats bool         // columns of text may be dictionaries
	chosen  []int32      // the needed ones of the last rows
	index   int
	rows    int64

	cols   []columnReader
	schema *arrow.Schema
	at     int64 // rows read so far
	step   int64 // number of rows to read next
	most   int64 // maximum number of rows per step
}

// openRowGroup returns a reader of a row group that starts at row at.
func openRowGroup(r *parquetReader, index int, at, most int64) (*rowGroup, error) {
	g := &rowGroup{
		file:    r.arrow,
		mem:     r.memory,
		props:   r.props,
		pages:   r.pages,
		leaves:  r.leaves,
		foreign: r.foreign,
		needed:  r.needed,
		repeats: r.repeats,
		index:   index,
		rows:    r.file.RowGroup(index).NumRows(),
		at:      at,
		step:    most,
		most:    most,
	}
	g.mem.limit(0)
	return g, g.open()
}

// Columns of a large row group are read through buffers, those of a small one at once.
const (
	wholeBytes = 4 << 20
	leastRead  = 256 << 10
	mostRead   = 1 << 20
)

func (g *rowGroup) open() error {
	packed, largest := int64(0), int64(0)
	meta := g.file.ParquetReader().MetaData().RowGroup(g.index)
	for _, i := range g.leaves {
		c, err := meta.ColumnChunk(i)
		if err != nil {
			return err
		}
		packed += c.TotalCompressedSize()
		largest = max(largest, c.TotalCompressedSize(), c.TotalUncompressedSize())
	}
	g.props.BufferedStreamEnabled = packed > wholeBytes || g.at > 0
	g.props.BufferSize = min(mostRead, max(leastRead, 8*mostRead/int64(max(1, len(g.leaves)))))
	// A page may be as large as its column, since a single value may be.
	g.props.MaxCompressedPageSize = min(math.MaxInt32, max(parquet.DefaultMaxCompressedPageSize, largest))
	g.props.MaxUncompressedPageSize = min(math.MaxInt32, max(parquet.DefaultMaxUncompressedPageSize, largest))
	if err := g.columns(); err != nil {
		return err
	}
	if g.at == 0 || g.at >= g.rows {
		return nil
	}
	for i, c := range g.cols {
		err := c.skip(g.at)
		if errors.Is(err, columnreader.ErrUnsupported) {
			g.foreign[g.leaves[i]] = true
			return g.open()
		}
		if err != nil {
			return g.skip()
		}
	}
	return nil
}

// columns opens the columns at their first row.
func (g *rowGroup) columns() error {
	g.close()
	if len(g.leaves) == 0 {
		return errors.New("it has none of the columns")
	}
	fields := make([]arrow.Field, len(g.leaves))
	for i, leaf := range g.leaves {
		c, f, err := g.column(leaf, g.needed.isLate(i))
		if err != nil {
			return err
		}
		g.cols, fields[i] = append(g.cols, c), f
	}
	g.schema = arrow.NewSchema(fields, nil)
	return nil
}

// skip moves to row at by decoding all rows before it. It serves columns in which arrow-go cannot
// seek, such as those of Polars, whose metadata omit where the dictionaries are.
func (g *rowGroup) skip() error {
	if err := g.columns(); err != nil {
		return err
	}
	for done := int64(0); done < g.at; {
		n := min(g.step, g.at-done)
		rec, err := g.decode(n)
		if errors.Is(err, errMemory) {
			g.step, done = max(1, n/16), 0
			if err := g.columns(); err != nil {
				return err
			}
			continue
		}
		if errors.Is(err, columnreader.ErrUnsupported) {
			return g.open()
		}
		if err != nil {
			return fmt.Errorf("skip to row %d: %w", g.at, err)
		}
		rec.Release()
		done += n
	}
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
		rec, err := g.decode(n)
		if errors.Is(err, errMemory) {
			g.step = max(1, n/16)
			if err := g.open(); err != nil {
				return nil, err
			}
			continue
		}
		if errors.Is(err, columnreader.ErrUnsupported) {
			if err := g.open(); err != nil {
				return nil, err
			}
			continue
		}
		if err != nil {
			return nil, err
		}
		g.at += n
		g.step = max(1, min(g.most, 8*n, n*batch.MaxBytes/max(1, batch.Bytes(rec.Columns()))))
		return rec, nil
	}
	return nil, g.ended()
}

// decode reads n rows. If they exceed the memory limit, it returns errMemory, and the columns must
// be opened again.
func (g *rowGroup) decode(n int64) (rec arrow.RecordBatch, err error) {
	g.mem.limit(0)
	if n > 1 {
		g.mem.limit(decodeBytes + 64*n*int64(len(g.cols)))
	}
	defer func() {
		if g.mem.over {
			_ = recover() // arrow-go may not have turned the panic into an error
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
	for i, c := range g.cols {
		if g.needed.isLate(i) {
			continue
		}
		cols[i], err = c.next(n)
		if err := g.check(i, cols[i], n, err); err != nil {
			return nil, err
		}
	}
	if g.needed != nil {
		rows, err := g.needed.among(g.schema, cols, n)
		if err != nil {
			return nil, err
		}
		g.chosen = append(make([]int32, 0, len(rows)), rows...) // never nil
		for i, c := range g.cols {
			if g.needed.isLate(i) {
				cols[i], err = c.some(n, rows)
				if err := g.check(i, cols[i], n, err); err != nil {
					return nil, err
				}
			}
		}
	}
	return array.NewRecordBatch(batch.SchemaOf(g.schema, cols), cols, n), nil
}

// check returns an error if a column did not return its next n rows.
func (g *rowGroup) check(i int, rows arrow.Array, n int64, err error) error {
	if err != nil {
		if errors.Is(err, columnreader.ErrUnsupported) {
			g.foreign[g.leaves[i]] = true
		}
		return err
	}
	if got := int64(rows.Len()); got != n {
		return sabot.WithKind(sabot.Corrupt,
			fmt.Errorf("column %q ends after %d of its %d rows", g.schema.Field(i).Name, g.at+got, g.rows))
	}
	return nil
}

// ended checks that no column has values after the last row.
func (g *rowGroup) ended() error {
	g.mem.limit(0)
	for i, c := range g.cols {
		rest, err := c.next(1)
		if err != nil {
			return err
		}
		n := rest.Len()
		rest.Release()
		if n > 0 {
			return sabot.WithKind(sabot.Corrupt,
				fmt.Errorf("column %q has more than its %d rows", g.schema.Field(i).Name, g.rows))
		}
	}
	return nil
}

// errMemory is the panic of an allocator that has reached its limit.
var errMemory = errors.New("the rows take too much memory to be decoded at once")

// decodeMemory is an allocator with a limit for each step. It is not safe for concurrent use.
type decodeMemory struct {
	memory.Allocator
	bounded bool
	left    int64
	over    bool // the limit was exceeded
}

// limit starts a step with a limit in bytes; 0: no limit.
func (m *decodeMemory) limit(bytes int64) { m.bounded, m.left, m.over = bytes > 0, bytes, false }

func (m *decodeMemory) take(n int) {
	if m.left -= int64(n); m.bounded && m.left < 0 {
		m.over = true
		panic(errMemory)
	}
}

func (m *decodeMemory) Allocate(n int) []byte {
	m.take(n)
	return m.Allocator.Allocate(n)
}

// unclearedMemory has the limit of a decodeMemory, for arrays that are filled completely.
type unclearedMemory struct{ *decodeMemory }

func (m unclearedMemory) Allocate(n int) []byte {
	m.take(n)
	return uncleared.Make(n)
}

func (m *decodeMemory) Reallocate(n int, b []byte) []byte {
	m.take(n - len(b))
	return m.Allocator.Reallocate(n, b)
}
