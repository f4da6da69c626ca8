package changelog

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// normalize is changelog normalization, as Flink calls it. A change log identifies the old row of
// an update or delete only by its key, so the operator stores the last row of each key, and
// retracts it with its original values and event time. A table without a key is keyed by the whole
// row, and its duplicates are counted.
type normalize struct {
	operator.Forward
	duplicates bool
	keys       *objstate.Keys
	rows       *rowstore.Rows
	patched    *rowstore.Rows // like rows, but bound to the row that patch has completed
	out        *rowstore.ChangeBuilder
	scan       *objstate.KeyScan // of a truncation in progress

	sel   []int32
	slots []uint32
}

// The columns of the operator's table.
const normalizedTime, normalizedCopies, normalizedRow = 0, 1, 2

// truncateStep is the number of rows that a truncation retracts before it yields to checkpoints.
const truncateStep = 4096

func newNormalize(n *operator.Node, lane operator.Lane) *normalize {
	x := &normalize{
		duplicates: n.Spec.Normalize.Duplicates,
		keys:       lane.Store.Keys(),
		rows:       rowstore.NewPacked(n.Out.Columns.Fields(), normalizedRow),
		patched:    rowstore.NewPacked(n.Out.Columns.Fields(), normalizedRow),
		out:        rowstore.NewChangeBuilder(n.Out),
	}
	x.keys.Values(x.rows.Spec(n.Spec.Name, operator.TimeColumn, operator.CopiesColumn))
	return x
}

// Batch implements Operator.
func (x *normalize) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	if b.Truncate != nil {
		return x.truncate(b.Truncate, out)
	}
	ops := b.Cols[len(b.Cols)-1].(*array.String)
	x.sel = operator.Selected(b, x.sel)
	// Resolve all keys at once, so that evicted rows are loaded in one batched lookup.
	x.slots = x.keys.Slots(b.Hashes, b.Keys, b.Sel, x.slots)
	x.rows.Bind(b.Cols)
	for k, row := range x.sel {
		slot, op, time := x.slots[k], ops.Value(int(row)), int64(0)
		if b.Times != nil {
			time = b.Times[row]
		}
		var err error
		// Deletes come first. They need no valid event time, because a retraction uses the stored
		// time.
		switch {
		case op == connectors.OpDelete:
			err = x.retract(slot, out)
		case base.Time(time) == base.NoTime: // the source has made the new row a dead letter
			if !x.duplicates {
				err = x.retract(slot, out)
			}
		case op == connectors.OpUpdate && x.omitsValues(row):
			err = x.patch(slot, b, row, time, out)
		default:
			err = x.upsert(x.rows, slot, row, time, out)
		}
		if err != nil {
			return err
		}
	}
	return x.out.Flush(out)
}

func (x *normalize) copies(slot uint32) *int64 { return &x.keys.Cols[normalizedCopies].Ints[slot] }

// upsert stores and emits a row of the bound columns.
func (x *normalize) upsert(in *rowstore.Rows, slot uint32, row int32, time int64, out operator.Collector) error {
	copies := x.copies(slot)
	if *copies > 0 && !x.duplicates {
		if in.Same(x.keys.Cols, slot, row) { // only columns that the job does not read have changed
			return nil
		}
		if err := x.emit(slot, -1, out); err != nil {
			return err
		}
		*copies = 0
	}
	x.keys.TouchOne(slot)
	if *copies++; *copies == 1 {
		in.PutRow(x.keys.Cols, row, slot)
		x.keys.Cols[normalizedTime].Ints[slot] = time
	}
	return x.emit(slot, 1, out)
}

func (x *normalize) unchanged(column int, row int32) bool {
	v := x.rows.Input(column)
	return v.Layout == types.Bytes && v.String(int(row)) == connectors.Unchanged
}

func (x *normalize) omitsValues(row int32) bool {
	for c := range x.rows.Fields {
		if x.unchanged(c, row) {
			return true
		}
	}
	return false
}

// patch applies an update that omits unchanged values, which it takes from the stored row.
func (x *normalize) patch(slot uint32, b *batch.Batch, row int32, time int64, out operator.Collector) error {
	if *x.copies(slot) == 0 {
		return out.Dead(b, int(row), "the update omits an unchanged large value, and the previous version of the row "+
			"was a dead letter: write the value again, or take a new snapshot with --resnapshot")
	}
	stored := x.rows.Take(x.keys.Cols, []uint32{slot})
	patched := make([]arrow.Array, len(stored))
	for c := range stored {
		defer stored[c].Release()
		if patched[c] = stored[c]; !x.unchanged(c, row) {
			patched[c] = array.NewSlice(b.Cols[c], int64(row), int64(row)+1)
			defer patched[c].Release()
		}
	}
	x.patched.Bind(patched)
	return x.upsert(x.patched, slot, 0, time, out)
}

// retract removes one copy of a key's row. There is none if the row was a dead letter.
func (x *normalize) retract(slot uint32, out operator.Collector) error {
	copies := x.copies(slot)
	if *copies == 0 {
		return nil
	}
	err := x.emit(slot, -1, out)
	if *copies--; *copies == 0 {
		x.keys.Delete(slot)
	} else {
		x.keys.TouchOne(slot)
	}
	return err
}

// truncate retracts the next truncateStep rows, and reports to the source whether more may remain.
// The scan is not checkpointed: after a restart, the source repeats the truncation.
func (x *normalize) truncate(more chan<- bool, out operator.Collector) error {
	if x.scan == nil {
		x.scan = x.keys.Scan()
	}
	slots := x.scan.Next(truncateStep)
	if len(slots) == 0 {
		x.scan = nil
	}
	for _, slot := range slots {
		for *x.copies(slot) > 0 {
			if err := x.retract(slot, out); err != nil {
				return err
			}
		}
	}
	more <- x.scan != nil
	return x.out.Flush(out)
}

func (x *normalize) emit(slot uint32, sign int8, out operator.Collector) error {
	x.rows.AppendRow(x.out.Builder, 0, x.keys.Cols, slot)
	return x.out.Add(sign, x.keys.Cols[normalizedTime].Ints[slot], x.keys.Hash(slot), x.keys.Key(slot), out)
}
