package lane

import (
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
)

// scope is shared by the operators of one lane. It knows which of them is running, and on which
// rows, and collects the rows that they give up. Only the lane's goroutine uses it.
type scope struct {
	stage      int
	keyDecoder *rowkey.Decoder
	dead       *deadLetters
	dropped    int64 // processing-time timers dropped at the end of input
	now        call
	meter      *meter
}

// call is a call of an operator.
type call struct {
	name string
	op   any           // nil for a sink
	key  []arrow.Field // by which its rows are partitioned; streams that meet may name it differently
	rows *batch.Batch  // nil: none
	time *atomic.Int64 // gets the nanoseconds that the operator takes, without those behind it
}

// enter records the operator that is about to run, for its time and the message of a panic. The caller calls the
// returned function after the operator, and must not defer it: recovered must still find the
// innermost operator while the panic unwinds.
func (s *scope) enter(c call) (leave func()) {
	before := s.now
	s.now = c
	s.meter.work(c.time)
	return func() {
		s.now = before
		s.meter.work(before.time)
	}
}

// keyValues returns the columns of an encoded key by name, as dead letters and messages show them. It
// returns nil if the key cannot be decoded.
func (s *scope) keyValues(key []byte) map[string]any {
	if s.keyDecoder == nil {
		return nil
	}
	schema := arrow.NewSchema(s.now.key, nil)
	b := batch.NewBuilder(schema)
	if s.keyDecoder.AppendTo(key, b) != nil {
		return nil
	}
	cols := b.Build()
	defer func() {
		for _, c := range cols {
			c.Release()
		}
	}()
	return columnsOf(schema, cols, 0)
}
