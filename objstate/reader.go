package objstate

import (
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Reader reads the committed rows of one table without a memtable. It serves queries from outside
// the job, and is not safe for concurrent use. Concurrent readers can share a Cache.
type Reader struct {
	h     handle
	yield func(key, suffix []byte, rows *segment.Rows, i int)
}

// Reader returns a reader for a table. It searches all periods, so spec need not describe them.
func (s *Store) Reader(spec Spec) *Reader {
	r := &Reader{}
	r.h = s.register(spec, (*readerPart)(r))
	return r
}

// Find yields the committed rows that match the lookup keys, including tombstones. Versions of a
// row arrive oldest first; with Spec.SingleRow, only the newest is yielded. The arguments of yield
// are valid only during the call.
func (r *Reader) Find(lookups []LookupKey, yield func(key, suffix []byte, rows *segment.Rows, i int)) (err error) {
	defer recoverStorage(&err)
	r.yield = yield
	r.h.lookup(lookups, base.NoTime)
	return nil
}

// Scan yields the newest version of each live row in hash order. The arguments of yield are valid
// only during the call.
func (r *Reader) Scan(yield func(key, suffix []byte, rows *segment.Rows, i int) error) (err error) {
	defer recoverStorage(&err)
	return r.h.scan(base.NoTime, func(_ uint64, key, suffix []byte, rows *segment.Rows, i int) error {
		return yield(key, suffix, rows, i)
	})
}

// Slice returns a copy of the live rows whose hash32 lies in [lo,end). It chooses end, at most hi,
// so that the rows take a few megabytes.
func (r *Reader) Slice(lo, hi uint64) (rows *segment.Rows, end uint64, err error) {
	defer recoverStorage(&err)
	end, rows = r.h.slice(lo, hi, base.NoTime)
	return rows, end, nil
}

// recoverStorage converts a *StorageError panic into an error.
func recoverStorage(err *error) {
	switch v := recover().(type) {
	case nil:
	case *StorageError:
		*err = v
	default:
		panic(v)
	}
}

// readerPart adapts Reader to Part.
type readerPart Reader

// Freeze implements Part. There are no changes to write.
func (*readerPart) Freeze(*Frame) {}

// Load implements Part.
func (r *readerPart) Load(_ uint64, key, suffix []byte, rows *segment.Rows, i int) {
	r.yield(key, suffix, rows, i)
}
