// Package base defines the types that every layer shares: error kinds and the engine's timestamps.
// Package sabot aliases the public types, so that the engine does not depend on the job builder.
package base

import (
	"math"
	"time"
)

// Time is a point in time in microseconds since the Unix epoch: the event time of a row, a
// watermark, or a time of the worker's clock.
type Time int64

const (
	// NoTime is the watermark before the first row. No row is late then.
	NoTime Time = math.MinInt64
	// EndOfTime is the watermark at the end of bounded input.
	EndOfTime Time = math.MaxInt64
)

// TimeOf returns t in microseconds, rounded down. Times beyond the range of Time become EndOfTime
// or NoTime.
func TimeOf(t time.Time) Time {
	const maxSec = math.MaxInt64 / 1_000_000
	switch s := t.Unix(); {
	case s >= maxSec:
		return EndOfTime
	case s <= -maxSec:
		return NoTime
	}
	return Time(t.UnixMicro())
}

// UTC returns t as a time.Time in UTC.
func (t Time) UTC() time.Time { return time.UnixMicro(int64(t)).UTC() }

// Delayed returns the watermark t, held back by d >= 0. The end of time is never held back, and a
// delay of EndOfTime holds back everything else.
func (t Time) Delayed(d Time) Time {
	switch {
	case t == EndOfTime:
		return t
	case d == EndOfTime || t < NoTime+d:
		return NoTime
	}
	return t - d
}
