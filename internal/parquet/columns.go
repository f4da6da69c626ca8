package parquet

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	pq "github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/parquet/columnreader"
)

// columnReader reads one column chunk. The caller releases the arrays.
type columnReader interface {
	// next returns the next n rows, or fewer at the end.
	next(n int64) (arrow.Array, error)
	// nextSelected is next, but only the selected rows need valid values.
	nextSelected(n int64, rows []int32) (arrow.Array, error)
	// skip skips the first n rows of the row group.
	skip(n int64) error
	close()
}

// column opens a column chunk with the fastest reader that supports it. If late is set, opening
// may be deferred until a row is selected.
func (g *rowGroup) column(leaf int, late bool) (columnReader, arrow.Field, error) {
	f := *g.file.reader.Manifest.ColIndexToField[leaf].Field
	file := g.file.raw
	of := file.MetaData().Schema.Column(leaf)
	flat := of.MaxRepetitionLevel() == 0 && of.MaxDefinitionLevel() <= 1
	if t := columnreader.TypeOf(of.PhysicalType(), f.Type); t != nil && flat && !g.fallback[leaf] {
		f.Type = batch.Canonical(t)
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
			return fastColumn{r}, nil
		}
		if late {
			return &lateColumn{typ: f.Type, open: open}, f, nil
		}
		c, err := open()
		return c, f, err
	}
	// The remaining readers cannot use a selection, so they are opened eagerly.
	if err := g.verify(leaf); err != nil {
		return nil, f, err
	}
	if flat && of.PhysicalType() == parquet.Types.Int96 {
		c, err := file.RowGroup(g.index).Column(leaf)
		if err != nil {
			return nil, f, err
		}
		f.Type = microseconds
		return int96Column{c.(*pq.Int96ColumnChunkReader)}, f, nil
	}
	cols, schema, err := g.file.reader.GetFieldReaders(context.Background(), []int{leaf}, []int{g.index})
	if err != nil {
		return nil, f, err
	}
	return arrowColumn{cols[0]}, schema.Field(0), nil
}

// verify checks the pages of a column against their checksums.
func (g *rowGroup) verify(leaf int) error {
	chunk, err := g.file.raw.MetaData().RowGroup(g.index).ColumnChunk(leaf)
	if err != nil {
		return err
	}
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

// arrowColumn is the fallback to arrow-go.
type arrowColumn struct{ *pqarrow.ColumnReader }

func (c arrowColumn) next(n int64) (arrow.Array, error) {
	all, err := c.NextBatch(n)
	if err != nil {
		return nil, err
	}
	defer all.Release()
	if parts := all.Chunks(); len(parts) == 1 {
		parts[0].Retain()
		return parts[0], nil
	} else if len(parts) > 1 {
		return array.Concatenate(parts, memory.DefaultAllocator)
	}
	return array.MakeArrayOfNull(memory.DefaultAllocator, all.DataType(), 0), nil
}

func (c arrowColumn) nextSelected(n int64, _ []int32) (arrow.Array, error) { return c.next(n) }

func (c arrowColumn) skip(n int64) error { return c.SeekToRow(n) }
func (c arrowColumn) close()             { c.Release() }
