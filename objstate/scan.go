package objstate

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// A scan buffers up to scanBytes in total, but at least minScanBytes per segment.
const scanBytes, minScanBytes = 4 << 20, 32 << 10

// rowFunc receives row i of rows, with its key split into stream key and suffix. The arguments are
// valid only during the call.
type rowFunc func(hash uint64, key, suffix []byte, rows *segment.Rows, i int) error

// scan yields the newest version of each live row in hash order. If the part has periods, it reads
// only the periods that contain at.
//
// It reads segments only, so the caller must skip keys that are in the memtable. It returns the
// first error from yield, and panics with a *StorageError if segments cannot be read.
func (h handle) scan(at base.Time, yield rowFunc) error { return h.scanFrom(0, at, at, yield) }

// scanFrom is like scan, but starts at a hash32 and reads all periods that overlap [first,last].
func (h handle) scanFrom(hash uint64, first, last base.Time, yield rowFunc) (failed error) {
	for _, rng := range h.s.o.Ranges {
		if rng.Lo = max(rng.Lo, hash); rng.Lo >= rng.Hi {
			continue
		}
		// If a compaction replaces the segments meanwhile, the scan resumes after this key. Cursors
		// seek only by hash, so rows up to the key must be skipped or they would be yielded twice.
		var done []byte
		h.retryRead(func() error {
			resumed := done != nil
			if resumed {
				rng.Lo = uint64(binary.BigEndian.Uint32(done))
			}
			err := h.merge(rng, first, last, func(rows *segment.Rows, i int) error {
				if rows.Ops[i] == segment.Delete || (resumed && bytes.Compare(rows.Key(i), done) <= 0) {
					return nil
				}
				done = append(done[:0], rows.Key(i)...)
				k := done[4:]
				n, err := h.s.decoder.Len(k)
				if err != nil {
					return err
				}
				failed = yield(rowkey.HashOf(k[:n]), k[:n], k[n:], rows, i)
				return failed
			})
			if failed != nil {
				return nil
			}
			return err
		})
		// An error from yield bypasses retryRead, which would treat it as a storage failure.
		if failed != nil {
			return failed
		}
	}
	return nil
}

// slice implements Reader.Slice.
func (h handle) slice(lo, hi uint64) (end uint64, out *segment.Rows) {
	h.retryRead(func() error {
		// Reset the result on each attempt, because a retry reads the range from its start.
		end, out = hi, segment.New(h.p.Schema)
		// The caller resumes by hash, so a full slice must still take all rows of its last hash.
		err := h.merge(rowkey.Range{Lo: lo, Hi: hi}, base.NoTime, base.EndOfTime, func(rows *segment.Rows, i int) error {
			hash := uint64(binary.BigEndian.Uint32(rows.Key(i)))
			if hash >= end {
				return errStopScan
			}
			if rows.Ops[i] != segment.Delete {
				out.Append(rows, i)
			}
			if out.Len()%16 == 0 && out.Bytes() >= scanBytes {
				end = hash + 1
			}
			return nil
		})
		if errors.Is(err, errStopScan) {
			return nil
		}
		return err
	})
	return end, out
}

// errStopScan ends a scan early.
var errStopScan = errors.New("the scan has read enough")

// merge runs segment.Merge over the segments that may have rows of the given hashes and times.
func (h handle) merge(rng rowkey.Range, first, last base.Time, yield func(*segment.Rows, int) error) error {
	levels, err := h.s.levels(h.p)
	if err != nil {
		return err
	}
	var in []level
	for _, l := range levels {
		l.Bounds = l.Bounds.Intersect(rng)
		inPeriod := h.p.PeriodWidth == 0 || (l.Period.Lo <= last && first < l.Period.Hi)
		if !l.Bounds.Empty() && inPeriod {
			in = append(in, l)
		}
	}
	total := min(scanBytes/128, h.s.RowBudget()) * 128
	runBytes := max(minScanBytes, total/int64(max(1, len(in))))
	cursors := make([]*segment.Cursor, len(in))
	if h.s.o.ReadAhead == nil {
		for i, l := range in {
			cursors[i] = l.seg.Cursor(h.p.Schema, l.Bounds.Lo, l.Bounds.Hi, runBytes)
		}
		return segment.Merge(cursors, yield)
	}
	ahead, download := h.s.o.ReadAhead()
	defer ahead.Close()
	for i, l := range in {
		input := newAheadInput(l, ahead, download, runBytes)
		input.planNext()
		cursors[i] = input.cursor(h.p.Schema)
	}
	return segment.Merge(cursors, yield)
}
