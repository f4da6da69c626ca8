package parquet

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/codec/parquet/columnreader"
)

// lateColumn opens its column chunk at the first selected row. Without one, no page is fetched.
type lateColumn struct {
	columnReader // nil until the first row is needed
	typ          arrow.DataType
	open         func() (columnReader, error)
	skipped      int64 // rows to skip when the chunk is opened
}

// next implements columnReader. It is called only to check for excess rows.
func (c *lateColumn) next(n int64) (arrow.Array, error) {
	if c.columnReader == nil {
		return columnreader.Blank(c.typ, 0), nil
	}
	return c.columnReader.next(n)
}

func (c *lateColumn) nextSelected(n int64, rows []int32) (arrow.Array, error) {
	if c.columnReader == nil && len(rows) == 0 {
		c.skipped += n
		return columnreader.Blank(c.typ, int(n)), nil
	}
	if c.columnReader == nil {
		r, err := c.open()
		if err != nil {
			return nil, err
		}
		c.columnReader = r
		if err := r.skip(c.skipped); err != nil {
			return nil, err
		}
	}
	return c.columnReader.nextSelected(n, rows)
}

func (c *lateColumn) skip(n int64) error {
	c.skipped += n
	return nil
}

func (c *lateColumn) close() {
	if c.columnReader != nil {
		c.columnReader.close()
	}
}
