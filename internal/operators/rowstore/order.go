package rowstore

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// Order is a total order of rows: by some columns, then by event time, then by all columns, so that a
// result never depends on the order in which rows arrive. Nulls come last in either direction.
type Order struct {
	Rows            *Rows
	by              []orderedColumn
	Time            int  // column of the table with the event time; -1: the rows have none
	latest          bool // of two rows that by does not tell apart, the later one comes first
	times           []int64
	AbbreviatedKeys []int64 // by selected row of the batch

	// If the lead is the value of an integer column without nulls, plain is that column of the table, and
	// the bits of the value are flipped by flip. Otherwise plain is -1.
	plain int
	flip  int64
	at    int // if plain is packed: its offset in a row
}

type orderedColumn struct {
	field      int // of the rows
	descending bool
}

// Ref is a row: one of a table or, if cols is nil, of the bound batch.
type Ref struct {
	Cols []objstate.Column
	At   uint32
}

// NewOrder returns an order of rows with the given layout. The columns in by must exist.
func NewOrder(by []plan.Order, rows *Rows, time int, latest bool) *Order {
	o := &Order{Rows: rows, Time: time, latest: latest}
	for _, c := range by {
		i := slices.IndexFunc(rows.Fields, func(f Field) bool { return f.Name == c.Column })
		o.by = append(o.by, orderedColumn{i, c.Descending})
	}
	o.plain = -1
	if len(o.by) == 0 && time >= 0 {
		o.plain, o.flip = time, o.timeLead(0)
		return o
	}
	if len(rows.Fields) == 0 { // all rows are equal
		return o
	}
	field, descending := o.first()
	switch f := &rows.Fields[field]; f.Type.ID() {
	case arrow.INT8, arrow.INT16, arrow.INT32, arrow.INT64, arrow.UINT8, arrow.UINT16, arrow.UINT32, arrow.TIMESTAMP, arrow.DATE32:
		if f.Nullable {
			break
		}
		if o.plain = f.Col; descending {
			o.flip = -1
		}
		if rows.packing != nil {
			o.at = rows.offset(f)
		}
	}
	return o
}

// Bind sets the batch, whose columns are bound to the layout, and computes the leads of the given rows.
//
// The lead of a row is a number that decides most comparisons: a row with a lower one comes first. Rows
// with equal leads may differ all the same.
func (o *Order) Bind(b *batch.Batch, rows []int32) {
	o.times = b.Times
	o.AbbreviatedKeys = slices.Grow(o.AbbreviatedKeys[:0], len(rows))[:len(rows)]
	if len(o.by) == 0 && o.Time >= 0 {
		for k, row := range rows {
			o.AbbreviatedKeys[k] = o.timeLead(b.Times[row])
		}
		return
	}
	field, descending := o.first()
	x := &o.Rows.In[field]
	if x.ints != nil && x.null == nil && o.Rows.Fields[field].Type.ID() != arrow.UINT64 {
		flip := int64(0)
		if descending {
			flip = -1
		}
		for k, row := range rows {
			o.AbbreviatedKeys[k] = x.ints[row] ^ flip
		}
		return
	}
	for k, row := range rows {
		o.AbbreviatedKeys[k] = AbbreviatedKey(o.Rows.Value(Ref{Cols: nil, At: uint32(row)}, field), descending)
	}
}

// AbbreviatedKey returns the lead of a row in a table.
func (o *Order) AbbreviatedKey(r Ref) int64 {
	switch {
	case o.at > 0:
		return int64(segment.PackedValue(r.Cols[o.Rows.First].Strings[r.At], o.at)) ^ o.flip
	case o.plain >= 0:
		return r.Cols[o.plain].Ints[r.At] ^ o.flip
	}
	if len(o.by) == 0 && o.Time >= 0 {
		return o.timeLead(r.Cols[o.Time].Ints[r.At])
	}
	field, descending := o.first()
	return AbbreviatedKey(o.Rows.Value(r, field), descending)
}

// first returns the column that decides first, if it is not the event time.
func (o *Order) first() (field int, descending bool) {
	if len(o.by) > 0 {
		return o.by[0].field, o.by[0].descending
	}
	return 0, false
}

func (o *Order) timeLead(t int64) int64 {
	if o.latest {
		return ^t
	}
	return t
}

// CompareBy compares two rows by the columns of the order alone.
func (o *Order) CompareBy(a, b Ref) int {
	for _, c := range o.by {
		if d := CompareValues(o.Rows.Value(a, c.field), o.Rows.Value(b, c.field), c.descending); d != 0 {
			return d
		}
	}
	return 0
}

// Compare compares two rows. It returns 0 only if they are equal.
func (o *Order) Compare(a, b Ref) int {
	if d := o.CompareBy(a, b); d != 0 {
		return d
	}
	if o.Time >= 0 {
		if d := cmp.Compare(o.timeLead(o.timeOf(a)), o.timeLead(o.timeOf(b))); d != 0 {
			return d
		}
	}
	for i := range o.Rows.Fields {
		if d := CompareValues(o.Rows.Value(a, i), o.Rows.Value(b, i), false); d != 0 {
			return d
		}
	}
	return 0
}

