package rowstore

import (
	"cmp"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// Order is a total order on rows: by the sort columns, then by event time, then by position or
// else by the physical values of all fields. The tie-breakers make results independent of arrival
// order, even among values that are equal but written differently, such as 1.0 and 1.00.
//
// Each row has an abbreviated key, an int64 derived from its leading sort value. A row with a lower
// key sorts first, so Compare is needed only if the keys are equal.
type Order struct {
	// Expires makes the keys of EncodeKeys start with the time at which their rows are Due.
	Expires bool
	// HashesTies makes them end with a fingerprint instead of all other fields, which may be long.
	// Rows with equal sort columns and event times are then in no particular order.
	HashesTies bool

	Rows            *Rows
	Time            int     // table column with the event time, or -1
	Position        int     // table column that is operator.PositionColumn, or -1
	AbbreviatedKeys []int64 // parallel to the rows passed to Bind

	by       []sortColumn
	rest     []sortColumn // see tieBreakers
	leading  sortColumn   // source of abbreviated keys; field is -1 for the event time
	timeMask int64        // see reverseMask
	bound    batch.Rows   // event times and positions of the bound batch
	sortKey  []byte       // scratch for AbbreviatedKey
}

type sortColumn struct {
	field      int
	descending bool
	nullsFirst bool
	compare    func(a, b string) int // nil if the values sort by their physical form
	keyed      arrow.DataType        // their type, if compare is set
	scratch    []byte                // for appendKey
	floats     floatKey
}

// floatKey says what a sort key holds of a float.
type floatKey uint8

const (
	floatValue    floatKey = iota // 0 and -0 are peers
	floatSpelling                 // -0 precedes 0
	floatSign                     // the tie-breaker of a sort column, whose value is already in the key
)

// Ref refers to slot At of a table or, if Cols is nil, to row At of the bound batch.
type Ref struct {
	Cols []objstate.Column
	At   uint32
}

// NewOrder returns an order by the given columns, which must exist. time is the table column with
// the event time, or -1. If latest is set, event time sorts in descending order.
func NewOrder(by []plan.Order, rows *Rows, time int, latest bool) *Order {
	o := &Order{Rows: rows, Time: time, Position: -1, timeMask: reverseMask(latest)}
	for _, c := range by {
		i := slices.IndexFunc(rows.Fields, func(f arrow.Field) bool { return f.Name == c.Column })
		column := sortColumn{field: i, descending: c.Descending, nullsFirst: c.NullsFirst}
		if t := rows.Fields[i].Type; types.HasSortKey(t) {
			column.compare, column.keyed = types.Comparator(t), t
		}
		o.by = append(o.by, column)
	}
	o.rest = o.tieBreakers()
	if len(by) > 0 {
		o.leading = o.by[0]
	} else if time >= 0 {
		o.leading.field = -1
	}
	return o
}

// reverseMask returns the value that reverses the order of integers by XOR, or 0.
func reverseMask(reverse bool) int64 {
	if reverse {
		return -1
	}
	return 0
}

// Bind sets the batch, which must already be bound to o.Rows, and computes o.AbbreviatedKeys.
func (o *Order) Bind(b *batch.Batch, rows []int32) {
	keys := slices.Grow(o.AbbreviatedKeys[:0], len(rows))[:len(rows)]
	o.bound.Times, o.bound.Positions, o.AbbreviatedKeys = b.Times, b.Positions, keys
	ints, mask := b.Times, o.timeMask
	if c := &o.leading; c.field >= 0 {
		v := o.Rows.Input(c.field)
		if v.Ints == nil || v.Nulls != nil {
			for k, row := range rows {
				keys[k] = o.AbbreviatedKey(Ref{At: uint32(row)})
			}
			return
		}
		ints = v.Ints
		mask = reverseMask(c.descending)
		if v.Layout == types.Uint {
			mask ^= math.MinInt64
		}
	}
	for k, row := range rows {
		keys[k] = ints[row] ^ mask
	}
}

// AbbreviatedKey returns the abbreviated key of one row.
func (o *Order) AbbreviatedKey(r Ref) int64 {
	if o.leading.field < 0 {
		return o.timeKey(r)
	}
	v := o.Rows.Value(r, o.leading.field)
	if o.leading.compare != nil && !v.IsNull() {
		o.sortKey = types.AppendSortKey(o.sortKey[:0], o.Rows.Fields[o.leading.field].Type, v.S)
		v.S = text.UnsafeString(o.sortKey)
	}
	return AbbreviatedKey(v, o.leading.descending, o.leading.nullsFirst)
}

func (o *Order) timeKey(r Ref) int64 {
	if r.Cols == nil {
		return o.bound.Times[r.At] ^ o.timeMask
	}
	return r.Cols[o.Time].Ints[r.At] ^ o.timeMask
}

// CompareBy compares two rows by the sort columns only. It returns 0 for ties.
func (o *Order) CompareBy(a, b Ref) int {
	for i := range o.by {
		c := &o.by[i]
		x, y := o.Rows.Value(a, c.field), o.Rows.Value(b, c.field)
		if d := c.compareValues(x, y); d != 0 {
			return d
		}
	}
	return 0
}

func (c *sortColumn) compareValues(x, y Value) int {
	switch hasNull := x.IsNull() || y.IsNull(); {
	case hasNull && c.nullsFirst:
		return -CompareValues(x, y, c.descending)
	case hasNull || c.compare == nil:
		return CompareValues(x, y, c.descending)
	case c.descending:
		return c.compare(y.S, x.S)
	}
	return c.compare(x.S, y.S)
}

// Compare compares two rows. It returns 0 only if they are equal.
func (o *Order) Compare(a, b Ref) int {
	if d := o.CompareBy(a, b); d != 0 {
		return d
	}
	if o.Time >= 0 {
		if d := cmp.Compare(o.timeKey(a), o.timeKey(b)); d != 0 {
			return d
		}
	}
	if o.Position >= 0 {
		return cmp.Or(cmp.Compare(o.PositionOf(a)^o.timeMask, o.PositionOf(b)^o.timeMask),
			cmp.Compare(a.arrival()^o.timeMask, b.arrival()^o.timeMask))
	}
	for i := range o.Rows.Fields {
		if d := CompareSpellings(o.Rows.Value(a, i), o.Rows.Value(b, i)); d != 0 {
			return d
		}
	}
	return 0
}

// arrival orders the rows of the bound batch after all stored rows.
func (r Ref) arrival() int64 {
	if r.Cols != nil {
		return -1
	}
	return int64(r.At)
}

// PositionOf returns the position of a row, or 0 if it has none.
func (o *Order) PositionOf(r Ref) int64 {
	switch {
	case r.Cols == nil:
		return o.bound.Position(int(r.At))
	case o.Position < 0:
		return 0
	}
	return operator.PositionAt(&r.Cols[o.Position], r.At)
}

// PutPosition stores the position of a row of the bound batch in a slot, if the order uses it.
func (o *Order) PutPosition(cols []objstate.Column, row int32, slot uint32) {
	if o.Position >= 0 {
		operator.SetPosition(&cols[o.Position], slot, o.bound.Position(int(row)))
	}
}
