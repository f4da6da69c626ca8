package changelog

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// normalize is changelog normalization, as Flink calls it. A change log identifies the old row of
// an update or delete only by its key, so the operator stores the last row of each key, and
// retracts it with its original values and event time. A table without a key is keyed by the whole
// row, and its duplicates are counted.
//
// A row with invalid values is stored like any other, and emitted in a batch of its own, with
// batch.Batch.Invalid. Its failure can thus be retracted, and concerns only some of the consumers.
type normalize struct {
	operator.Forward
	spec     *plan.NormalizeSpec
	table    string // for messages
	keys     *objstate.KeyRows
	columns  []arrow.Field // of the table
	fieldOf  []int         // by column: its field in rows
	rows     *rowstore.Rows
	patched  *rowstore.Rows // like rows, but bound to the row that patch has completed
	out      *emittedRows
	scan     *objstate.KeyScan // of a truncation in progress
	versions *versions         // nil if changes arrive exactly once
	history  *historyWriter    // takes the place of out; nil if the output is a changelog

	sel   []int32
	slots []uint32

	gapsColumn int // the index of changecodec.GapsColumn in the input
}

// normalizedTime is the table column with the event time.
const normalizedTime = 0

// normalizedColumns returns the table columns that precede the row.
func normalizedColumns(n *plan.Node) []arrow.Field {
	if spec := n.Normalization(); spec != nil && spec.Versioned {
		return []arrow.Field{operator.TimeColumn, versionColumn, invalidColumn, operator.CopiesColumn}
	}
	return []arrow.Field{operator.TimeColumn, invalidColumn, operator.CopiesColumn}
}

// TruncateStep is the number of rows that a truncation retracts before it yields to checkpoints.
const TruncateStep = 4096

func newNormalize(n *operator.Node, lane operator.Lane) (*normalize, error) {
	layout, err := layoutOf(n)
	if err != nil {
		return nil, err
	}
	own := normalizedColumns(n.Spec)
	x := &normalize{
		spec:    n.Spec.Normalization(),
		table:   lane.Table,
		columns: tableColumns(n),
		fieldOf: layout.fieldOf,
		rows:    layout.packed(len(own)),
		patched: layout.packed(len(own)),

		gapsColumn: n.In[0].Columns.FieldIndices(changecodec.GapsColumn)[0],
	}
	x.keys = lane.Store.KeyRows(x.rows.Spec(n.Spec.Name, own...))
	if n.Spec.History != nil {
		x.history = newHistoryWriter(n, x.rows)
	} else {
		x.out = newEmittedRows(x.rows, x.keys, n.Out)
	}
	if x.spec.Versioned {
		x.keys.Cols[normalizedVersion].UseArena() // saves an allocation for each change
		x.versions = &versions{keys: x.keys, truncated: lane.Truncations}
	}
	return x, nil
}

// Batch implements Operator.
func (x *normalize) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	step := x.applyAll
	if b.Truncate != nil {
		step = x.truncate
	}
	if x.out != nil {
		x.out.input = b
		defer func() { x.out.input = nil }()
	}
	if err := step(b, out); err != nil {
		return err
	}
	err := x.flush(out) // it needs the keys of the step
	x.keys.Write()
	return err
}

// applyAll reads the stored rows of a batch's keys, and applies its changes in their order.
func (x *normalize) applyAll(b *batch.Batch, out operator.Collector) error {
	ops := b.Cols[len(b.Cols)-1].(*array.String)
	x.sel = operator.Selected(b, x.sel)
	x.slots = x.keys.Read(b.Hashes, b.Keys, b.Sel, x.slots)
	x.rows.Bind(b.Cols)
	apply := x.apply
	if x.spec.As == plan.Versions && x.spec.Versioned {
		apply = x.applyByTime
	}
	for k, row := range x.sel {
		if err := apply(x.slots[k], b, row, ops.Value(int(row)), out); err != nil {
			return err
		}
	}
	return nil
}

// versionAt returns the encoded connectors.ChangeVersion of a row.
func versionAt(b *batch.Batch, row int32) []byte {
	return b.Cols[len(b.Cols)-2].(*array.Binary).Value(int(row))
}

