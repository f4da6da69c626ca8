package changelog

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// The versions of a table take effect in order of time. If change events have no log positions,
// only their times show that a delete and a version have overtaken each other. A key whose delete
// has a known time therefore keeps a tombstone: an entry without copies, which has that time in
// normalizedTime.
//
// Commit times decide where the events have them. The event time of a row proves less: a
// transaction may delete a row, and then insert it again with an earlier value in that column.

// applyByTime is apply for the plan.Versions of a stream of change events.
func (x *normalize) applyByTime(slot uint32, b *batch.Batch, row int32, op string, out operator.Collector) error {
	v, _ := connectors.ParseChangeVersion(versionAt(b, row))
	last, seen := x.versions.stored(slot)
	if v.HasPosition() || last.HasPosition() || b.Times == nil {
		return x.apply(slot, b, row, op, out)
	}
	own, committed, deleted := base.Time(b.Times[row]), commitTime(v), x.tombstone(slot)
	if op != connectors.OpDelete {
		if own != base.NoTime && max(own, committed) < deleted {
			return x.applyBeforeDelete(slot, b, row, op, out)
		}
		err := x.apply(slot, b, row, op, out)
		if committed != base.NoTime && committed < commitTime(last) {
			x.versions.store(slot, last, seen) // Deletes are compared with the latest commit.
		}
		return err
	}

	switch stored := x.storedTime(slot); {
	case committed != base.NoTime && committed != deleted && *x.copies(slot) == 0:
		// The tombstone has only the latest delete, but this one may end a version that is yet to
		// come.
		if err := x.apply(slot, b, row, op, out); err != nil {
			return err
		}
		x.putTombstone(slot, row, max(deleted, committed))
		x.history.beginDelete(committed)
		return x.emit(slot, -1, noRow, nil, out)
	case committed != base.NoTime && committed < min(stored, commitTime(last)):
		x.history.beginDelete(committed) // It ends an earlier version than the stored row.
		return x.emit(slot, -1, noRow, nil, out)
	case committed != base.NoTime:
		deleted = max(deleted, committed)
	case v.Flags&connectors.Redundant != 0 && deleted != base.NoTime: // it repeats the delete of the tombstone
	case own > stored: // as with the timestamp of a Kafka record; otherwise the time is an estimate
		deleted = max(deleted, own)
	}
	err := x.apply(slot, b, row, op, out)
	if deleted != base.NoTime && *x.copies(slot) == 0 {
		x.putTombstone(slot, row, deleted)
	}
	return err
}

// applyBeforeDelete emits a version that precedes the tombstone of its key, and then repeats the
// delete. The consumer may have forgotten the delete, or have never got it because it had neither
// a row nor a commit time.
func (x *normalize) applyBeforeDelete(slot uint32, b *batch.Batch, row int32, op string, out operator.Collector) error {
	deleted := x.tombstone(slot)
	x.history.precedesDelete = true
	err := x.apply(slot, b, row, op, out)
	x.history.precedesDelete = false
	if err != nil {
		return err
	}
	x.history.beginDelete(deleted)
	err = x.retract(slot, nil, out)
	x.putTombstone(slot, row, deleted)
	return err
}

// tombstone returns the time at which a key was deleted, or base.NoTime if it has no tombstone.
func (x *normalize) tombstone(slot uint32) base.Time {
	if !x.keys.Has(slot) || *x.copies(slot) > 0 {
		return base.NoTime
	}
	return base.Time(x.keys.Cols[normalizedTime].Ints[slot])
}

func (x *normalize) putTombstone(slot uint32, row int32, at base.Time) {
	x.keys.Touch(slot)
	x.rows.PutRow(x.keys.Cols, row, slot)
	x.keys.Cols[normalizedTime].Ints[slot] = int64(at)
}

// commitTime returns the time at which the database made a change, or base.NoTime if that is
// unknown.
func commitTime(v connectors.ChangeVersion) base.Time {
	if v.Millis == 0 {
		return base.NoTime
	}
	return base.Time(v.Millis * 1000)
}
