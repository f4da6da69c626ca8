package lane

import "sync/atomic"

// Counter counts the rows and bytes that pass a source or sink. Any goroutine may use it.
type Counter struct{ rows, bytes atomic.Int64 }

// Add counts rows.
func (c *Counter) Add(rows, bytes int64) {
	c.rows.Add(rows)
	c.bytes.Add(bytes)
}

// Read returns the rows and bytes that have been counted.
func (c *Counter) Read() (rows, bytes int64) { return c.rows.Load(), c.bytes.Load() }