// apply makes a change the latest of its key, unless it is redelivered.
func (x *normalize) apply(slot uint32, b *batch.Batch, row int32, op string, out operator.Collector) (err error) {
	if x.versions != nil && !x.versions.admit(slot, op, versionAt(b, row), out) {
		return nil
	}
	var time int64
	if x.history != nil {
		time = x.history.begin(b, int(row), op, x.storedTime(slot))
	} else if b.Times != nil {
		time = b.Times[row]
	}
	switch gaps := changecodec.GapsAt(b.Cols[x.gapsColumn].(*array.Binary), int(row)); {
	case op == connectors.OpDelete:
		err = x.retract(slot, gaps.Invalid, out)
	case op == connectors.OpInsert && x.spec.ChecksKey && *x.copies(slot) > 0:
		err = base.WithKind(base.Invalid,
			fmt.Errorf("source %q has several rows with the same key: remove the key "+
				"from the source, or remove the duplicates from its table; then start the job with --resnapshot %s",
				x.table, x.table))
	case op == connectors.OpUpdate && len(gaps.Omitted) > 0:
		err = x.patch(slot, b, row, time, gaps, out)
	default:
		err = x.upsert(x.rows, slot, row, time, gaps.Invalid, out)
	}
	if err == nil && *x.copies(slot) == 0 {
		x.remove(slot, row)
	}
	return err
}

// remove frees the state of a key without a row, except for a version that is still needed.
func (x *normalize) remove(slot uint32, row int32) {
	if x.versions != nil && x.versions.hasPosition(slot) {
		x.keys.Touch(slot)
		x.rows.PutRow(x.keys.Cols, row, slot) // a delete has nulls outside its key
	} else if x.keys.Has(slot) {
		x.keys.Delete(slot)
	}
}

// flush emits the buffered rows, if any.
func (x *normalize) flush(out operator.Collector) error {
	if x.history != nil {
		return x.history.out.Flush(out)
	}
	return x.out.flush(out)
}

// storedTime returns the event time of a key's row, or base.NoTime if it has none. For
// plan.Versions, it is the highest time that the row has had.
func (x *normalize) storedTime(slot uint32) base.Time {
	if *x.copies(slot) == 0 {
		return base.NoTime
	}
	return base.Time(x.keys.Cols[normalizedTime].Ints[slot])
}

func (x *normalize) copies(slot uint32) *int64 { return &x.keys.Cols[x.rows.First-1].Ints[slot] }

func (x *normalize) invalid() *objstate.Column { return &x.keys.Cols[x.rows.First-2] }

// upsert stores and emits a row of the bound columns.
func (x *normalize) upsert(in *rowstore.Rows, slot uint32, row int32, time int64, invalid []connectors.Invalid,
	out operator.Collector) error {
	copies := x.copies(slot)
	if *copies > 0 && !x.spec.Duplicates {
		// Perhaps only columns that the job does not read have changed.
		if x.spec.As != plan.Changes && in.Same(x.keys.Cols, slot, row) && x.sameInvalid(slot, invalid) {
			return nil
		}
		if err := x.retract(slot, nil, out); err != nil {
			return err
		}
	}
	x.keys.Touch(slot)
	*copies++
	if *copies == 1 {
		in.PutRow(x.keys.Cols, row, slot)
	}
	// Of several copies, the first may have been too far ahead of the clock.
	if stored := &x.keys.Cols[normalizedTime].Ints[slot]; *copies == 1 || base.Time(*stored) == base.NoTime {
		*stored = time
	}
	if invalid != nil {
		invalidAt(x.invalid(), slot).with(invalid).store(x.invalid(), slot)
	}
	if in != x.rows || *copies > 1 { // the row has been patched, or is represented by its first copy
		row = noRow
	}
	return x.emit(slot, 1, row, invalid, out)
}

func (x *normalize) sameInvalid(slot uint32, invalid []connectors.Invalid) bool {
	stored := invalidAt(x.invalid(), slot).first()
	return len(stored) == len(invalid) && (stored == nil || reflect.DeepEqual(stored, invalid))
}

