package aggfunc

import (
	"fmt"
	"iter"
	"slices"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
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

// ExternalValues lets the distinct values, percentiles and modes of a fixed window exceed the memory. As in an
// external sort, a valueList that has grown too large moves to a WindowValuesTable, and starts empty again. The
// result comes from a merge of the table with the list. Small lists never touch the table.
type ExternalValues struct {
	// MaxBytes is the size beyond which a list moves. If it is 0, the size follows from the memory limit.
	MaxBytes int

	list   *List
	keys   *objstate.Keys // nil if no aggregate has a table
	tables []externalTable
	suffix []byte // scratch
}

// externalTable holds the moved values of one aggregate.
type externalTable struct {
	*objstate.Expiring
	aggregate int
	encoder   *rowstore.KeyEncoder
}

// WindowValueTables describes the tables that OpenExternalValues adds. They have no Open.
func (g *List) WindowValueTables() (out []ValueTable) {
	for k, a := range g.aggs {
		if streamedKeysOf(a) != nil {
			out = append(out, ValueTable{
				Kind:       WindowValuesTable,
				Part:       valuesPart(k),
				Label:      fmt.Sprintf("values of %s", g.specs[k].Name),
				Schema:     countSchema(),
				Aggregates: []*pb.Aggregate{g.describe(k)},
			})
		}
	}
	return out
}

func valuesPart(aggregate int) string { return fmt.Sprintf("%d.values", aggregate) }

func countSchema() segment.Schema { return segment.Schema{{Name: RowsColumn, Type: types.Int64}} }

// OpenExternalValues adds the tables of the named operator to g.Store. It must be called before the first batch.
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
		table := x.keys.Expiring(objstate.Spec{Name: name + "." + valuesPart(k), Schema: countSchema()}, slide)
		table.AllowLateness(lateness)
		x.tables = append(x.tables, externalTable{table, k, encoder})
	}
	return x
}

func (x *ExternalValues) listAt(table externalTable, t *objstate.Table, slot uint32) *valueList {
	return x.list.aggs[table.aggregate].(*objectAgg).at(x.list.acc(table.aggregate, t.Cols), slot).(*valueList)
}

// slotOf returns the slot of a key in x.keys.
func (x *ExternalValues) slotOf(hash uint64, key []byte) uint32 {
	return x.keys.Slots([]uint64{hash}, rowkey.Column{Bytes: key, Offsets: []int32{0, int32(len(key))}}, nil, nil)[0]
}

// MoveLarge moves the large lists among some dirty slots of the window with the given end.
func (x *ExternalValues) MoveLarge(end base.Time, t *objstate.Table, slots []uint32) {
	for _, table := range x.tables {
		const bytesPerValue = 64
		most := x.list.Store.RowBudget()
		if x.MaxBytes > 0 {
			most = int64(x.MaxBytes / bytesPerValue)
		}
		for _, slot := range slots {
			l := x.listAt(table, t, slot)
			if int64(l.Size()/bytesPerValue) <= most {
				continue
			}
			owner := x.slotOf(t.Hash(slot), t.Key(slot))
			for _, v := range l.all() {
				x.suffix = table.encoder.AppendSortable(objstate.AppendTime(x.suffix[:0], end), v)
				table.Add(owner, x.suffix, 1)
			}
			*l = valueList{distinct: l.distinct, compare: l.compare, moved: true}
		}
	}
}

// Attach lets the lists in some slots of a window read their moved values. It must precede List.Emit.
func (x *ExternalValues) Attach(end base.Time, t *objstate.Table, slots []uint32) {
	for _, table := range x.tables {
		for _, slot := range slots {
			if l := x.listAt(table, t, slot); l.moved {
				l.merged = x.merge(table, end, t.Hash(slot), slices.Clone(t.Key(slot)), l)
			}
		}
	}
}

// merge returns the values of a list and those that it has moved, as valueList.each does.
func (x *ExternalValues) merge(table externalTable, end base.Time, hash uint64, key []byte,
	l *valueList) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		defer table.Shed()
		recent := l.all()
		for c := table.From(x.slotOf(hash, key), end); c.Valid() && c.Time() == end; c.Next() {
			v := string(table.encoder.FromSortable(table.Suffix(c.Row())[timeBytes:]))
			for ; len(recent) > 0 && table.encoder.Compare(recent[0], v) < 0; recent = recent[1:] {
				if !yield(recent[0], 1) {
					return
				}
			}
			if !yield(v, table.Count(c.Row())) {
				return
			}
			c.Shed()
		}
		for _, v := range recent {
			if !yield(v, 1) {
				return
			}
		}
	}
}

// timeBytes is the length of the window end with which the suffixes of a WindowValuesTable start.
const timeBytes = 8

// Expire drops the values of the windows that a watermark has closed. They must have been emitted.
func (x *ExternalValues) Expire(watermark base.Time) {
	for _, table := range x.tables {
		table.Expire(watermark)
	}
}
