package rowstore

import (
	"errors"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// Sorted is a multiset of rows per key, in an Order. The suffix of a row is its sort key, so inserts
// and retractions are blind writes, and cursors return the rows in order.
type Sorted struct {
	*objstate.Ordered
	Order *Order
	Keys  rowkey.Column // the sort keys of the rows passed to Bind

	bound batch.Rows // event times and signs of the bound batch
	rows  []int32

	// Scratch space for Apply.
	freshRows    []int32
	freshEntries []uint32
}

// The table columns of a Sorted.
const (
	SortedCopies = iota
	SortedTime
	SortedFields // the first column of the row
)

// SortedColumns returns the columns that precede SortedFields.
func SortedColumns() []arrow.Field { return []arrow.Field{operator.CopiesColumn, operator.TimeColumn} }

// SortedOrder returns the order of packed rows that follow SortedColumns. See NewOrder for by and
// latest.
func SortedOrder(in operator.RowType, by []plan.Order, latest bool) *Order {
	time := -1
	if in.Timed {
		time = SortedTime
	}
	return NewOrder(by, NewPacked(in.Columns.Fields(), SortedFields), time, latest)
}

// NewSorted adds a table with the given name to keys. The order must come from SortedOrder.
func NewSorted(keys *objstate.Keys, name string, o *Order) *Sorted {
	return &Sorted{Ordered: keys.Ordered(o.Rows.Spec(name, SortedColumns()...)), Order: o}
}

// NewExpiringSorted is like NewSorted for an order that Expires. It also returns the table, which
// the caller must advance. See objstate.Keys.Expiring for width.
func NewExpiringSorted(keys *objstate.Keys, name string, o *Order, width base.Time) (*Sorted, *objstate.Expiring) {
	table := keys.Expiring(o.Rows.Spec(name, SortedColumns()...), width)
	return &Sorted{Ordered: table.Ordered, Order: o}, table
}

// Due returns the first watermark that has passed an event time.
func Due(at int64) base.Time { return min(base.Time(at), operator.LastDue-1) + 1 }

// SortKeyTerm names the term of a table that describes its sort keys.
const SortKeyTerm = "sort key"

// Term describes the fields of the order's sort keys.
func (o *Order) Term() *pb.Term {
	var parts []string
	add := func(name string, descending, nullsFirst bool) {
		if descending {
			name += " desc"
		}
		if nullsFirst {
			name += " nulls first"
		}
		parts = append(parts, name)
	}
	for _, c := range o.by {
		add(o.Rows.Fields[c.field].Name, c.descending, c.nullsFirst)
	}
	parts = append(parts, "then") // a tie-breaker ignores the sort key of its type
	if o.Time >= 0 {
		add(operator.TimeColumn.Name, o.timeMask != 0, false)
	}
	for _, c := range o.rest {
		add(o.Rows.Fields[c.field].Name, false, false)
	}
	return &pb.Term{Name: SortKeyTerm, Value: strings.Join(parts, ", ")}
}

// Bind sets the rows of a batch that Apply will apply, and computes s.Keys. It retains nothing, so
// the caller must keep the batch alive.
func (s *Sorted) Bind(b *batch.Batch, rows []int32) {
	s.bound.Times, s.bound.Signs, s.rows = b.Times, b.Signs, rows
	s.Order.Rows.Bind(b.Cols)
	s.Order.EncodeKeys(b, rows, &s.Keys)
}

// ErrNotInserted reports a changelog that is not valid. Writes are blind, so it is not always noticed.
var ErrNotInserted = errors.New("cannot retract a row that was not inserted or is already retracted")

// Apply inserts or retracts bound row k under the key in slots[k], for each k. It returns the entry
// of each row, reusing the memory of dst.
func (s *Sorted) Apply(slots, dst []uint32) ([]uint32, error) {
	dst = slices.Grow(dst[:0], len(slots))
	s.freshRows, s.freshEntries = s.freshRows[:0], s.freshEntries[:0]
	for k, slot := range slots {
		sign := operator.SignAt(s.bound.Signs, s.rows[k])
		entry, fresh := s.Add(slot, s.Keys.At(k), sign)
		if sign < 0 && s.IsNegative(entry) {
			return nil, ErrNotInserted
		}
		if fresh {
			s.freshRows, s.freshEntries = append(s.freshRows, s.rows[k]), append(s.freshEntries, entry)
		}
		dst = append(dst, entry)
	}
	s.putValues(s.Cols, s.freshRows, s.freshEntries)
	return dst, nil
}

// Write is a faster Apply for the bound rows of b, which checks no row out; see
// objstate.Ordered.Write. It uses and returns the memory of scratch.
func (s *Sorted) Write(b *batch.Batch, scratch []uint32) []uint32 {
	return s.write(s.Ordered.Write, s.Written, b, scratch)
}

// Stage is like Write, but adds the rows to a buffer of the table.
func (s *Sorted) Stage(to *objstate.Changes, b *batch.Batch, scratch []uint32) []uint32 {
	return s.write(to.Add, to.Cols, b, scratch)
}

func (s *Sorted) write(add func(hash uint64, key, suffix []byte, n int64) uint32, cols []objstate.Column,
	b *batch.Batch, scratch []uint32) []uint32 {
	written := scratch[:0]
	for k, row := range s.rows {
		written = append(written, add(b.Hashes[row], b.Keys.At(int(row)), s.Keys.At(k), operator.SignAt(b.Signs, row)))
	}
	s.putValues(cols, s.rows, written)
	return written
}

// putValues stores bound row rows[k] at index entries[k] of the columns.
func (s *Sorted) putValues(cols []objstate.Column, rows []int32, entries []uint32) {
	s.Order.Rows.Put(cols, rows, entries)
	if s.Order.Time >= 0 {
		for k, entry := range entries {
			cols[SortedTime].Ints[entry] = s.bound.Times[rows[k]]
		}
	}
}