// patch applies an update that omits unchanged values, which it takes from the stored row.
func (x *normalize) patch(slot uint32, b *batch.Batch, row int32, time int64, gaps connectors.Gaps,
	out operator.Collector) error {
	invalid := gaps.Invalid
	var stored []arrow.Array
	if *x.copies(slot) > 0 {
		stored = x.rows.TakeFields(x.fieldOf, x.keys.Cols, []uint32{slot})
	} else {
		for _, f := range x.columns {
			stored = append(stored, batch.Nulls(f.Type, 1))
		}
	}
	patched := make([]arrow.Array, len(stored))
	var omitted []string
	for c := range stored {
		defer stored[c].Release()
		if slices.Contains(gaps.Omitted, c) {
			patched[c], omitted = stored[c], append(omitted, x.columns[c].Name)
			continue
		}
		patched[c] = array.NewSlice(b.Cols[c], int64(row), int64(row)+1)
		defer patched[c].Release()
	}
	if *x.copies(slot) == 0 {
		invalid = append(invalid, connectors.Invalid{Columns: omitted, Reason: "the update omits an unchanged large " +
			"value, and the previous version of the row is missing: write the value again, or take a new snapshot " +
			"with --resnapshot " + x.table})
	}
	// An omitted value that was invalid still is.
	for _, was := range invalidAt(x.invalid(), slot).first() {
		was.Columns = slices.DeleteFunc(was.Columns, func(c string) bool { return !slices.Contains(omitted, c) })
		if len(was.Columns) > 0 {
			invalid = append(invalid, was)
		}
	}
	x.patched.Bind(patched)
	return x.upsert(x.patched, slot, 0, time, invalid, out)
}

// retract removes one copy of a key's row, preferably one with the given invalid values. There is none
// if the row was a dead letter.
func (x *normalize) retract(slot uint32, invalid []connectors.Invalid, out operator.Collector) error {
	copies := x.copies(slot)
	if *copies == 0 {
		return nil
	}
	x.keys.Touch(slot)
	var had []connectors.Invalid
	if rows := invalidAt(x.invalid(), slot); rows != nil {
		rows, had = rows.without(invalid, *copies)
		rows.store(x.invalid(), slot)
	}
	*copies--
	return x.emit(slot, -1, noRow, had, out)
}

// truncate retracts the next TruncateStep rows, and reports to the source whether more may remain.
// The scan is not checkpointed: after a restart, the source repeats the truncation.
func (x *normalize) truncate(b *batch.Batch, out operator.Collector) error {
	if b.TruncateAt != nil {
		if x.history != nil {
			x.history.noteTruncation(b.TruncateAt, x.spec.Versioned)
		}
		if x.versions != nil {
			x.versions.beginTruncation(b.TruncateAt)
		}
		x.scan = x.keys.Scan()
	}
	if x.scan == nil { // this lane has finished before the others
		b.Truncate <- false
		return nil
	}
	slots := x.scan.Next(TruncateStep)
	if len(slots) == 0 {
		x.scan = nil
		if x.versions != nil {
			x.versions.truncating = nil
		}
	}
	for _, slot := range slots {
		if !x.keys.Has(slot) || (x.versions != nil && x.versions.survives(slot)) {
			continue
		}
		if x.history != nil {
			x.history.beginTruncated(x.storedTime(slot))
		}
		for *x.copies(slot) > 0 {
			if err := x.retract(slot, nil, out); err != nil {
				return err
			}
		}
		x.keys.Delete(slot)
	}
	b.Truncate <- x.scan != nil
	return nil
}

// IsTruncating reports whether an operator is in the middle of retracting all of its rows.
func IsTruncating(op operator.Operator) bool {
	x, ok := op.(*normalize)
	return ok && x.scan != nil
}

// emit inserts or retracts the row in a slot. row is the input row that it came from, or noRow.
func (x *normalize) emit(slot uint32, sign int8, row int32, invalid []connectors.Invalid,
	out operator.Collector) error {
	if x.history != nil {
		return x.history.emit(x.keys, slot, sign, invalid, out)
	}
	if invalid != nil {
		if err := x.flush(out); err != nil { // consumers may rely on the order of a key's changes
			return err
		}
		x.out.add(slot, sign, noRow)
		return x.out.flush(markInvalid{out, invalid})
	}
	x.out.add(slot, sign, row)
	if x.out.full() {
		return x.flush(out)
	}
	return nil
}

// Replay implements operator.Replayer.
func (x *normalize) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	r := newReplay(x.rows, operator.RowType{Columns: x.out.builder.Schema}, out)
	end, err = x.keys.Slice(lo, hi, func(row objstate.Row) error {
		valid := row.Cols[x.rows.First-1].Ints[row.Index]
		for _, invalid := range invalidAt(&row.Cols[x.rows.First-2], row.Index) {
			valid -= invalid.Copies
			if err := r.emit(row, invalid.Copies, invalid.Values); err != nil {
				return err
			}
		}
		return r.emit(row, valid, nil)
	})
	if err != nil {
		return lo, err
	}
	return end, r.flush()
}
