package join

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// batchLog indexes short-lived rows lazily. Most rows of an interval join expire without a match,
// so the log keeps them in their input batches and saves an insert and a delete for each.
//
// When the other side probes, the log scans its key hashes and promotes possible matches to table
// entries. A batch that is scanned often is promoted as a whole.
//
// If the other side has a unique key, rows only wait for their one partner. They are then replayed
// as probes after each batch of that side, and are rarely promoted.
//
// Snapshots write logged rows like entries, so the stored state is the same without a log.
type batchLog struct {
	s         *joinState
	after     base.Time // see expiry.after
	watermark base.Time
	replays   bool // the other side has a unique key
	batches   []*loggedBatch
	slots     []uint32
	rows      []int32
}

// loggedBatch is an input batch that the log retains.
type loggedBatch struct {
	*batch.Batch
	rows    []int32   // not yet promoted; copy-on-write, because a snapshot may be reading it
	last    base.Time // latest expiry time
	scans   int       // probe rows that have scanned the batch, or the number of replays
	number  uint64    // sequence number of row 0
	written bool      // by a snapshot
}

const (
	// maxScans is the number of probe rows after which a batch is promoted.
	maxScans = 16
	// maxReplays is the number of replays after which a batch is promoted.
	maxReplays = 4
)

// newBatchLog returns an empty log for side s, for which joinPlan.canLog must hold.
func newBatchLog(s *joinState, watermark base.Time) *batchLog {
	l := &batchLog{s: s, after: s.expiry.after, watermark: watermark, replays: s.uniquePartner}
	s.expires.AttachLog(l)
	return l
}

// until returns a row's expiry time.
func (l *batchLog) until(b *loggedBatch, row int32) base.Time {
	return base.Time(b.Times[row]) + l.after + 1
}

// add retains rows of b, which must be in ascending order.
func (l *batchLog) add(b *batch.Batch, rows []int32) {
	if len(rows) == 0 {
		return
	}
	b.Retain()
	d := batch.Select(b, slices.Clone(rows))
	if 4*len(rows) < d.N {
		d = batch.Compact(d) // frees the memory of the other rows
		d.Sel = operator.Iota(d.N)
	}
	x := &loggedBatch{Batch: d, rows: d.Sel, last: base.NoTime, number: l.s.expires.Reserve(d.N)}
	for _, r := range x.rows {
		x.last = max(x.last, l.until(x, r))
	}
	l.batches = append(l.batches, x)
}

// promoteMatches promotes the logged rows that a probe batch may match.
func (l *batchLog) promoteMatches(keys *objstate.Keys, b *batch.Batch) {
	n := b.Len()
	for _, x := range l.batches {
		// A replay cannot delete rows that a snapshot has written, nor find evicted keys.
		if l.replays {
			if x.scans++; x.scans > maxReplays || x.written || !keys.Complete() {
				l.promote(keys, x, x.rows)
			}
			continue
		}
		if x.scans += n; x.scans > maxScans {
			l.promote(keys, x, x.rows)
			continue
		}
		// Compare only hashes: a collision merely promotes a row early.
		l.rows = l.rows[:0]
		for k := range n {
			if b.Sel != nil {
				k = int(b.Sel[k])
			}
			hash := b.Hashes[k]
			for _, r := range x.rows {
				if x.Hashes[r] == hash {
					l.rows = append(l.rows, r)
				}
			}
		}
		if len(l.rows) > 0 {
			slices.Sort(l.rows)
			l.promote(keys, x, slices.Compact(l.rows))
		}
	}
	l.drop(func(x *loggedBatch) bool { return len(x.rows) == 0 })
}

// live returns the rows of a batch that have not expired.
func (l *batchLog) live(x *loggedBatch, watermark base.Time) []int32 {
	return slices.DeleteFunc(slices.Clone(x.rows), func(r int32) bool {
		return l.until(x, r) <= objstate.ExpiredAt(watermark, 0)
	})
}

// promote moves rows from the log to the table. A row that a snapshot has written keeps its
// sequence number, so that it is not stored twice.
func (l *batchLog) promote(keys *objstate.Keys, x *loggedBatch, rows []int32) {
	s := l.s
	l.slots = keys.Slots(x.Hashes, x.Keys, rows, l.slots)
	for k, r := range rows {
		var e uint32
		switch at := l.until(x, r); {
		case at <= objstate.ExpiredAt(l.watermark, 0):
			continue
		case x.written:
			e = s.expires.Adopt(l.slots[k], at, x.number+uint64(r))
		default:
			e = s.expires.AppendAt(l.slots[k], at)
		}
		s.newRows, s.newEntries = append(s.newRows, r), append(s.newEntries, e)
	}
	s.bind(x.Batch)
	s.writeValues()
	if len(rows) == len(x.rows) {
		x.rows = nil
		return
	}
	x.rows = slices.DeleteFunc(slices.Clone(x.rows), func(r int32) bool {
		_, entered := slices.BinarySearch(rows, r)
		return entered
	})
}

// advance drops the batches whose rows have all expired.
func (l *batchLog) advance(watermark base.Time) {
	l.watermark = watermark
	l.drop(func(x *loggedBatch) bool { return x.last <= objstate.ExpiredAt(watermark, 0) })
}

// drop drops the batches for which done returns true.
func (l *batchLog) drop(done func(*loggedBatch) bool) {
	l.batches = slices.DeleteFunc(l.batches, func(x *loggedBatch) bool {
		if !done(x) {
			return false
		}
		x.Release()
		return true
	})
}

// Drop implements objstate.ExternalLog.
func (l *batchLog) Drop() { l.drop(func(*loggedBatch) bool { return true }) }

// Bytes implements objstate.ExternalLog. It includes the memory that promoting all rows would take.
func (l *batchLog) Bytes() (n int64) {
	for _, x := range l.batches {
		n += x.Bytes() + int64(len(x.Keys.Bytes)) + 128*int64(len(x.rows))
	}
	return n
}

// Freeze implements objstate.ExternalLog. It returns the rows that no snapshot has written yet.
func (l *batchLog) Freeze() (out []func() objstate.ExternalRows) {
	for _, x := range l.batches {
		if x.written {
			continue
		}
		x.written = true
		x.Retain()
		b, watermark := *x, l.watermark
		out = append(out, func() objstate.ExternalRows { return l.toColumns(&b, watermark) })
	}
	return out
}

// toColumns converts a logged batch to state columns. The caller releases the result. It runs
// concurrently with the lane, so it must not read mutable fields.
func (l *batchLog) toColumns(b *loggedBatch, watermark base.Time) objstate.ExternalRows {
	rows := l.live(b, watermark)
	layout := rowstore.NewColumnar(l.s.rows.Fields, l.s.rows.First)
	saved := rowstore.NewBuffer(append(segment.Schema{countField()}, layout.Schema()...))
	saved.Extend(len(rows))
	layout.Bind(l.s.columnsOf(b.Batch))
	out := objstate.ExternalRows{Hashes: b.Hashes, Keys: b.Keys, Rows: rows, Number: b.number, Cols: saved.Cols,
		Release: b.Release}
	slots := make([]uint32, len(rows))
	for i, r := range rows {
		slots[i] = uint32(i)
		saved.Cols[0].Ints[i] = 1
		out.Times = append(out.Times, l.until(b, r))
	}
	layout.Put(saved.Cols, rows, slots)
	return out
}