func (o *Order) timeOf(r Ref) int64 {
	if r.Cols == nil {
		return o.times[r.At]
	}
	return r.Cols[o.Time].Ints[r.At]
}

// Value is a value of a row.
type Value struct {
	Kind valueKind
	I    int64 // integers, times and bools; an unsigned number has its upper bit flipped
	F    float64
	d    decimal.Num
	S    string
}

type valueKind uint8

const (
	noValue valueKind = iota
	IntValue
	FloatValue
	decimalValue
	StringValue
)

// CompareValues compares two values of one column. NaN is greater than all other numbers.
func CompareValues(a, b Value, descending bool) int {
	if a.Kind == noValue || b.Kind == noValue {
		return cmp.Compare(b.Kind, a.Kind)
	}
	d := 0
	switch a.Kind {
	case FloatValue:
		d = operator.CompareFloats(a.F, b.F)
	case decimalValue:
		d = a.d.Cmp(b.d)
	case StringValue:
		d = strings.Compare(a.S, b.S)
	default:
		d = cmp.Compare(a.I, b.I)
	}
	if descending {
		return -d
	}
	return d
}

// AbbreviatedKey returns the lead of a row whose first value is c.
func AbbreviatedKey(c Value, descending bool) int64 {
	lead := c.I
	switch c.Kind {
	case noValue:
		return math.MaxInt64
	case FloatValue:
		lead = int64(floatBits(c.F))
		if lead < 0 { // the bits of negative numbers rise as the numbers fall
			lead ^= math.MaxInt64
		}
	case decimalValue:
		lead = c.d.HighBits()
	case StringValue:
		var first [8]byte
		copy(first[:], c.S)
		lead = int64(binary.BigEndian.Uint64(first[:]) ^ 1<<63)
	}
	if descending {
		return ^lead
	}
	return lead
}

// Value returns the value of a row in one of the fields.
func (s *Rows) Value(r Ref, field int) Value {
	if f := &s.Fields[field]; r.Cols != nil {
		return s.storedValue(r, f)
	}
	x := &s.In[field]
	switch {
	case s.Fields[field].Type.ID() == arrow.NULL || x.null != nil && x.null.IsNull(int(r.At)):
		return Value{}
	case x.IsText:
		return Value{Kind: StringValue, S: x.Text(int(r.At))}
	case x.floats != nil:
		return Value{Kind: FloatValue, F: x.floats[r.At]}
	case x.decs != nil:
		return Value{Kind: decimalValue, d: x.decs[r.At]}
	case x.bools != nil:
		return Value{Kind: IntValue, I: int64(OneIf(x.bools.Value(int(r.At))))}
	case s.Fields[field].Type.ID() == arrow.UINT64:
		return Value{Kind: IntValue, I: x.ints[r.At] ^ math.MinInt64}
	}
	return Value{Kind: IntValue, I: x.ints[r.At]}
}

func OneIf(v bool) int8 {
	if v {
		return 1
	}
	return 0
}

// storedText returns all text of a row in a table.
func (s *Rows) storedText(r Ref) string {
	if s.packing == nil {
		return r.Cols[s.Texts].Strings[r.At]
	}
	if row := r.Cols[s.First].Strings[r.At]; row != "" {
		return row[s.packing.Fixed():]
	}
	return ""
}

func (s *Rows) storedValue(r Ref, f *Field) Value {
	id := f.Type.ID()
	if id == arrow.STRING || id == arrow.BINARY {
		text, v, null := s.storedText(r), "", false
		for range f.Col + 1 {
			v, null, text = cutText(text)
		}
		if null {
			return Value{}
		}
		return Value{Kind: StringValue, S: v}
	}
	if s.packing != nil {
		return s.packedValue(r.Cols[s.First].Strings[r.At], f)
	}
	if id == arrow.NULL || r.Cols[f.Col].Valid != nil && !r.Cols[f.Col].Valid[r.At] {
		return Value{}
	}
	c := &r.Cols[f.Col]
	switch id {
	case arrow.FLOAT32, arrow.FLOAT64:
		return Value{Kind: FloatValue, F: c.Floats[r.At]}
	case arrow.DECIMAL128:
		return Value{Kind: decimalValue, d: operator.DecimalAt(r.Cols[f.Col:], r.At)}
	case arrow.BOOL:
		return Value{Kind: IntValue, I: int64(OneIf(c.Bools[r.At]))}
	case arrow.UINT64:
		return Value{Kind: IntValue, I: c.Ints[r.At] ^ math.MinInt64}
	}
	return Value{Kind: IntValue, I: c.Ints[r.At]}
}
