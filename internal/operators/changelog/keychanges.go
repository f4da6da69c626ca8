package changelog

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// upsertBuffer converts retractions to upserts. It buffers all changes until the barrier, and then
// emits at most one insert, update or delete per key, except as in respellsKey and for duplicates. It has
// no checkpointed state.
//
// If a sink applied each retraction and insert as it came, their order would matter, and a reader
// could find a row missing in the middle of an update.
type upsertBuffer struct {
	operator.Forward
	name           string
	key            []string
	spelled        []int // the key fields whose equal values may be written differently
	rows           *rowstore.Rows
	out            *rowstore.ChangeBuilder
	buffer         *rowstore.Buffer // the rows of all changes
	signs          []int8           // by change
	rowHashes      []uint64         // by change
	keys           rowkey.Column
	keyHashes      []uint64 // by change
	sel            []int32
	batchHashes    []uint64
	slots          []uint32
	order          []uint32
	removed, added []uint32 // the net changes of one key

	// duplicates is set if the resultWriter accepts several rows with the same key. The position of an
	// update or delete is then the hash of the row that it removes.
	duplicates bool
	// replaces is set if an insert may replace a row that was not retracted; see RowType.Forgets.
	replaces bool

	store *objstate.Store // only for its memory limit
	bytes int64           // of the changes in memory
	file  *spillFile      // nil: all changes are in memory
}

func newUpsertBuffer(n *operator.Node, store *objstate.Store) *upsertBuffer {
	c := &upsertBuffer{name: n.In[0].From, key: n.Spec.Changes.Key, out: rowstore.NewChangeBuilder(n.Out), store: store}
	c.rows = rowstore.NewColumnar(n.In[0].Columns.Fields(), 0)
	c.buffer = rowstore.NewBuffer(c.rows.Schema())
	c.keys.Offsets = []int32{0}
	c.replaces = n.In[0].Forgets != ""
	for i, f := range c.rows.Fields {
		if slices.Contains(c.key, f.Name) && types.HasSpellings(f.Type) {
			c.spelled = append(c.spelled, i)
		}
	}
	return c
}

// Batch implements Operator.
func (c *upsertBuffer) Batch(_ int, b *batch.Batch, _ operator.Collector) error {
	defer b.Release()
	c.sel = operator.Selected(b, c.sel)
	c.rows.Bind(b.Cols)
	c.batchHashes = c.rows.Hashes(c.sel, c.batchHashes)
	from := c.buffer.N
	c.buffer.Extend(len(c.sel))
	c.slots = c.slots[:0]
	for k, row := range c.sel {
		sign := int8(1)
		if b.Signs != nil {
			sign = b.Signs[row]
		}
		c.slots = append(c.slots, uint32(from+k))
		c.record(sign, c.batchHashes[k], b.Hashes[row], b.Keys.At(int(row)))
	}
	c.rows.Put(c.buffer.Cols, c.sel, c.slots)
	const usualRow, minSpill = 192, 1 << 20
	if c.bytes += b.Bytes(); c.store != nil && c.bytes > minSpill && c.bytes/usualRow > c.store.RowBudget() {
		return c.spill()
	}
	return nil
}

// record appends the metadata of a change. The caller appends its row to the buffer.
func (c *upsertBuffer) record(sign int8, rowHash, keyHash uint64, key []byte) {
	c.signs = append(c.signs, sign)
	c.rowHashes, c.keyHashes = append(c.rowHashes, rowHash), append(c.keyHashes, keyHash)
	c.keys.Bytes = append(c.keys.Bytes, key...)
	c.keys.Offsets = append(c.keys.Offsets, int32(len(c.keys.Bytes)))
	c.bytes += int64(48 + len(key))
}

// Buffered implements Buffering.
func (c *upsertBuffer) Buffered() int64 { return c.bytes }

// FlushSome implements Flusher. A key has one change for each checkpoint, so all changes wait for
// the barrier.
func (c *upsertBuffer) FlushSome(operator.Collector) (more bool, err error) { return false, nil }

// Flush implements Flusher.
func (c *upsertBuffer) Flush(out operator.Collector) error {
	emit := c.emitBuffered
	if c.file != nil {
		emit = c.emitSpilled
	}
	if err := emit(out); err != nil {
		return err
	}
	return c.out.Flush(out)
}

// emitBuffered emits the net changes of the keys in memory, and removes them.
func (c *upsertBuffer) emitBuffered(out operator.Collector) error {
	c.order = c.order[:0]
	for i := range c.signs {
		c.order = append(c.order, uint32(i))
	}
	slices.SortFunc(c.order, func(a, b uint32) int {
		return cmp.Or(c.compareKeys(a, b), cmp.Compare(c.rowHashes[a], c.rowHashes[b]), cmp.Compare(a, b))
	})
	for from, to := 0, 0; from < len(c.order); from = to {
		for to = from + 1; to < len(c.order) && c.compareKeys(c.order[from], c.order[to]) == 0; to++ {
		}
		if err := c.emitKey(c.order[from:to], out); err != nil {
			return err
		}
	}
	c.reset()
	return nil
}

