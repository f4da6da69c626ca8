package parquet

import (
	"cmp"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/codec/parquet/assembly"
	"github.com/sabot-stream/sabot/internal/codec/parquet/columnreader"
)

// columnReader reads one column of a row group. The caller releases the arrays.
type columnReader interface {
	// next returns the next n rows, or fewer at the end.
	next(n int64) (arrow.Array, error)
	// nextSelected is next, but only the selected rows need valid values.
	nextSelected(n int64, rows []int32) (arrow.Array, error)
	// skip skips the first n rows of the row group.
	skip(n int64) error
	close()
}

// column opens scanned column i with the fastest reader that supports it. Opening may be deferred
// until a row is selected.
func (g *rowGroup) column(i int) (columnReader, arrow.Field, error) {
	node, file := g.columns[i], g.file.raw
	f, leaf := node.Field, node.Leaves()[0]
	of := file.MetaData().Schema.Column(leaf)
	t, integers := columnreader.TypeOf(of.PhysicalType(), f.Type), decimalStorage(of.PhysicalType(), f.Type)
	if (t != nil || integers != nil) && !g.fallback[i] {
		f.Type, t = batch.Canonical(cmp.Or(t, f.Type)), cmp.Or(t, integers)
		// Verification reads the pages, so it is part of the deferred work. A column without
		// selected rows is then never fetched.
		open := func() (columnReader, error) {
			if err := g.verify(leaf); err != nil {
				return nil, err
			}
			pages, err := file.RowGroup(g.index).GetColumnPageReader(leaf)
			if err != nil {
				return nil, err
			}
			r := columnreader.NewReader(pages, t, of.MaxDefinitionLevel() == 1, unclearedAllocator{g.file.mem})
			if g.opts.Dictionaries {
				r.KeepDictionaries()
			}
			if integers != nil {
				return decimalColumn{fastColumn{r}, f.Type, unclearedAllocator{g.file.mem}}, nil
			}
			return fastColumn{r}, nil
		}
		if g.isLate(i) {
			return &lateColumn{typ: f.Type, open: open}, f, nil
		}
		c, err := open()
		return c, f, err
	}
	// The general reader cannot use a selection, so it is opened eagerly.
	for _, leaf := range node.Leaves() {
		if err := g.verify(leaf); err != nil {
			return nil, f, err
		}
	}
	r, err := assembly.NewReader(file, g.index, node, g.file.mem.take)
	return assembledColumn{r}, f, err
}

// verify checks the pages of a column against their checksums. It precedes all other reads of them.
func (g *rowGroup) verify(leaf int) error {
	chunk, err := g.file.raw.MetaData().RowGroup(g.index).ColumnChunk(leaf)
	if err != nil {
		return err
	}
	g.fetcher.need(leaf)
	return g.pages.verify(chunk)
}

// fastColumn adapts package columnreader.
type fastColumn struct{ *columnreader.Reader }

func (c fastColumn) next(n int64) (arrow.Array, error) { return canonical(c.Next(int(n))) }
func (c fastColumn) nextSelected(n int64, rows []int32) (arrow.Array, error) {
	return canonical(c.Select(int(n), rows))
}

// canonical normalizes timestamps in place. All other types are already canonical.
func canonical(c arrow.Array, err error) (arrow.Array, error) {
	if times, ok := c.(*array.Timestamp); ok && err == nil {
		return batch.NormalizeTimestampsInPlace(times), nil
	}
	return c, err
}

func (c fastColumn) skip(n int64) error {
	_, err := c.Skip(int(n))
	return err
}
func (c fastColumn) close() { _ = c.Close() } // releases memory only

// decimalStorage returns the type of the integers in which a decimal column is stored, or nil.
func decimalStorage(physical parquet.Type, t arrow.DataType) arrow.DataType {
	if t.ID() != arrow.DECIMAL128 {
		return nil
	}
	return cmp.Or(columnreader.TypeOf(physical, arrow.PrimitiveTypes.Int64),
		columnreader.TypeOf(physical, arrow.PrimitiveTypes.Int32))
}

// decimalColumn widens integers to decimals.
type decimalColumn struct {
	fastColumn
	typ arrow.DataType
	mem memory.Allocator
}

func (c decimalColumn) next(n int64) (arrow.Array, error) { return c.widen(c.Next(int(n))) }
func (c decimalColumn) nextSelected(n int64, rows []int32) (arrow.Array, error) {
	return c.widen(c.Select(int(n), rows))
}

func (c decimalColumn) widen(integers arrow.Array, err error) (arrow.Array, error) {
	if err != nil {
		return nil, err
	}
	defer integers.Release()
	values := c.mem.Allocate(arrow.Decimal128SizeBytes * integers.Len())
	out := vector.FromBytes[decimal128.Num](values)
	for i, v := range vector.Of(integers).Ints {
		out[i] = decimal128.New(v>>63, uint64(v))
	}
	buffers := []*memory.Buffer{integers.Data().Buffers()[0], memory.NewBufferBytes(values)}
	data := array.NewData(c.typ, integers.Len(), buffers, nil, integers.NullN(), 0)
	defer data.Release()
	return array.MakeFromData(data), nil
}

// assembledColumn adapts package assembly.
type assembledColumn struct{ *assembly.Reader }

func (c assembledColumn) next(n int64) (arrow.Array, error)                    { return c.Next(int(n)) }
func (c assembledColumn) nextSelected(n int64, _ []int32) (arrow.Array, error) { return c.next(n) }
func (c assembledColumn) skip(n int64) error                                   { return c.Skip(int(n)) }
func (c assembledColumn) close()                                               { c.Close() }
