package aggfunc

import (
	"encoding/binary"
	"errors"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/objstate"
)

// custom is a user-defined aggregate function.
type custom struct {
	col  int
	lane udf.AggregateLane
	null arrow.Array
}

func newCustom(c call) (aggregate, error) {
	f, ok := c.Impl.(udf.AggregateFunc)
	if !ok {
		return nil, errors.New("the custom aggregate has no implementation")
	}
	return &objectAgg{f: &custom{col: c.col, lane: f.Open()}}, nil
}

// customState is an accumulator of a user-defined function.
type customState struct {
	lane udf.AggregateLane
	acc  any
	n    int64 // number of aggregated values
	size int   // bytes at the last encoding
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

func (s *customState) merge(other accumulator) {
	switch o := other.(*customState); {
	case o.n == 0:
	case s.n == 0:
		// The user's functions may change an accumulator in place, so the two must not share it.
		s.acc, s.n = s.lane.Decode(string(s.lane.Append(nil, o.acc))), o.n
	default:
		s.acc, s.n = s.lane.Merge(s.acc, o.acc), s.n+o.n
	}
}

func (c *custom) decode(encoded string) accumulator {
	if encoded == "" {
		return &customState{lane: c.lane, acc: c.lane.New()}
	}
	n, k := binary.Varint([]byte(encoded[:min(len(encoded), binary.MaxVarintLen64)]))
	return &customState{lane: c.lane, acc: c.lane.Decode(encoded[k:]), n: n, size: len(encoded)}
}

func (c *custom) Bind(b *batch.Batch) {
	c.null = b.Cols[c.col]
	c.lane.Reset(b.Cols[c.col])
}

func (c *custom) add(to accumulator, row int32, sign int64) {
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

func (c *custom) result(of accumulator, out *batch.Builder, col int) {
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

// storedCustom is the placeholder for a user-defined function in a Reader. Without the user's code
// it cannot compute results, so it emits the accumulator itself.
type storedCustom struct{ layout types.Layout }

// newStoredCustom also returns the output column. Its type is the first word of the shape.
func newStoredCustom(spec plan.Agg) (emitter, arrow.Field, error) {
	name, _, _ := strings.Cut(spec.Shape, " ")
	t, err := types.FromArrowName(name)
	if err != nil {
		return nil, arrow.Field{}, err
	}
	if t.ID() != arrow.BINARY { // only encoded Go values need the shape for decoding
		spec.Shape = ""
	}
	return storedCustom{types.LayoutOf(t)}, operator.Shaped(spec.Name, t, spec.Shape), nil
}

func (storedCustom) accumulators() []arrow.Field { return new(objectAgg).accumulators() }

func (s storedCustom) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	value := []byte(acc[0].Strings[slot]) // see customState.Append
	n, size := binary.Varint(value)
	value = value[size:]
	switch {
	case n == 0:
		out.AppendNull(col)
	case s.layout == types.Bytes:
		out.AppendBytes(col, value)
	case s.layout == types.Bool:
		out.AppendBool(col, value[0] == 1)
	case s.layout == types.Float:
		out.AppendFloat(col, math.Float64frombits(binary.LittleEndian.Uint64(value)))
	default:
		out.AppendInt(col, int64(binary.LittleEndian.Uint64(value)))
	}
}
