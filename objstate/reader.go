package objstate

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Reader reads the committed rows of one table without a memtable. It serves queries from outside
// the job, and is not safe for concurrent use. Concurrent readers can share a Cache.
type Reader struct {
	h     handle
	yield func(key, suffix []byte, rows *segment.Rows, i int)
}

// Reader returns a reader for a table. It searches all periods, so spec need not describe them.
// Spec.GainsColumns is implied.
func (s *Store) Reader(spec Spec) *Reader {
	r := &Reader{}
	spec.GainsColumns = true
	r.h = s.register(spec, (*readerPart)(r))
	return r
}

// Find yields the committed rows that match the lookup keys, including tombstones. Versions of a
// row arrive oldest first; with Spec.SingleRow, only the newest is yielded. The caller folds merge
// operands; see segment.Rows.Fold. The arguments of yield are valid only during the call.
func (r *Reader) Find(lookups []LookupKey, yield func(key, suffix []byte, rows *segment.Rows, i int)) (err error) {
	defer recoverStorage(&err)
	r.yield = yield
	r.h.lookup(disjoint(lookups), base.NoTime)
	return nil
}

// disjoint returns the lookup keys without those whose rows another one selects too. A merge operand
// that was yielded twice would count twice.
func disjoint(lookups []LookupKey) []LookupKey {
	if len(lookups) < 2 {
		return lookups
	}
	sorted := slices.SortedFunc(slices.Values(lookups), func(v, w LookupKey) int {
		return cmp.Or(bytes.Compare(v.Key, w.Key), bytes.Compare(v.Suffix, w.Suffix))
	})
	out := sorted[:1]
	for _, w := range sorted[1:] {
		if last := &out[len(out)-1]; !bytes.Equal(w.Key, last.Key) || !bytes.HasPrefix(w.Suffix, last.Suffix) {
			out = append(out, w)
		}
	}
	return out
}

// Range selects rows of one stream key in an Ordered table.
type Range struct {
	Key        []byte // encoded stream key
	From, To   []byte // the suffixes [From,To); a nil To means that there is no upper bound
	Descending bool
}

// Range yields the committed rows of a range that have a positive count, in the order of their suffixes,
// until yield returns false. The reader's first column must be the count. It reads a few blocks at first,
// and more with each round of requests. The arguments of yield are valid only during the call.
func (r *Reader) Range(x Range, yield func(suffix []byte, rows *segment.Rows, i int) bool) (err error) {
	defer recoverStorage(&err)
	if x.To != nil && bytes.Compare(x.From, x.To) >= 0 {
		return nil
	}
	versions := segment.New(r.h.p.Schema)
	r.yield = func(_, _ []byte, rows *segment.Rows, i int) { versions.Append(rows, i) }
	left := span{string(x.From), string(x.To)}
	for reach := 1; ; reach = min(2*reach, maxReach) {
		from := target{left.lo, false}
		if x.Descending {
			from = target{left.hi, true}
		}
		w := LookupKey{Hash: rowkey.HashOf(x.Key), Key: x.Key}
		window, _ := r.h.currentLevels().window(&w, from, reach)
		window = window.intersect(left)
		w.Suffix, w.within = []byte(window.lo), &window
		r.h.readVersions([]LookupKey{w}, versions.Reset)
		live := segment.Consolidate(versions)
		if x.Descending {
			slices.Reverse(live)
		}
		for _, i := range live {
			if versions.Cols[0].Ints[i] > 0 && !yield(versions.Key(int(i))[4+len(x.Key):], versions, int(i)) {
				return nil
			}
		}
		switch {
		case x.Descending && window.lo != left.lo:
			left.hi = window.lo
		case !x.Descending && window.hi != left.hi:
			left.lo = window.hi
		default:
			return nil
		}
	}
}

// FindFrom is like Find, but each Suffix is the lowest one to read, and it reads only a few blocks of each
// segment for a key. The keys must be distinct. For each lookup, it returns the suffix at which the read has
// ended, or nil if it has reached the end of the key. If it has to start over, it first calls reset.
func (r *Reader) FindFrom(lookups []LookupKey, reset func(),
	yield func(key, suffix []byte, rows *segment.Rows, i int)) (next [][]byte, err error) {
	defer recoverStorage(&err)
	r.yield = yield
	levels := r.h.currentLevels()
	lookups, next = slices.Clone(lookups), make([][]byte, len(lookups))
	for i := range lookups {
		w, from := &lookups[i], string(lookups[i].Suffix)
		w.Suffix = nil
		window, _ := levels.window(w, target{suffix: from}, 1)
		window = window.intersect(span{lo: from})
		w.Suffix, w.within = []byte(window.lo), &window
		if window.hi != "" {
			next[i] = []byte(window.hi)
		}
	}
	r.h.readVersions(lookups, reset)
	return next, nil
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
	end, rows = r.h.slice(lo, hi)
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
