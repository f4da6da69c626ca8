// Package workcount counts the work of a process, for tests that cannot rely on elapsed time.
//
// The counters are global, like the runtime's allocation statistics, so that hot loops need no
// reference to their job. Outside a measurement they are only read, and cause no contention.
package workcount

import "sync/atomic"

// MergedRows counts the rows that pass through merges of sorted runs, in reads, writes and
// compactions. A row counts again each time that it is merged with another input.
var MergedRows Counter

// DecodedPlans counts the plans that are decoded from manifests.
var DecodedPlans Counter

// BoundStatements counts how often the text of a job's SQL statement is bound.
var BoundStatements Counter

// OpenedLanes counts the keyed lanes that open their operators.
var OpenedLanes Counter

// Counter is a sum that is only kept during a measurement.
type Counter struct{ sum atomic.Pointer[atomic.Int64] }

// Add adds n to the current measurement, if there is one. Any goroutine may call it.
func (c *Counter) Add(n int) {
	if sum := c.sum.Load(); sum != nil {
		sum.Add(int64(n))
	}
}

// Measure calls f, and returns the sum of all additions in that time. Calls must not overlap.
func (c *Counter) Measure(f func()) int64 {
	var sum atomic.Int64
	c.sum.Store(&sum)
	defer c.sum.Store(nil)
	f()
	return sum.Load()
}
