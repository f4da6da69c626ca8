package aggfunc

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// valueList is the encoded values of some rows: of all for collect, and of different ones for aggregates
// with distinct in windows. Its first values are sorted. Others are added behind them, and sorted in
// when the list is read.
type valueList struct {
	distinct bool
	values   []string
	sorted   int
	size     int
	seen     map[string]struct{} // of a distinct list
}

func (l *valueList) Add(v string) {
	if l.distinct {
		if _, ok := l.seen[v]; ok {
			return
		}
		if l.seen == nil {
			l.seen = map[string]struct{}{}
		}
		l.seen[v] = struct{}{}
	}
	l.values = append(l.values, v)
	l.size += len(v)
}

// remove removes one copy of a value.
func (l *valueList) remove(v string) {
	if i, ok := slices.BinarySearch(l.all(), v); ok {
		l.values = slices.Delete(l.values, i, i+1)
		l.sorted--
		l.size -= len(v)
	}
}

// all returns the values in order.
func (l *valueList) all() []string {
	if l.sorted < len(l.values) {
		slices.Sort(l.values)
		l.sorted = len(l.values)
	}
	return l.values
}

// Append implements objstate.Object. It appends the length and the bytes of each value.
func (l *valueList) Append(dst []byte) []byte {
	for _, v := range l.all() {
		dst = append(binary.AppendUvarint(dst, uint64(len(v))), v...)
	}
	return dst
}

// Size implements objstate.Object.
func (l *valueList) Size() int {
	each := 16
	if l.distinct {
		each = 48
	}
	return l.size + each*len(l.values)
}

func (l *valueList) Merge(other accumulator) {
	for _, v := range other.(*valueList).values {
		l.Add(v)
	}
}

func decodeList(text string, distinct bool) *valueList {
	l := &valueList{distinct: distinct}
	for len(text) > 0 {
		n, k := binary.Uvarint([]byte(text[:min(len(text), binary.MaxVarintLen64)]))
		l.Add(text[k : k+int(n)])
		text = text[k+int(n):]
	}
	l.sorted = len(l.values)
	return l
}

// collect returns the values of a column as a JSON list, in order of event time and then of value, or
// without an event time in order of value.
type collect struct {
	rowstore.KeyEncoder
	all  []string // scratch of results: codes
	text []byte
}

func (c *collect) Decode(text string) accumulator { return decodeList(text, false) }

func (c *collect) Add(to accumulator, row int32, sign int64) {
	switch v := c.Of(row); {
	case v == nil:
	case sign > 0:
		to.(*valueList).Add(string(v))
	default:
		to.(*valueList).remove(string(v))
	}
}

func (c *collect) Result(of accumulator, out *batch.Builder, col int) {
	c.results([]accumulator{of}, out, col)
}

// results implements manyResults. The values of all lists are decoded together.
func (c *collect) results(of []accumulator, out *batch.Builder, col int) {
	c.all = c.all[:0]
	for _, l := range of {
		c.all = append(c.all, l.(*valueList).all()...)
	}
	values := c.Last(c.all)
	defer values.Release()
	clear(c.all) // so that they can be freed
	i, next := 0, text.JSONFormatter(values)
	for _, l := range of {
		n := len(l.(*valueList).values)
		if n == 0 {
			out.AppendNull(col)
			continue
		}
		c.text = append(c.text[:0], '[')
		for end := i + n; i < end; i++ {
			var err error
			if c.text, err = next(c.text, i); err != nil { // impossible for the types of columns
				panic(err)
			}
			c.text = append(c.text, ',')
		}
		c.text[len(c.text)-1] = ']'
		out.AppendBytes(col, c.text)
	}
}

// distinctInWindow is an aggregate with distinct in a window. The window keeps the values, and the
// function is applied to them when the result is due.
type distinctInWindow struct {
	rowstore.KeyEncoder
	of     Aggregate // over a single column with the different values
	schema *arrow.Schema
}

func (d *distinctInWindow) Decode(text string) accumulator { return decodeList(text, true) }

func (d *distinctInWindow) Add(to accumulator, row int32, _ int64) {
	if v := d.KeyEncoder.Of(row); v != nil {
		l := to.(*valueList)
		if _, ok := l.seen[string(v)]; !ok { // does not allocate
			l.Add(string(v))
		}
	}
}

// Result is null if a sum overflows.
func (d *distinctInWindow) Result(of accumulator, out *batch.Builder, col int) {
	if _, ok := d.of.(*CountAgg); ok {
		out.AppendInt(col, int64(len(of.(*valueList).values)))
		return
	}
	all := of.(*valueList).all()
	b := batch.New(d.schema, []arrow.Array{d.Last(all)}, len(all), nil)
	defer b.Release()
	rows := make([]int32, len(all))
	for i := range rows {
		rows[i] = int32(i)
	}
	var acc []objstate.Column
	for _, f := range d.of.accumulators() {
		acc = append(acc, objstate.OneSlot(f))
	}
	d.of.Bind(b)
	d.of.Update(acc, rows, make([]uint32, len(all)))
	if c, ok := d.of.(Checked); ok && !c.inRange() {
		out.AppendNull(col)
		return
	}
	d.of.Emit(acc, 0, out, col)
}
