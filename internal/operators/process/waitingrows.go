package process

import (
	"encoding/binary"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// waitingRows is the checkpointed part of the reorder buffer. A row with event time t is stored at
// t+1, so it becomes due only when no other row with time t can arrive. Duplicate rows share an
// entry.
type waitingRows struct {
	*objstate.TimedEntries
	keys    *objstate.Keys
	content *rowstore.Codec
	slots   []uint32
	encoded rowkey.Column
	id      [8]byte
}

// waitingTable is both the kind and the name suffix of the reorder buffer's table.
const waitingTable = "waiting"

// waitingSchema describes an entry: the encoded row and its count.
var waitingSchema = segment.Schema{{Name: "row", Type: arrow.BinaryTypes.Binary}, {Name: "copies", Type: types.Int64}}

// waitingWidth is the width of the narrowest periods of waiting rows, in microseconds. Most rows
// wait for less than a minute.
const waitingWidth = 60_000_000

func newWaitingRows(keys *objstate.Keys, operator string, columns []arrow.Field) (*waitingRows, error) {
	content, err := rowstore.NewCodec(columns)
	return &waitingRows{
		TimedEntries: keys.TimedEntries(objstate.Spec{Name: operator + "." + waitingTable, Schema: waitingSchema},
			waitingWidth, 0),
		keys:    keys,
		content: content,
	}, err
}

// add stores the selected rows of a batch.
func (w *waitingRows) add(b *batch.Batch) {
	w.slots = w.keys.Slots(b.Hashes, b.Keys, b.Sel, w.slots)
	w.content.Encode(b.Cols, b.Sel, &w.encoded)
	rows, copies := &w.Cols[0], &w.Cols[1]
	for k, slot := range w.slots {
		row := w.encoded.At(k)
		// Rows with the same key and time are identified by their hash. Linear probing resolves
		// collisions.
		for id := rowkey.HashOf(row); ; id++ {
			binary.BigEndian.PutUint64(w.id[:], id)
			x := w.Put(slot, base.Time(b.Times[b.Sel[k]])+1, w.id[:])
			if copies.Ints[x] == 0 {
				rows.Strings[x] = string(row)
			} else if rows.Strings[x] != string(row) {
				continue
			}
			copies.Ints[x]++
			break
		}
	}
}

// rowBuilder decodes stored rows into a batch.
type rowBuilder struct {
	waiting *waitingRows
	schema  *arrow.Schema
	columns *batch.Builder
	places  []int // the identity mapping of columns
	data    batch.Rows
}

func newRowBuilder(w *waitingRows, schema *arrow.Schema) *rowBuilder {
	b := &rowBuilder{waiting: w, schema: schema, columns: batch.NewBuilder(schema)}
	for i := range schema.NumFields() {
		b.places = append(b.places, i)
	}
	return b
}

// add appends the rows of an entry.
func (b *rowBuilder) add(slot, x uint32) error {
	w := b.waiting
	row, at := []byte(w.Cols[0].Strings[x]), w.Time(x)-1
	for range w.Cols[1].Ints[x] {
		if err := w.content.Decode(row, b.columns, b.places); err != nil {
			return fmt.Errorf("decode the buffered row at %s: %w", at.UTC(), err)
		}
		b.data.Add(int64(at), w.keys.Hash(slot), w.keys.Key(slot))
	}
	return nil
}

// full reports whether the collected rows fill a batch.
func (b *rowBuilder) full() bool { return operator.BatchFull(b.columns.Len(), b.columns.StringBytes()) }

// take returns the collected rows, or nil if there are none.
func (b *rowBuilder) take() *batch.Batch {
	n := b.columns.Len()
	if n == 0 {
		return nil
	}
	out := batch.New(b.schema, b.columns.Build(), n, nil)
	out.Rows, b.data = b.data, batch.Rows{}
	return out
}
