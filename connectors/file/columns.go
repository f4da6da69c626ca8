package file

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

// columnReader reads a column of a row group. The caller releases the arrays.
type columnReader interface {
	// next returns the next n rows, or fewer at the end.
	next(n int64) (arrow.Array, error)
	// some returns the next n rows, of which only the given ones need their values.
	some(n int64, rows []int32) (arrow.Array, error)
	// skip passes over the first n rows of the row group.
	skip(n int64) error
	close()
}

// column opens a column of the row group, and returns its name and type. If it is late, its rows may not be needed.
func (g *rowGroup) column(leaf int, late bool) (columnReader, arrow.Field, error) {
	f := *g.file.Manifest.ColIndexToField[leaf].Field
	file := g.file.ParquetReader()
	of := file.MetaData().Schema.Column(leaf)
	flat := of.MaxRepetitionLevel() == 0 && of.MaxDefinitionLevel() <= 1
	if t := columnreader.TypeOf(of.PhysicalType(), f.Type); t != nil && flat && !g.foreign[leaf] {
		f.Type = batch.Canonical(t)
		open := func() (columnReader, error) {
			if err := g.verify(leaf); err != nil {
				return nil, err
			}
			pages, err := file.RowGroup(g.index).GetColumnPageReader(leaf)
			if err != nil {
				return nil, err
			}
			r := columnreader.NewReader(pages, t, of.MaxDefinitionLevel() == 1, unclearedMemory{g.mem})
			if g.repeats {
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
	cols, schema, err := g.file.GetFieldReaders(context.Background(), []int{leaf}, []int{g.index})
	if err != nil {
		return nil, f, err
	}
	return arrowColumn{cols[0]}, schema.Field(0), nil
}

// verify checks the pages of a column against their checksums.
func (g *rowGroup) verify(leaf int) error {
	chunk, err := g.file.ParquetReader().MetaData().RowGroup(g.index).ColumnChunk(leaf)
	if err != nil {
		return err
	}
	return g.pages.verify(chunk)
}

// fastColumn is a column with the usual encodings.
type fastColumn struct{ *columnreader.Reader }

func (c fastColumn) next(n int64) (arrow.Array, error) { return canonical(c.Next(int(n))) }
func (c fastColumn) some(n int64, rows []int32) (arrow.Array, error) {
	return canonical(c.Some(int(n), rows))
}

// canonical converts new timestamps in place. All other types are canonical already.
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

// arrowColumn is any other column, which arrow-go decodes.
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

func (c arrowColumn) some(n int64, _ []int32) (arrow.Array, error) { return c.next(n) }

func (c arrowColumn) skip(n int64) error { return c.SeekToRow(n) }
func (c arrowColumn) close()             { c.Release() }
