package join

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// joinLog keeps rows of an input that expire soon in the batches that brought them. Most of them never meet
// another row, and cost neither an entry of state nor its removal.
//
// When a row of the other input arrives, the hashes of all keys are searched, and rows that it may meet become
// entries. A batch that is searched often becomes entries as a whole.
//
// If rows only wait for the one row of their key, they never become entries in most cases: after a batch of the other
// input has been stored, they are taken once more, as if they had just arrived.
type joinLog struct {
	s       *joinState
	after   base.Time // see expiry
	low     base.Time // watermark
	patient bool      // rows wait for the one row of their key
	batches []*loggedBatch
	slots   []uint32
	rows    []int32
}

// loggedBatch is a batch with rows in a log.
type loggedBatch struct {
	*batch.Batch
	rows    []int32   // that are not entries; replaced, and never changed, since a snapshot may read them
	last    base.Time // until which one of them is kept
	asked   int       // number of rows that were searched for or, of patient ones, how often they were taken again
	number  uint64    // of its first row
	written bool      // by a snapshot
}

const (
	// maxAsked is the number of rows that are searched for in a batch before it becomes entries.
	maxAsked = 16
	// maxTries is how often patient rows are taken again before they become entries.
	maxTries = 4
)

// newJoinLog returns the log of an input, or nil if its rows have to be entries: because they can change, or be
// dropped or emitted before they expire.
func newJoinLog(j *join, i int) *joinLog {
	s, of := j.state[i], j.names.in[i]
	if !s.expiry.timed || s.counted || s.alone || s.unique || s.single || s.done || of.Changelog {
		return nil
	}
	l := &joinLog{s: s, after: s.expiry.after, low: j.low, patient: s.once}
	s.expires.AttachLog(l)
	return l
}

// until returns the time until which a row is kept.
func (l *joinLog) until(b *loggedBatch, row int32) base.Time {
	return base.Time(b.Times[row]) + l.after + 1
}

// Add adds rows of a batch, which ascend.
func (l *joinLog) Add(b *batch.Batch, rows []int32) {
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

// ask makes entries of the rows that the selected rows of a batch of the other input may meet.
func (l *joinLog) ask(keys *objstate.Keys, b *batch.Batch) {
	n := b.Len()
	for _, x := range l.batches {
		if l.patient {
			if x.asked++; x.asked > maxTries || x.written || !keys.Complete() {
				l.enter(keys, x, x.rows)
			}
			continue
		}
		if x.asked += n; x.asked > maxAsked {
			l.enter(keys, x, x.rows)
			continue
		}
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
			l.enter(keys, x, slices.Compact(l.rows))
		}
	}
	l.drop(func(x *loggedBatch) bool { return len(x.rows) == 0 })
}

// retry takes all rows again, after a batch of the other input has been stored.
func (l *joinLog) retry(j *join, out operator.Collector) error {
	in := slices.Index(j.state[:], l.s)
	j.retried = true
	defer func() { j.retried = false }()
	for _, x := range l.batches {
		x.Retain()
		b := batch.Select(x.Batch, l.live(x, l.low))
		err := j.take(in, b, out)
		b.Release()
		if err != nil {
			return err
		}
		x.rows = slices.Clone(j.logged)
	}
	l.drop(func(x *loggedBatch) bool { return len(x.rows) == 0 })
	return nil
}

// live returns the rows of a batch that have not expired.
func (l *joinLog) live(x *loggedBatch, low base.Time) []int32 {
	return slices.DeleteFunc(slices.Clone(x.rows), func(r int32) bool { return l.until(x, r) <= objstate.ExpiredAt(low, 0) })
}

// enter makes entries of rows of a batch.
func (l *joinLog) enter(keys *objstate.Keys, x *loggedBatch, rows []int32) {
	s := l.s
	l.slots = keys.Slots(x.Hashes, x.Keys, rows, l.slots)
	for k, r := range rows {
		e := uint32(0)
		if x.written {
			e = s.expires.Adopt(l.slots[k], l.until(x, r), x.number+uint64(r))
		} else {
			e = s.expires.Add(l.slots[k], l.until(x, r))
		}
		if e != objstate.NoSlot {
			s.newRows, s.newAt = append(s.newRows, r), append(s.newAt, e)
		}
	}
	s.Bind(x.Batch)
	s.rows.Put(s.table.Cols, s.newRows, s.newAt)
	s.newRows, s.newAt = s.newRows[:0], s.newAt[:0]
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
func (l *joinLog) advance(low base.Time) {
	l.low = low
	l.drop(func(x *loggedBatch) bool { return x.last <= objstate.ExpiredAt(low, 0) })
}

// drop drops the batches for which done returns true.
func (l *joinLog) drop(done func(*loggedBatch) bool) {
	l.batches = slices.DeleteFunc(l.batches, func(x *loggedBatch) bool {
		if !done(x) {
			return false
		}
		x.Release()
		return true
	})
}

// Drop implements objstate.ExternalLog.
func (l *joinLog) Drop() { l.drop(func(*loggedBatch) bool { return true }) }

// Bytes implements objstate.ExternalLog. It allows for the entries that the rows may become at any time.
func (l *joinLog) Bytes() (n int64) {
	for _, x := range l.batches {
		n += x.Bytes() + int64(len(x.Keys.Bytes)) + 128*int64(len(x.rows))
	}
	return n
}

// Freeze implements objstate.ExternalLog. It returns the rows that no snapshot has written yet.
func (l *joinLog) Freeze() (out []func() objstate.ExternalRows) {
	for _, x := range l.batches {
		if x.written {
			continue
		}
		x.written = true
		x.Retain()
		b, low := *x, l.low
		out = append(out, func() objstate.ExternalRows { return l.loose(&b, low) })
	}
	return out
}

// loose returns rows as columns of state. They refer to the keys of the batch, so the caller releases it. The lane runs
// at the same time, so loose reads nothing that the lane may change.
func (l *joinLog) loose(b *loggedBatch, low base.Time) objstate.ExternalRows {
	rows := l.live(b, low)
	fields := make([]arrow.Field, 0, len(l.s.rows.Fields))
	for _, f := range l.s.rows.Fields {
		fields = append(fields, f.Field)
	}
	layout := rowstore.NewColumnar(fields, l.s.rows.First)
	saved := rowstore.NewBuffer(layout.Schema())
	saved.Extend(len(rows))
	layout.Bind(l.s.columnsOf(b.Batch))
	out := objstate.ExternalRows{Hashes: b.Hashes, Keys: b.Keys, Rows: rows, Number: b.number, Cols: saved.Cols,
		Release: b.Release}
	slots := make([]uint32, len(rows))
	for i, r := range rows {
		slots[i] = uint32(i)
		out.Times = append(out.Times, l.until(b, r))
	}
	layout.Put(saved.Cols, rows, slots)
	return out
}
