package arrange

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// tableOf describes the arrangement of some columns. Each has a term with its name and its type.
func tableOf(n *operator.Node, part, label string, columns []arrow.Field) *pb.Table {
	t := operator.TableOf(n, string(n.Spec.Kind), part, label)
	t.Columns = operator.ColumnsOf([]arrow.Field{operator.CopiesColumn})
	for _, f := range columns {
		t.Terms = append(t.Terms, &pb.Term{Name: f.Name, Value: types.ArrowName(f.Type)})
	}
	return t
}

// HasColumnsAsTerms reports whether tableOf has described a table, whose terms are then the stored columns.
func HasColumnsAsTerms(t *pb.Table) bool {
	kinds := []plan.NodeKind{plan.KindArrange, plan.KindReferrers, plan.KindRevise, plan.KindDeltaJoin}
	return slices.Contains(kinds, plan.NodeKind(t.Kind))
}

// openTable opens a table that tableOf has described.
func openTable(keys *objstate.Keys, t *pb.Table) *objstate.Ordered {
	return keys.Ordered(objstate.Spec{Name: t.Name, Schema: segment.Schema{operator.CopiesColumn}})
}

// change is a row of a batch, encoded as the suffix of an arrangement.
type change struct {
	row   []byte
	index int32 // in the batch
	sign  int8
}

// encoder converts the batches of one input to changes.
type encoder struct {
	*rowstore.Codec
	columns []int // the encoded columns of the input
}

// changeSet is an encoded batch.
type changeSet struct {
	changes []change
	indexes []int32  // of the changes, as a selection
	slots   []uint32 // of the changes, in an arrangement
	encoded rowkey.Column
}

// changeSets lends buffers for one batch, so that idle operators hold none.
var changeSets = sync.Pool{New: func() any { return &changeSet{} }}

func newEncoder(in operator.RowType, columns []string) (e *encoder, err error) {
	e = &encoder{columns: operator.ColumnsAt(in.Columns, columns)}
	e.Codec, err = rowstore.NewCodec(fieldsOf(in, columns))
	return e, err
}

// fieldsOf returns some columns of an input, which must have them.
func fieldsOf(in operator.RowType, columns []string) (fields []arrow.Field) {
	for _, i := range operator.ColumnsAt(in.Columns, columns) {
		fields = append(fields, in.Columns.Field(i))
	}
	return fields
}

// encode sets s.changes and s.indexes. It leaves out a retraction that the next row undoes, as an update of
// another column does, because both would pass all matching rows.
func (e *encoder) encode(b *batch.Batch, s *changeSet) {
	s.indexes, s.changes = operator.Selected(b, s.indexes), s.changes[:0]
	cols := make([]arrow.Array, len(e.columns))
	for i, column := range e.columns {
		cols[i] = b.Cols[column]
	}
	e.Encode(cols, s.indexes, &s.encoded)
	undoes := func(c, earlier change) bool {
		return c.sign != earlier.sign && bytes.Equal(c.row, earlier.row) &&
			bytes.Equal(b.Keys.At(int(c.index)), b.Keys.At(int(earlier.index)))
	}
	for k, index := range s.indexes {
		c, last := change{s.encoded.At(k), index, int8(operator.SignAt(b.Signs, index))}, len(s.changes)-1
		if last >= 0 && undoes(c, s.changes[last]) {
			s.changes = s.changes[:last]
		} else {
			s.changes = append(s.changes, c)
		}
	}
	s.indexes = s.indexes[:0]
	for _, c := range s.changes {
		s.indexes = append(s.indexes, c.index)
	}
}

// eachRow calls visit for each distinct row of a key, until that fails. A row is valid only during the call.
func eachRow(rows *objstate.Ordered, slot uint32, visit func(row []byte, copies int64) error) error {
	for c := rows.First(slot); c.Valid(); c.Next() {
		if err := visit(c.Suffix(), c.Count()); err != nil {
			return err
		}
		c.Shed()
	}
	return nil
}

// hasMore reports whether a key has more than n rows. It reads at most n+1.
func hasMore(rows *objstate.Ordered, slot uint32, n int64) bool {
	for c := rows.First(slot); n >= 0 && c.Valid(); c.Next() {
		n -= c.Count()
	}
	return n < 0
}

// A pass over many keys reads the rows of up to keyChunk together. Under a tight memory limit it
// takes fewer, assuming that each has rowsPerKey.
const keyChunk, rowsPerKey = 512, 32

// eachChunk calls visit with the keys of a standalone table, and with one selection of them after
// the other. The rows of a selection should fit the budget of the store.
func eachChunk(set *objstate.Table, store *objstate.Store,
	visit func(hashes []uint64, keys rowkey.Column, rows []int32) error) error {
	hashes, keys := set.AppendKeys(nil, rowkey.Column{})
	all := make([]int32, len(hashes))
	for i := range all {
		all[i] = int32(i)
	}
	for rows := range slices.Chunk(all, int(min(keyChunk, store.RowBudget()/rowsPerKey))) {
		if err := visit(hashes, keys, rows); err != nil {
			return err
		}
	}
	return nil
}

// stored implements the methods that the kinds with arrangements have in common.
type stored struct{}

// View implements Kind.
func (stored) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != string(n.Kind) {
		return nil, operator.UnknownTable(n, t)
	}
	fields, err := storedFields(t)
	if err != nil {
		return nil, err
	}
	rows := tableView{columns: len(fields)}
	rows.codec, err = rowstore.NewCodec(fields)
	return &operator.View{Values: append(fields, arrow.Field{Name: "copies", Type: types.Int64}), Rows: rows}, err
}

// storedFields returns the columns that the terms of a table list.
func storedFields(t *pb.Table) (fields []arrow.Field, err error) {
	for _, term := range t.Terms {
		f := arrow.Field{Name: term.Name, Type: types.Named(term.Value), Nullable: true}
		if f.Type == nil {
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("table %q has the unknown type %s", t.Name, term.Value))
		}
		fields = append(fields, f)
	}
	return fields, nil
}

// tableView decodes an arrangement for state queries.
type tableView struct {
	codec   *rowstore.Codec
	columns int
}

// ExpiredBefore implements RowView.
func (tableView) ExpiredBefore(operator.Instant) base.Time { return base.NoTime }

// Live implements RowView.
func (tableView) Live(_ []byte, rows *segment.Rows, i int, _ operator.Instant) bool {
	return rows.Cols[0].Ints[i] > 0
}

// Suffix implements RowView. The view has no subkey.
func (tableView) Suffix(any) []byte { return nil }

// Show implements RowView.
func (v tableView) Show(b *batch.Builder, col int, suffix []byte, rows *segment.Rows, i int, _ operator.Instant) error {
	at := make([]int, v.columns)
	for k := range at {
		at[k] = col + k
	}
	b.AppendInt(col+len(at), rows.Cols[0].Ints[i])
	return v.codec.Decode(suffix, b, at)
}

// keepsOf describes the arrangement of an input. The description of its rows begins with prefix.
func keepsOf(prefix string, in operator.RowType) []plan.Retention {
	return []plan.Retention{in.Retention(prefix + in.AllRows())}
}
