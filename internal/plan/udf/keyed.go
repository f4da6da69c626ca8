package udf

import (
	"context"
	"iter"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

// BatchHandler runs a process function elsewhere, for many keys at once. Unlike a RowHandler, it gets the state
// with the rows, and keeps nothing. It is safe for concurrent use.
type BatchHandler interface {
	Code
	// Advance makes some of the calls that are left in a batch, and records their effects there. Each key gets
	// its rows in order. Its timer fires at the end if it is before KeyedBatch.Until, and also before a row with a
	// later time in KeyedBatch.Times. With those times, a timer that is set in the past fires at once, and its results
	// get the time of the latest row. A call that fails has no effect, except that its row or timer is gone.
	// Advance repeats the calls that ask for that, as Caller.Call does.
	Advance(context.Context, *KeyedBatch) error
}

// Entries holds the parts of the states of a KeyedBatch that are too large to accompany each row. A key is an
// index of KeyedBatch.States. Only the goroutine that calls Advance may use it. No method blocks.
type Entries interface {
	Get(key int, name string) (value string, ok bool)
	// WithPrefix iterates over the names and values of some entries, in no order. The loop may delete the current one.
	WithPrefix(key int, prefix string) iter.Seq2[string, string]
	Put(key int, name, value string)
	Delete(key int, name string)
}

// KeyedInput describes the batches of one operator. It is immutable.
type KeyedInput struct {
	Keys, Columns []arrow.Field
	Results       []arrow.Field
	TimeColumn    string        // the result that must have the time of its call; may be empty
	LocalTime     bool          // times belong to a timestamp without a zone
	TTL           time.Duration // a state is empty once it has had no call for this long; 0: never
}

// KeyedBatch has the work for some keys, and collects its effects.
type KeyedBatch struct {
	*KeyedInput
	KeyValues []vector.Vector // has a row for each of States
	Values    []vector.Vector // of Columns
	Times     []int64         // of the rows, as base.Time; nil: all have Now
	Now       base.Time
	// Until is base.NoTime if no timer fires after the rows. With base.EndOfTime, a key's timer fires only once.
	Until base.Time
	// IsRetimed is set if the rows are replayed at a later time than their own. KeyedInput.TimeColumn then gets the
	// time of the call, even if the function has yielded another time.
	IsRetimed bool

	States  []KeyState
	Entries Entries
	Done    int // the number of States that have no calls left
	// OneByOne is set by the handler, once it must find out which call is at fault.
	OneByOne bool

	Output   *vector.Builder // of Results
	Emitters []int32         // for each row of Output, the index of its key
	Emitted  []int64         // for each row of Output, the time of its call
	Failures []KeyFailure
}

// KeyState is a key's part of a KeyedBatch.
type KeyState struct {
	Rows  []int32   // that are left
	State string    // a JSON object; empty if it has no members, and the key has no Entries
	Used  base.Time // of the latest call that has succeeded; earlier batches count only with a TTL
	Timer base.Time // base.NoTime: none
}

// KeyFailure is a call that has failed.
type KeyFailure struct {
	Key    int32
	Row    int32     // -1 for a timer
	At     base.Time // of that timer
	Reason string
}

// TimeOf returns the time of a row.
func (b *KeyedBatch) TimeOf(row int32) base.Time {
	if b.Times == nil {
		return b.Now
	}
	return base.Time(b.Times[row])
}