// reset removes all changes from memory.
func (c *upsertBuffer) reset() {
	c.buffer.Reset()
	c.signs, c.rowHashes, c.keyHashes = c.signs[:0], c.rowHashes[:0], c.keyHashes[:0]
	c.keys = rowkey.Column{Offsets: c.keys.Offsets[:1], Bytes: c.keys.Bytes[:0]}
	c.bytes = 0
}

func (c *upsertBuffer) compareKeys(a, b uint32) int {
	if d := cmp.Compare(c.keyHashes[a], c.keyHashes[b]); d != 0 {
		return d
	}
	return bytes.Compare(c.keys.At(int(a)), c.keys.At(int(b)))
}

// emitKey emits the net change of one key. Its changes must be sorted by row hash.
func (c *upsertBuffer) emitKey(changes []uint32, out operator.Collector) error {
	if c.replaces {
		return c.emitLast(changes, out)
	}
	c.consolidate(changes)
	removed, added := c.removed, c.added
	if !c.duplicates {
		if len(added) > 1 {
			return duplicateKey(c.name, c.key, c.rows, rowstore.Ref{Cols: c.buffer.Cols, At: added[0]})
		}
		removed = removed[:min(1, len(removed))]
	}
	if len(removed) > 0 && len(added) > 0 && !c.respellsKey(removed[0], added[0]) {
		if err := c.emit(connectors.OpUpdate, added[0], removed[0], out); err != nil {
			return err
		}
		removed, added = removed[1:], added[1:]
	}
	for _, row := range removed {
		if err := c.emit(connectors.OpDelete, row, row, out); err != nil {
			return err
		}
	}
	for _, row := range added {
		if err := c.emit(connectors.OpInsert, row, row, out); err != nil {
			return err
		}
	}
	return nil
}

// emitLast is emitKey for changes whose signs need not add up. The key is an upsert key, so they
// have arrived in order, and the last one decides.
func (c *upsertBuffer) emitLast(changes []uint32, out operator.Collector) error {
	first, last := slices.Min(changes), slices.Max(changes)
	switch {
	case c.signs[last] < 0:
		return c.emit(connectors.OpDelete, last, last, out)
	case c.signs[first] > 0:
		return c.emit(connectors.OpInsert, last, last, out)
	case rowstore.SameRow(c.buffer.Cols, first, c.buffer.Cols, last, 0):
		return nil
	}
	return c.emit(connectors.OpUpdate, last, first, out)
}

// consolidate sums the signs of each distinct row into c.removed and c.added. The key's old row ends
// up negative and its new row positive, while intermediate versions cancel out.
func (c *upsertBuffer) consolidate(changes []uint32) {
	c.removed, c.added = c.removed[:0], c.added[:0]
	for k, i := range changes {
		sum := 0
		for j, x := range changes[k:] { // equal rows are adjacent unless hashes collide
			if c.rowHashes[x] != c.rowHashes[i] {
				break
			}
			if c.signs[x] != 0 && (j == 0 || rowstore.SameRow(c.buffer.Cols, i, c.buffer.Cols, x, 0)) {
				sum += int(c.signs[x])
				c.signs[x] = 0
			}
		}
		for range -sum {
			c.removed = append(c.removed, i)
		}
		for range sum {
			c.added = append(c.added, i)
		}
	}
}

// respellsKey reports whether two changes write their equal keys differently, as in 1 mon and 30 days. A sink
// that stores keys as text would keep both rows.
func (c *upsertBuffer) respellsKey(a, b uint32) bool {
	return slices.ContainsFunc(c.spelled, func(field int) bool {
		x := c.rows.Value(rowstore.Ref{Cols: c.buffer.Cols, At: a}, field)
		y := c.rows.Value(rowstore.Ref{Cols: c.buffer.Cols, At: b}, field)
		return rowstore.CompareSpellings(x, y) != 0
	})
}

// emit emits a row with its operation. was is the row that the operation removes, if it removes any.
func (c *upsertBuffer) emit(op string, row, was uint32, out operator.Collector) error {
	c.rows.AppendTo(c.out.Builder, 0, c.buffer.Cols, []uint32{row})
	c.out.AppendString(len(c.rows.Fields), op)
	if c.duplicates {
		c.out.AddPosition(int64(c.rowHashes[was]))
	}
	return c.out.Add(1, 0, c.keyHashes[row], c.keys.At(int(row)), out)
}

// duplicateKey returns the error for a row that shares the key of a sink with another row.
func duplicateKey(result string, key []string, rows *rowstore.Rows, row rowstore.Ref) error {
	values := slices.Clone(key)
	for i, name := range key {
		k := slices.IndexFunc(rows.Fields, func(f arrow.Field) bool { return f.Name == name })
		switch v := rows.Value(row, k); {
		case v.Kind == rowstore.StringValue:
			values[i] += fmt.Sprintf(" = %q", v.S)
		case v.Kind == rowstore.IntValue && arrow.IsSignedInteger(rows.Fields[k].Type.ID()):
			values[i] += fmt.Sprintf(" = %d", v.I)
		}
	}
	return base.WithKind(base.Invalid, fmt.Errorf("the result %q has several rows with the same key (%s), of which a "+
		"sink could keep only one: use a key that identifies the rows, or correct them at their source", result, strings.Join(values, ", ")))
}
