package aggfunc

import (
	"fmt"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// streamingFunc is an objectFunc whose accumulator is a valueList.
type streamingFunc interface {
	// streamedKeys returns the encoder of the values, or nil if the result needs them all in memory.
	streamedKeys() *rowstore.KeyEncoder
}

// streamedKeysOf is streamingFunc.streamedKeys for any aggregate.
func streamedKeysOf(a emitter) *rowstore.KeyEncoder {
	if o, ok := a.(*objectAgg); ok {
		if f, ok := o.f.(streamingFunc); ok {
			return f.streamedKeys()
		}
	}
	return nil
}

// ExternalValues lets the distinct values, percentiles and modes of a window exceed the memory. As
// in an external sort, a valueList that has grown too large moves to a WindowValuesTable, and
// starts empty again. The result comes from a merge of the table with the list. Small lists never
// touch the table.
//
// Moved values are stored under a time that identifies their window. A fixed window uses its end,
// at which they expire. A session uses any time within it, so merging sessions moves no values.
type ExternalValues struct {
	// MaxBytes is the size beyond which a list moves. If it is 0, the size follows from the memory limit.
	MaxBytes int
	// Loaded returns the number of windows that a row brings into memory along with the one in a slot, such as
	// all open sessions of its key. If it is nil, that is just the one.
	Loaded func(slot uint32) int

	list   *List
	keys   *objstate.Keys // nil if no aggregate has a table
	tables []externalTable
	closed []Extent // windows whose values Purge will delete
	suffix []byte   // scratch
	large  []uint32 // scratch
}

// Extent identifies a window of one key by a closed range of times, which no other open window
// shares.
type Extent struct {
	Hash        uint64
	Key         []byte
	First, Last base.Time
}

// externalTable holds the moved values of one aggregate.
type externalTable struct {
	*objstate.Ordered
	expiring  *objstate.Expiring // the same table; nil if Purge deletes its rows
	aggregate int
	encoder   *rowstore.KeyEncoder
}

// WindowValueTables describes the tables that OpenExternalValues adds. They have no Open.
func (g *List) WindowValueTables() (out []ValueTable) {
	for k, a := range g.aggs {
		if streamedKeysOf(a) != nil {
			out = append(out, ValueTable{
				Kind:       WindowValuesTable,
				Part:       g.valuesPart(k),
				Label:      fmt.Sprintf("values of %s", g.specs[k].Name),
				Schema:     countSchema(),
				Aggregates: []*pb.Aggregate{g.describe(k)},
			})
		}
	}
	return out
}

func (g *List) valuesPart(aggregate int) string { return g.names[aggregate] + ".values" }

func countSchema() segment.Schema { return segment.Schema{{Name: RowsColumn, Type: types.Int64}} }

// OpenExternalValues adds the tables of the named operator to g.Store. It must be called before the first batch.
// If slide is 0, values do not expire, and the operator must Close its windows.
func (g *List) OpenExternalValues(name string, slide, lateness base.Time) *ExternalValues {
	x := &ExternalValues{list: g}
	for k, a := range g.aggs {
		encoder := streamedKeysOf(a)
		if encoder == nil {
			continue
		}
		if x.keys == nil {
			x.keys = g.Store.Keys()
		}
		spec := objstate.Spec{Name: name + "." + g.valuesPart(k), Schema: countSchema()}
		table := externalTable{aggregate: k, encoder: encoder}
		if slide == 0 {
			table.Ordered = x.keys.Ordered(spec)
		} else {
			table.expiring = x.keys.Expiring(spec, slide)
			table.expiring.AllowLateness(lateness)
			table.Ordered = table.expiring.Ordered
		}
		x.tables = append(x.tables, table)
	}
	return x
}

func (x *ExternalValues) listAt(table externalTable, cols []objstate.Column, slot uint32) *valueList {
	return x.list.aggs[table.aggregate].(*objectAgg).at(x.list.acc(table.aggregate, cols), slot).(*valueList)
}

// slotOf returns the slot of a window's key in x.keys.
func (x *ExternalValues) slotOf(w Extent) uint32 {
	key := rowkey.Column{Bytes: w.Key, Offsets: []int32{0, int32(len(w.Key))}}
	return x.keys.Slots([]uint64{w.Hash}, key, nil, nil)[0]
}

// bytesPerValue converts between the row budget and bytes.
const bytesPerValue = 64

// minShare is the size up to which a list stays, however many windows share its budget.
const minShare = 1 << 10

// maxBytes returns the budget of one aggregate: the size beyond which the list of a single window moves.
func (x *ExternalValues) maxBytes() int64 {
	if x.MaxBytes > 0 {
		return int64(x.MaxBytes)
	}
	return min(x.list.Store.RowBudget(), math.MaxInt64/bytesPerValue) * bytesPerValue / int64(len(x.tables))
}

// MoveLarge moves the large lists among the slots that a batch has changed, which may repeat. All windows
// that the batch has needed in memory share one budget, since the next batch is likely to need them too.
func (x *ExternalValues) MoveLarge(cols []objstate.Column, slots []uint32, extentOf func(slot uint32) Extent) {
	for _, table := range x.tables {
		most := x.maxBytes()
		x.large = x.large[:0]
		for _, slot := range slots {
			if l := x.listAt(table, cols, slot); !l.marked && int64(l.Size()) > min(most, minShare) {
				l.marked, x.large = true, append(x.large, slot)
			}
		}
		for _, slot := range x.large {
			l, sharing := x.listAt(table, cols, slot), len(x.large)
			if x.Loaded != nil {
				sharing *= x.Loaded(slot)
			}
			l.marked = false
			if int64(l.Size()) > most/int64(sharing) {
				x.move(table, extentOf(slot), l)
			}
		}
	}
}

func (x *ExternalValues) move(table externalTable, w Extent, l *valueList) {
	owner, at := x.slotOf(w), w.First
	// The start of a session may have moved back. A run for each start would slow the merge down.
	if l.moved && w.First < w.Last {
		if earlier, ok := table.firstTime(owner, w.First, w.Last); ok {
			at = earlier
		}
	}
	for _, v := range l.all() {
		x.suffix = table.encoder.AppendSortable(objstate.AppendTime(x.suffix[:0], at), v)
		table.Add(owner, x.suffix, 1)
	}
	*l = valueList{distinct: l.distinct, compare: l.compare, moved: true}
}

// Attach lets the lists in some slots read their moved values, and reports whether there are any.
// It must precede List.Emit.
func (x *ExternalValues) Attach(cols []objstate.Column, slots []uint32, extentOf func(uint32) Extent) (moved bool) {
	for _, table := range x.tables {
		for _, slot := range slots {
			if l := x.listAt(table, cols, slot); l.moved {
				w := extentOf(slot).clone()
				l.merged = func(yield func(string, int64) bool) { x.merge(table, w, l, yield) }
				moved = true
			}
		}
	}
	return moved
}

func (w Extent) clone() Extent {
	w.Key = slices.Clone(w.Key)
	return w
}

// Close is Attach for a window that will not be read after the next Purge.
func (x *ExternalValues) Close(cols []objstate.Column, slot uint32, extentOf func(uint32) Extent) (moved bool) {
	moved = x.Attach(cols, []uint32{slot}, extentOf)
	if moved {
		x.closed = append(x.closed, extentOf(slot).clone())
	}
	return moved
}

// Recall returns the values of a closed window to its lists, so that they outlive Purge. The slot
// must be dirty.
func (x *ExternalValues) Recall(cols []objstate.Column, slot uint32) {
	for _, table := range x.tables {
		l := x.listAt(table, cols, slot)
		all := valueList{distinct: l.distinct, compare: l.compare}
		for v, copies := range l.each {
			for range copies {
				all.add(v)
			}
		}
		*l = all
	}
}

// timeBytes is the length of the time with which the suffixes of a WindowValuesTable start.
const timeBytes = 8

// Expire drops the values of the windows that a watermark has closed. They must have been emitted.
func (x *ExternalValues) Expire(watermark base.Time) {
	for _, table := range x.tables {
		table.expiring.Expire(watermark)
	}
}
