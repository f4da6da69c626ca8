package external

import (
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// MemoKind calls a function once for all rows with the same arguments, by which its input is keyed.
type MemoKind struct{}

const (
	rowsColumn = iota
	answerColumn
	failureColumn
)

var memoColumns = []arrow.Field{
	{Name: "rows", Type: types.Int64, Nullable: true}, // null if there is no entry
	{Name: "answer", Type: types.Binary, Nullable: true},
	{Name: "failure", Type: types.String, Nullable: true},
}

// Bind implements Kind.
func (MemoKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	out, err := CallKind{}.Bind(n, in)
	out.Keeps = []plan.Retention{{Rows: "each answer while a row has its arguments", Bound: in[0].Size()}}
	return out, err
}

// Tables implements Kind.
func (MemoKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	t := operator.TableOf(n, "memo", "", "answers")
	t.Columns = operator.ColumnsOf(memoColumns)
	t.Terms = []*pb.Term{{Name: "function", Value: n.Spec.Call.Function}}
	return []*pb.Table{t}, nil
}

// View implements Kind.
func (MemoKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != "memo" {
		return nil, operator.UnknownTable(n, t)
	}
	return &operator.View{Values: slices.Clone(memoColumns), Rows: operator.ValueRows{
		Cols: []int{rowsColumn, answerColumn, failureColumn},
		TTLs: slices.Repeat([]operator.TTLView{{Col: -1}}, len(memoColumns)),
	}}, nil
}

// Open implements Kind.
func (MemoKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	c, err := newCaller(n, lane)
	m := &memo{caller: c, keys: lane.Store.Keys(), unused: map[string]uint64{}}
	m.keys.Values(objstate.Spec{Name: n.Spec.Name, Schema: memoColumns})
	return m, err
}

type memo struct {
	*caller
	keys  *objstate.Keys
	slots []uint32
	// unused has the hashes of the keys whose count is zero. Slots would not survive a spill.
	unused map[string]uint64
}

// Batch implements Operator.
func (m *memo) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	m.bind(b)
	if len(m.rows) == 0 { // Slots would take nil for all rows
		return m.emit(b, nil, out)
	}
	m.slots = m.keys.Slots(b.Hashes, b.Keys, m.rows, m.slots)
	m.keys.Touch(m.slots...)
	if err := m.addMissing(); err != nil {
		return err
	}
	answers, columns := make([]udf.Answer, len(m.rows)), m.keys.Cols
	for k, row := range m.rows {
		slot := m.slots[k]
		answers[k] = udf.Answer{Value: columns[answerColumn].Strings[slot], Failure: columns[failureColumn].Strings[slot]}
		count := &columns[rowsColumn].Ints[slot]
		*count += int64(operator.SignAt(b.Signs, row))
		key := b.Keys.At(int(row))
		if *count == 0 {
			m.unused[string(key)] = b.Hashes[row]
		} else {
			delete(m.unused, string(key))
		}
	}
	return m.emit(b, answers, out)
}

// addMissing calls the function for the keys of the batch that have no entry.
func (m *memo) addMissing() error {
	var rows []int32
	var slots []uint32
	columns := m.keys.Cols
	for k, slot := range m.slots {
		if counts := &columns[rowsColumn]; !counts.Valid[slot] {
			counts.Valid[slot], counts.Ints[slot] = true, 0
			rows, slots = append(rows, m.rows[k]), append(slots, slot)
		}
	}
	answers, err := m.call(rows)
	for k, a := range answers {
		// An answer may share its memory with the rest of its batch.
		columns[answerColumn].Strings[slots[k]] = strings.Clone(a.Value)
		columns[failureColumn].Strings[slots[k]] = strings.ToValidUTF8(a.Failure, "\uFFFD")
		columns[answerColumn].Valid[slots[k]], columns[failureColumn].Valid[slots[k]] = true, true
	}
	return err
}

// Flush implements Flusher. It deletes the answers that no row has.
func (m *memo) Flush(operator.Collector) error {
	for part := range slices.Chunk(slices.Sorted(maps.Keys(m.unused)), operator.EvictEvery) {
		keys, hashes := rowkey.Column{Offsets: []int32{0}}, make([]uint64, len(part))
		for i, key := range part {
			keys.Bytes = append(keys.Bytes, key...)
			keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
			hashes[i] = m.unused[key]
		}
		m.slots = m.keys.Slots(hashes, keys, nil, m.slots)
		for _, slot := range m.slots {
			m.keys.Delete(slot)
		}
	}
	m.unused = map[string]uint64{}
	return nil
}

// FlushSome implements Flusher.
func (*memo) FlushSome(operator.Collector) (more bool, err error) { return false, nil }

// FlushEarly implements EarlyFlusher. The operator holds no slots between batches.
func (*memo) FlushEarly(operator.Collector) error { return nil }
