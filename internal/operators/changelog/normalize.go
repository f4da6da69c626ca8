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
	"github.com/sabot-stream/sabot/plan"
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
	versions   *versions         // nil if changes arrive exactly once

	sel   []int32
	slots []uint32
}

// normalizedTime is the table column with the event time.
const normalizedTime = 0

// normalizedColumns returns the table columns that precede the row.
func normalizedColumns(n *plan.Node) []arrow.Field {
	if n.Normalize != nil && n.Normalize.Versioned {
		return []arrow.Field{operator.TimeColumn, versionColumn, operator.CopiesColumn}
	}
	return []arrow.Field{operator.TimeColumn, operator.CopiesColumn}
}

// truncateStep is the number of rows that a truncation retracts before it yields to checkpoints.
const truncateStep = 4096

func newNormalize(n *operator.Node, lane operator.Lane) *normalize {
	own := normalizedColumns(n.Spec)
	x := &normalize{
		duplicates: n.Spec.Normalize.Duplicates,
		keys:       lane.Store.Keys(),
		rows:       rowstore.NewPacked(n.Out.Columns.Fields(), len(own)),
		patched:    rowstore.NewPacked(n.Out.Columns.Fields(), len(own)),
		out:        rowstore.NewChangeBuilder(n.Out),
	}
	x.keys.Values(x.rows.Spec(n.Spec.Name, own...))
	if n.Spec.Normalize.Versioned {
		x.versions = &versions{keys: x.keys, truncated: lane.Truncations}
	}
	return x
}

// Batch implements Operator.
func (x *normalize) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	if b.Truncate != nil {
		return x.truncate(b, out)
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
		if x.versions != nil && !x.versions.admit(slot, op, b.Cols[len(b.Cols)-2].(*array.Binary).Value(int(row))) {
			continue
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
		if *x.copies(slot) == 0 {
			x.remove(slot, row)
		}
	}
	return x.out.Flush(out)
}

// remove frees the state of a key without a row, except for a version that is still needed.
func (x *normalize) remove(slot uint32, row int32) {
	if x.versions != nil && x.versions.stored(slot).HasPosition() {
		x.keys.TouchOne(slot)
		x.rows.PutRow(x.keys.Cols, row, slot) // a delete has nulls outside its key
	} else if x.keys.Has(slot) {
		x.keys.Delete(slot)
	}
}

func (x *normalize) copies(slot uint32) *int64 { return &x.keys.Cols[x.rows.First-1].Ints[slot] }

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
	if x.versions != nil {
		return x.versions.omits(column)
	}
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
			"is missing or was a dead letter: write the value again, or take a new snapshot with --resnapshot")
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
	x.keys.TouchOne(slot)
	*copies--
	return x.emit(slot, -1, out)
}

// truncate retracts the next truncateStep rows, and reports to the source whether more may remain.
// The scan is not checkpointed: after a restart, the source repeats the truncation.
func (x *normalize) truncate(b *batch.Batch, out operator.Collector) error {
	switch {
	case b.TruncateAt != nil:
		x.versions.beginTruncation(b.TruncateAt)
		x.scan = x.keys.Scan()
	case x.scan != nil:
	case x.versions == nil:
		x.scan = x.keys.Scan()
	default: // this lane has finished before the others
		b.Truncate <- false
		return nil
	}
	slots := x.scan.Next(truncateStep)
	if len(slots) == 0 {
		if x.scan = nil; x.versions != nil {
			x.versions.truncating = nil
		}
	}
	for _, slot := range slots {
		if !x.keys.Has(slot) || x.versions != nil && x.versions.survives(slot) {
			continue
		}
		for *x.copies(slot) > 0 {
			if err := x.retract(slot, out); err != nil {
				return err
			}
		}
		x.keys.Delete(slot)
	}
	b.Truncate <- x.scan != nil
	return x.out.Flush(out)
}

func (x *normalize) emit(slot uint32, sign int8, out operator.Collector) error {
	x.rows.AppendRow(x.out.Builder, 0, x.keys.Cols, slot)
	return x.out.Add(sign, x.keys.Cols[normalizedTime].Ints[slot], x.keys.Hash(slot), x.keys.Key(slot), out)
}
