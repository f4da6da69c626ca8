package objstate

import (
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Reader reads one table's committed rows and keeps none of them in memory. It is for readers
// outside of the job.
type Reader struct {
	h     handle
	yield func(key, suffix []byte, rows *segment.Rows, i int)
}

// Reader returns a reader of a table. It searches all periods, so spec needs none.
func (s *Store) Reader(spec Spec) *Reader {
	r := &Reader{}
	r.h = s.register(spec, (*readRows)(r))
	return r
}

// Find yields the committed rows of the wanted keys, including deletes. Rows of one key come oldest
// first; if the table has a single row for each key, only the newest one is yielded. Find reorders
// wants. The rows are valid during the call of yield only.
func (r *Reader) Find(wants []LookupKey, yield func(key, suffix []byte, rows *segment.Rows, i int)) (err error) {
	defer recoverStorage(&err)
	r.yield = yield
	r.h.lookup(wants, base.NoTime)
	return nil
}

// Scan yields the newest row of each key in order of hash, without deletes. The rows are valid
// during the call of yield only.
func (r *Reader) Scan(yield func(key, suffix []byte, rows *segment.Rows, i int) error) (err error) {
	defer recoverStorage(&err)
	return r.h.scan(base.NoTime, func(_ uint64, key, suffix []byte, rows *segment.Rows, i int) error {
		return yield(key, suffix, rows, i)
	})
}

// Slice returns the newest rows, without deletes, whose hashes lie in [lo,end). It chooses end, at
// most hi, so that the rows fit into memory.
func (r *Reader) Slice(lo, hi uint64) (rows *segment.Rows, end uint64, err error) {
	defer recoverStorage(&err)
	end, rows = r.h.slice(lo, hi, base.NoTime)
	return rows, end, nil
}

// recoverStorage turns the panic of a read that has failed into an error.
func recoverStorage(err *error) {
	switch v := recover().(type) {
	case nil:
	case *StorageError:
		*err = v
	default:
		panic(v)
	}
}

// readRows is a Reader as a Part of the store.
type readRows Reader

// Freeze implements Part. There are no changes to write.
func (*readRows) Freeze(*Frame) {}

// Load implements Part.
func (r *readRows) Load(_ uint64, key, suffix []byte, rows *segment.Rows, i int) {
	r.yield(key, suffix, rows, i)
}
