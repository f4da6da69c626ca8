package aggfunc

import (
	"encoding/binary"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/plan"
)

// arrayAgg collects values, including nulls, into a list. Each element of its accumulator is
//
//	sort keys | event time, if any | value | length of the value, 4 bytes
//
// so that a Reader can find the value without knowing the types of the sort keys.
type arrayAgg struct {
	call
	by      []sortKey
	codec   *rowstore.Codec
	values  rowkey.Column
	times   []int64
	all     operator.Selection
	element []byte // scratch
}

// sortKey encodes one column of an aggregate's ORDER BY.
type sortKey struct {
	plan.Order
	rowstore.KeyEncoder
}

func (s *sortKey) appendTo(dst []byte, row int32) []byte {
	key := s.Of(row)
	switch {
	case key == nil && s.NullsFirst:
		return append(dst, 0)
	case key == nil: // the first byte of any other key is 1, or its complement
		return append(dst, 0xff)
	case !s.Descending:
		return append(dst, key...)
	}
	for _, c := range key {
		dst = append(dst, ^c)
	}
	return dst
}

func newArrayAgg(c call) (aggregate, error) {
	if c.Distinct { // the sort key then identifies a value
		c.Timed = false
		if c.OrderBy == nil {
			c.OrderBy = []plan.Order{{Column: c.Column}}
		}
	}
	a := &arrayAgg{call: c}
	for _, o := range c.OrderBy {
		keys, err := rowstore.NewKeyEncoder(c.in, false, c.in.FieldIndices(o.Column)[0])
		if err != nil {
			return nil, err
		}
		a.by = append(a.by, sortKey{o, keys})
	}
	var err error
	a.codec, err = rowstore.NewCodec([]arrow.Field{c.in.Field(c.col)})
	return &objectAgg{f: a, timed: c.Timed, set: c.Distinct && !c.Changelog}, err
}

func (a *arrayAgg) decode(encoded string) accumulator {
	if a.InFrames && a.by == nil {
		return decodeQueue(encoded)
	}
	return decodeList(encoded, a.Distinct && !a.Changelog)
}

func (a *arrayAgg) Bind(b *batch.Batch) {
	for i := range a.by {
		a.by[i].Bind(b)
	}
	a.codec.Encode(b.Cols[a.col:a.col+1], a.all.First(b.N), &a.values)
	a.times = b.Times
}

func (a *arrayAgg) add(to accumulator, row int32, sign int64) {
	e, value := a.element[:0], a.values.At(int(row))
	for i := range a.by {
		e = a.by[i].appendTo(e, row)
	}
	if a.Timed {
		e = binary.BigEndian.AppendUint64(e, uint64(a.times[row]^math.MinInt64))
	}
	a.element = binary.BigEndian.AppendUint32(append(e, value...), uint32(len(value)))
	to.(*valueList).apply(a.element, sign)
}

func (a *arrayAgg) result(of accumulator, out *batch.Builder, col int) {
	elements, child, previous := of.(*valueList).all(), []int{out.Child(col, 0)}, ""
	if len(elements) == 0 {
		out.AppendNull(col)
		return
	}
	for _, e := range elements {
		end := len(e) - 4
		start := end - int(binary.BigEndian.Uint32([]byte(e[end:])))
		if a.Distinct && e[:start] == previous {
			continue
		}
		previous, a.element = e[:start], append(a.element[:0], e[start:end]...)
		if err := a.codec.Decode(a.element, out, child); err != nil {
			panic(err) // impossible in a segment with a valid checksum
		}
	}
	out.EndNested(col)
}

// percentile is percentile_cont or percentile_disc. It is exact, so it keeps all values.
type percentile struct {
	rowstore.KeyEncoder
	fraction               float64
	descending, continuous bool
	pair                   vector.Vector // scratch
}

func newPercentile(c call) (aggregate, error) {
	keys, err := rowstore.NewKeyEncoder(c.in, false, c.col)
	keys.Verbatim = !c.Distinct // see newCollect
	return &objectAgg{f: &percentile{
		KeyEncoder: keys,
		fraction:   c.Quantile,
		descending: len(c.OrderBy) > 0 && c.OrderBy[0].Descending,
		continuous: c.Func == plan.PercentileContAgg,
	}}, err
}

func (p *percentile) decode(encoded string) accumulator { return decodeList(encoded, false) }

func (p *percentile) add(to accumulator, row int32, sign int64) {
	to.(*valueList).apply(p.Of(row), sign)
}

func (p *percentile) result(of accumulator, out *batch.Builder, col int) {
	values := of.(*valueList).all()
	if len(values) == 0 {
		out.AppendNull(col)
		return
	}
	at := func(rank float64) string {
		if p.descending {
			return values[len(values)-1-int(rank)]
		}
		return values[int(rank)]
	}
	rank := p.fraction * float64(len(values)-1)
	if !p.continuous {
		rank = max(0, math.Ceil(p.fraction*float64(len(values)))-1)
	}
	below := math.Floor(rank)
	neighbors := p.Last([]string{at(below), at(math.Ceil(rank))})
	defer neighbors.Release()
	p.pair.Reset(neighbors)
	switch {
	case !p.continuous:
		out.Append(col, p.pair.Value(0))
	case rank == below: // interpolation would turn an infinity into NaN
		out.AppendFloat(col, p.pair.AsFloats()[0])
	default:
		v := p.pair.AsFloats()
		out.AppendFloat(col, v[0]+float64((rank-below)*(v[1]-v[0])))
	}
}
