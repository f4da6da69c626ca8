package join

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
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
// A barrier promotes all rows, so the stored state is the same without a log.
type batchLog struct {
	s         *joinState
	after     base.Time // see expiry.after
	watermark base.Time
	replays   bool // the other side has a unique key
	batches   []*loggedBatch
	rows      []int32
}

// loggedBatch is an input batch that the log retains.
type loggedBatch struct {
	*batch.Batch
	rows  []int32   // not yet promoted
	last  base.Time // latest expiry time
	scans int       // probe rows that have scanned the batch, or the number of replays
}

const (
	// maxScans is the number of probe rows after which a batch is promoted.
	maxScans = 16
	// maxReplays is the number of replays after which a batch is promoted.
	maxReplays = 4
)

// newBatchLog returns an empty log for side s, for which joinPlan.canLog must hold.
func newBatchLog(s *joinState, watermark base.Time) *batchLog {
	return &batchLog{s: s, after: s.expiry.after, watermark: watermark, replays: s.uniquePartner}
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
	x := &loggedBatch{Batch: d, rows: d.Sel, last: base.NoTime}
	for _, r := range x.rows {
		x.last = max(x.last, l.until(x, r))
	}
	l.batches = append(l.batches, x)
}

// promoteMatches promotes the logged rows that a probe batch may match.
func (l *batchLog) promoteMatches(b *batch.Batch) {
	n := b.Len()
	for _, x := range l.batches {
		if l.replays {
			if x.scans++; x.scans > maxReplays {
				l.promote(x, x.rows)
			}
			continue
		}
		if x.scans += n; x.scans > maxScans {
			l.promote(x, x.rows)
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
			l.promote(x, slices.Compact(l.rows))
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

// promote moves rows from the log to the table.
func (l *batchLog) promote(x *loggedBatch, rows []int32) {
	s := l.s
	for _, r := range rows {
		if at := l.until(x, r); at > objstate.ExpiredAt(l.watermark, 0) {
			e := s.expires.WriteAt(x.Hashes[r], x.Keys.At(int(r)), at)
			s.newRows, s.newEntries = append(s.newRows, r), append(s.newEntries, e)
		}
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

// Forget implements objstate.Sidecar. Logged rows have no slots.
func (*batchLog) Forget(uint32) {}

// Bytes implements objstate.Sidecar. It includes the memory that promoting all rows would take.
func (l *batchLog) Bytes() (n int64) {
	for _, x := range l.batches {
		n += x.Bytes() + int64(len(x.Keys.Bytes)) + 128*int64(len(x.rows))
	}
	return n
}
