package parquet

import (
	"cmp"
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	pq "github.com/apache/arrow-go/v18/parquet/file"
)

// unixJulianDay is the Julian day of 1970-01-01.
const unixJulianDay = 2_440_588

// int96Column reads the timestamps of Spark, Hive and Impala: nanoseconds of the day, and a Julian day.
// arrow-go converts them to nanoseconds since 1970, which cover only the years 1677 to 2262.
type int96Column struct{ *pq.Int96ColumnChunkReader }

var microseconds = &arrow.TimestampType{Unit: arrow.Microsecond}

func (c int96Column) next(n int64) (arrow.Array, error) {
	values, levels := make([]parquet.Int96, n), make([]int16, n)
	rows, _, err := c.ReadBatch(n, values, levels, nil)
	if err = cmp.Or(err, c.Err()); err != nil {
		return nil, err
	}
	b := array.NewTimestampBuilder(memory.DefaultAllocator, microseconds)
	defer b.Release()
	for _, level := range levels[:rows] {
		if level < c.Descriptor().MaxDefinitionLevel() {
			b.AppendNull()
			continue
		}
		nanos, day := int64(binary.LittleEndian.Uint64(values[0][:8])), int32(binary.LittleEndian.Uint32(values[0][8:]))
		b.Append(arrow.Timestamp((int64(day)-unixJulianDay)*86_400_000_000 + nanos/1000))
		values = values[1:]
	}
	return b.NewArray(), nil
}

func (c int96Column) nextSelected(n int64, _ []int32) (arrow.Array, error) { return c.next(n) }

func (c int96Column) skip(n int64) error {
	for ; n > 0; n -= defaultRows {
		rows, err := c.next(min(n, defaultRows))
		if err != nil {
			return err
		}
		rows.Release()
	}
	return nil
}

func (c int96Column) close() { _ = c.Close() } // releases memory only
