package aggfunc

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/udf"
)

// custom is a user-defined aggregate function.
type custom struct {
	col  int
	lane udf.AggregateLane
	null arrow.Array
}

// customState is an accumulator of a user-defined function.
type customState struct {
	lane udf.AggregateLane
	acc  any
	n    int64 // values in it
	size int   // when it was encoded last
}

// Append implements objstate.Object. It appends the number of values and the user's accumulator.
func (s *customState) Append(dst []byte) []byte {
	before := len(dst)
	if s.n != 0 {
		dst = s.lane.Append(binary.AppendVarint(dst, s.n), s.acc)
	}
	s.size = len(dst) - before
	return dst
}

// Size implements objstate.Object.
func (s *customState) Size() int { return 64 + s.size }

func (s *customState) Merge(other accumulator) {
	switch o := other.(*customState); {
	case o.n == 0:
	case s.n == 0:
		// The user's functions may change an accumulator in place, so the two must not share it.
		s.acc, s.n = s.lane.Decode(string(s.lane.Append(nil, o.acc))), o.n
	default:
		s.acc, s.n = s.lane.Merge(s.acc, o.acc), s.n+o.n
	}
}

func (c *custom) Decode(text string) accumulator {
	if text == "" {
		return &customState{lane: c.lane, acc: c.lane.New()}
	}
	n, k := binary.Varint([]byte(text[:min(len(text), binary.MaxVarintLen64)]))
	return &customState{lane: c.lane, acc: c.lane.Decode(text[k:]), n: n, size: len(text)}
}

func (c *custom) Bind(b *batch.Batch) {
	c.null = b.Cols[c.col]
	c.lane.Reset(b.Cols[c.col])
}

func (c *custom) Add(to accumulator, row int32, sign int64) {
	if c.null.IsNull(int(row)) {
		return
	}
	s := to.(*customState)
	if sign > 0 {
		s.acc = c.lane.Add(s.acc, int(row))
	} else {
		s.acc = c.lane.Remove(s.acc, int(row))
	}
	if s.n += sign; s.n == 0 {
		s.acc = c.lane.New()
	}
}

func (c *custom) Result(of accumulator, out *batch.Builder, col int) {
	if s := of.(*customState); s.n == 0 {
		out.AppendNull(col)
	} else {
		c.lane.AppendResult(s.acc, customResult{out, col})
	}
}

// customResult implements udf.ResultColumn.
type customResult struct {
	out *batch.Builder
	col int
}

func (r customResult) Int(v int64)     { r.out.AppendInt(r.col, v) }
func (r customResult) Float(v float64) { r.out.AppendFloat(r.col, v) }
func (r customResult) Bool(v bool)     { r.out.AppendBool(r.col, v) }
func (r customResult) Bytes(v []byte)  { r.out.AppendBytes(r.col, v) }
