package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// With plan.JoinSpec.Change, the right input of an asOf is the history of a table. The times of a
// key's changes need not ascend. A key buffers at most one change for each time, because the serial
// numbers that order the rows of one time do not survive a restart.

// addVersions stores a batch of the history, whose stored columns are cols.
func (a *asOf) addVersions(b *batch.Batch, cols []arrow.Array, out operator.Collector) error {
	buffered := &a.inputs[1]
	buffered.rows.Bind(cols)
	a.latest.rows.Bind(cols)
	buffered.table.Prefetch(a.slots, nil)
	isNull := nullKeys(b, a.key)
	for k, row := range operator.Selected(b, nil) {
		if isNull != nil && isNull(row) {
			continue
		}
		slot, at := a.slots[k], base.Time(b.Times[row])
		op := buffered.rows.Value(rowstore.Ref{At: uint32(row)}, a.change).S
		a.supersede(slot, at, op == connectors.OpInsert)
		if at+1 > objstate.ExpiredAt(a.watermark, 0) && (a.closed == base.NoTime || !a.behindEnd(1, slot, at)) {
			buffered.rows.PutRow(buffered.table.Cols, row, buffered.table.AppendAt(slot, at+1))
			continue
		}
		a.applyLate(slot, row, at)
		if op == connectors.OpDelete { // an update has both, and counts once
			continue
		}
		if err := out.Missed(b, int(row), true); err != nil {
			return err
		}
	}
	return nil
}

// supersede removes the buffered changes that a new one overrules: any with the same time and,
// if it is an insert, the later deletes. The time of a delete may be an estimate, which must not
// hide a row that exists. A version that is known to be older than those deletes is an update.
func (a *asOf) supersede(slot uint32, at base.Time, isInsert bool) {
	buffered := &a.inputs[1]
	for c := buffered.table.From(slot, at+1); c.Valid() && (c.Time() == at+1 || isInsert); c.Next() {
		if c.Time() == at+1 || a.isDelete(buffered.rows, rowstore.Ref{Cols: buffered.table.Cols, At: c.Row()}) {
			buffered.table.Delete(c.Row())
		}
	}
}

// applyLate makes a row of the bound batch the latest version of its key, unless that has a later
// one. Results that have been emitted stay as they are, but dropping the row would make all further
// ones wrong too.
func (a *asOf) applyLate(slot uint32, row int32, at base.Time) {
	entries := a.latest.entries
	if e := entries.First(slot); e != objstate.NoSlot && a.timeOfLatest(e) > at && !a.isLatestDeleted(e) {
		return
	}
	e := entries.Put(slot, nil)
	a.latest.rows.PutRow(entries.Cols, row, e)
	entries.Cols[0].Ints[e] = int64(at)
	a.dropIfDeleted(slot)
}

// dropIfDeleted frees the latest version of a key if it is a delete.
func (a *asOf) dropIfDeleted(slot uint32) {
	if a.change < 0 {
		return
	}
	if e := a.latest.entries.First(slot); e != objstate.NoSlot && a.isLatestDeleted(e) {
		a.latest.entries.Delete(e)
	}
}

func (a *asOf) isLatestDeleted(e uint32) bool {
	return a.change >= 0 && a.isDelete(a.latest.rows, rowstore.Ref{Cols: a.latest.entries.Cols, At: e})
}

func (a *asOf) isDelete(rows *rowstore.Rows, r rowstore.Ref) bool {
	return rows.Value(r, a.change).S == connectors.OpDelete
}
