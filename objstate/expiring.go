package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/base"
)

// Expiring is an Ordered table whose suffixes start with a time. A row expires when the watermark reaches
// that time. It needs no tombstone, because reads skip it, merges drop it, and its period is dropped as a
// whole.
//
// Sorting by time lets a probe read only the rows that it can match, so one busy key need not fit
// into memory.
type Expiring struct {
	*Ordered
	lateness base.Time // see AllowLateness
	passed   base.Time // rows up to this time have expired
	least    string    // the least suffix that has not expired
	dueKeys
	suffix []byte // scratch
}

// Expiring adds an ordered table whose rows expire. The minimum period width should be a fraction of a
// row's lifetime. It must be called before the first batch.
func (k *Keys) Expiring(spec Spec, width base.Time) *Expiring {
	spec.PeriodWidth, spec.Time = int64(width), SuffixTime
	e := &Expiring{}
	spec.ExpiredBefore = func(watermark base.Time) base.Time { return ExpiredAt(watermark, e.lateness) + 1 }
	e.Ordered = k.Ordered(spec)
	e.expiring, e.discovered, e.runs.onPageOut = e, base.NoTime, e.forgetEvents
	e.startAt(ExpiredAt(k.s.Watermark(), 0))
	return e
}

// AllowLateness delays the expiry of all rows. It must be called before the first batch, and the table must not
// use Advance.
func (e *Expiring) AllowLateness(lateness base.Time) {
	e.lateness = lateness
	e.startAt(ExpiredAt(e.k.s.Watermark(), lateness))
}

// UseOwnClock makes rows expire only by calls of Expire, whose times need not be watermarks. It
// must be called before the first batch. After a restart, Expire must precede the first read.
func (e *Expiring) UseOwnClock() {
	e.startAt(base.NoTime)
	e.runs.h.p.ExpiredBefore = nil
	e.runs.h.p.Earliest = func() base.Time { return e.passed }
}

// startAt sets the time up to which rows have expired.
func (e *Expiring) startAt(passed base.Time) {
	e.passed, e.runs.rules.expired, e.least = passed, passed, string(TimeSuffix(passed+1))
}

// Expire raises the watermark of a table whose rows only expire. It reads nothing. A table must not use
// both Expire and Advance.
func (e *Expiring) Expire(watermark base.Time) { e.expireUntil(ExpiredAt(watermark, e.lateness)) }

func (e *Expiring) expireUntil(until base.Time) {
	e.runs.begin()
	if until > e.passed {
		e.runs.expire(until)
		e.startAt(until)
	}
}

// AppendAt adds a row that expires at a time, with a serial number in its suffix. That time must not have
// passed. The caller must set the row's other columns.
func (e *Expiring) AppendAt(slot uint32, at base.Time) (row uint32) {
	return e.addNew(slot, e.newSuffix(at))
}

// WriteAt is like AppendAt, but does not check the row out; see Write.
func (e *Expiring) WriteAt(hash uint64, key []byte, at base.Time) (index uint32) {
	return e.Write(hash, key, e.newSuffix(at), 1)
}

func (e *Expiring) newSuffix(at base.Time) []byte {
	e.suffix = binary.BigEndian.AppendUint64(AppendTime(e.suffix[:0], at), e.NextSerial())
	return e.suffix
}

// Time returns the time of a row.
func (e *Expiring) Time(row uint32) base.Time { return SuffixTime(e.Suffix(row)) }

// Start returns the least suffix of the rows that have not expired and are not earlier than a time. It
// is valid until the next call of a method of e.
func (e *Expiring) Start(at base.Time) []byte {
	e.suffix = AppendTime(e.suffix[:0], max(at, e.passed+1))
	return e.suffix
}

// From returns a cursor at the first row of a key that is not earlier than a time.
func (e *Expiring) From(slot uint32, at base.Time) Cursor { return e.Seek(slot, e.Start(at)) }

// Before returns a cursor at the last row of a key that is earlier than a time.
func (e *Expiring) Before(slot uint32, at base.Time) Cursor { return e.SeekBefore(slot, e.Start(at)) }
