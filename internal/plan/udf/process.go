package udf

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ProcessFunc is a process function with its types erased, as a Job hands it to the engine.
type ProcessFunc interface {
	// Bind checks the function's types against the columns and key of its input. It runs the setup
	// once against a recording host, and returns the output columns and the declared state.
	Bind(in *arrow.Schema, key []string) (out *arrow.Schema, state []plan.StateDecl, err error)
	// Columns returns the names of the input columns that the function reads.
	Columns(in *arrow.Schema) ([]string, error)
	// Open runs the set-up for one lane.
	Open(in *arrow.Schema, key []string, h Host) (RowHandler, error)
}

// RowHandler is one lane's instance of a process function. It is used by one goroutine.
type RowHandler interface {
	Reset(columns []arrow.Array) error // sets the input of the following calls of Row and Rows
	ByKey() bool                       // reports whether to call Rows, for all rows of a key at once, instead of Row
	Row(i int) error                   // handles row i of the input
	// Rows handles the given rows of the input in their order; all belong to the current key. It
	// passes rows that cannot be decoded to unread instead.
	Rows(rows []int32, unread func(row int32, reason error)) error
	Truncate(n int)       // keeps only the first n emitted rows
	Flush() []arrow.Array // returns the emitted rows as columns of the output schema; the caller releases them
}

// Host is the engine's side of one lane's instance. State and timers are declared during set-up
// only. If storage fails during a call, the host panics and the lane recovers, so handlers need
// no error paths.
type Host interface {
	// Value declares a value and returns its ValueCell[T], where T is the canonical Go type of
	// the declared Arrow type: bool (bool), int64 (int64, timestamptz), float64 (float64),
	// string (utf8), []byte (binary).
	Value(plan.StateDecl) any
	// Map declares a map and returns its MapCell[K, V]. V is as for Value; K is int64 or string.
	Map(plan.StateDecl) any
	// Timer declares a timer. The host calls fire when a timer is due, with the timer's key as
	// the current key.
	Timer(d plan.StateDecl, fire func(at time.Time) error) TimerCell
	// Key returns field i of the current key: bool, int64 (all integers, timestamps, dates),
	// float64, string, []byte or nil.
	Key(i int) any
	KeyString(i int) string // Key for a string field, without boxing; null is empty
	KeyInt(i int) int64     // Key for a signed integer field, without boxing; null is 0
	// KeyNumber returns a small index under which the caller may cache the decoded key. Indexes are
	// reused. If same is false, the cache entry is stale and the caller must refill it.
	KeyNumber() (number uint32, same bool)
	KeyLength() int // length of the encoded key
	// Emitted must be called for each emitted row, with the total size in bytes of the string and
	// binary values emitted since the last Flush.
	Emitted(text int)
	// Now returns the event time of the current row, the latest one if there are several rows, or
	// the time for which the current timer was set.
	Now() base.Time
	// Watermark returns the current watermark.
	Watermark() base.Time
}

// ValueCell is a value of the current key.
type ValueCell[T any] interface {
	Get() (T, bool)
	Put(T) // copies the bytes of its argument
	Clear()
}

// MapCell is a map of the current key.
type MapCell[K, V any] interface {
	Get(K) (V, bool)
	Put(K, V) // copies the bytes of its arguments
	Remove(K)
	Clear() // removes both live and expired entries
	Len() int
	All(yield func(K, V) bool) // in no particular order; yield may remove the current entry
}

// TimerCell sets timers of the current key.
type TimerCell interface {
	Set(base.Time)    // no effect if already set for this time
	Cancel(base.Time) // no effect if not set for this time
}
