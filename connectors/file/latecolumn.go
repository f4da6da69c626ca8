package file

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/parquet/columnreader"
)

// lateColumn is a column that is read only if the job needs one of its rows. Otherwise its pages are not even
// fetched.
type lateColumn struct {
	columnReader // nil until the first row is needed
	typ          arrow.DataType
	open         func() (columnReader, error)
	passed       int64 // rows before the next one, until the column is open
}

// next implements columnReader. Only the check for rows behind the last one gets here.
func (c *lateColumn) next(n int64) (arrow.Array, error) {
	if c.columnReader == nil {
		return columnreader.Blank(c.typ, 0), nil
	}
	return c.columnReader.next(n)
}

func (c *lateColumn) some(n int64, rows []int32) (arrow.Array, error) {
	if c.columnReader == nil && len(rows) == 0 {
		c.passed += n
		return columnreader.Blank(c.typ, int(n)), nil
	}
	if c.columnReader == nil {
		r, err := c.open()
		if err != nil {
			return nil, err
		}
		c.columnReader = r
		if err := r.skip(c.passed); err != nil {
			return nil, err
		}
	}
	return c.columnReader.some(n, rows)
}

func (c *lateColumn) skip(n int64) error {
	c.passed += n
	return nil
}

func (c *lateColumn) close() {
	if c.columnReader != nil {
		c.columnReader.close()
	}
}
