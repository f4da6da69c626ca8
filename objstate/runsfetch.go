package objstate

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// fetches holds the ranges that a paged table has read from its segments.
type fetches struct {
	fetched                    map[string]*fetchedKey // by stream key
	fetchedBytes               int64
	staleBytes                 int64 // the part of fetchedBytes that forgetChanged has dropped
	fetchedRows, fetchedWidths int64 // all rows that have ever been fetched, and their bytes
	// recent counts the rows that have been fetched during the lane's current event, or since the last
	// shed. A wide row counts as several. last and largest are the parts of two of these fetches.
	recent, last, largest int64
	weight                int64 // like recent, but never reset

	cached keyCache // only a View fills it

	loading *spine // the result of loadAll, while that runs
}

// fetchedKey lists the fetched ranges of one key, which are ascending and disjoint.
type fetchedKey struct {
	ranges []fetchedRange
	bytes  int64
}

// fetchedRange is the stored rows of a range of a key, as of one snapshot. They stay valid when
// their segments are compacted, as long as the runs of all later snapshots are in memory.
type fetchedRange struct {
	span
	rows     *run // may have rows of other ranges too
	snapshot uint64
}

// streamKey is an encoded stream key with its hash.
type streamKey struct {
	hash uint64
	key  []byte
}

func (k streamKey) hash32() uint32 { return rowkey.Hash32(k.hash) }

// keyWindow is a range of a key that is about to be fetched.
type keyWindow struct {
	streamKey
	span
	stored bool // some segment may hold rows of the key
}

// fetchedAt returns the fetched range of a key that contains t, or nil.
func (f *fetches) fetchedAt(key []byte, t target) *fetchedRange {
	k := f.fetched[string(key)]
	if k == nil {
		return nil
	}
	i := len(k.ranges) - 1
	switch {
	case !t.backward:
		i = sort.Search(len(k.ranges), func(i int) bool { return k.ranges[i].lo > t.suffix }) - 1
	case t.suffix != "":
		i = sort.Search(len(k.ranges), func(i int) bool { return k.ranges[i].lo >= t.suffix }) - 1
	}
	if i < 0 || !k.ranges[i].contains(t) {
		return nil
	}
	return &k.ranges[i]
}

// remember records a fetched range, which takes the given bytes. Earlier ranges give way to it.
func (f *fetches) remember(key []byte, x fetchedRange, bytes int64) {
	const keyBytes, rangeBytes = 96, 64
	if f.fetched == nil {
		f.fetched = map[string]*fetchedKey{}
	}
	k := f.fetched[string(key)]
	if k == nil {
		k = &fetchedKey{}
		f.fetched[string(key)] = k
		bytes += keyBytes + int64(len(key))
	}
	k.bytes += bytes + rangeBytes
	f.fetchedBytes += bytes + rangeBytes
	from := sort.Search(len(k.ranges), func(i int) bool { return k.ranges[i].endsAfter(unsafeBytes(x.lo)) })
	to := from
	for to < len(k.ranges) && x.endsAfter(unsafeBytes(k.ranges[to].lo)) {
		to++
	}
	pieces := append(make([]fetchedRange, 0, 3), x)
	if from < to && k.ranges[from].lo < x.lo {
		pieces = slices.Insert(pieces, 0, k.ranges[from])
		pieces[0].hi = x.lo
	}
	if from < to && x.hi != "" && k.ranges[to-1].endsAfter(unsafeBytes(x.hi)) {
		pieces = append(pieces, k.ranges[to-1])
		pieces[len(pieces)-1].lo = x.hi
	}
	k.ranges = slices.Replace(k.ranges, from, to, pieces...)
}

// forgetFetched drops all rows that have been fetched, and returns the number of their keys.
func (f *fetches) forgetFetched() (keys int) {
	keys = len(f.fetched) + f.cached.drop()
	f.fetched, f.fetchedBytes, f.staleBytes = nil, 0, 0
	f.recent, f.last, f.largest = 0, 0, 0
	return keys
}

// forgetKey drops the fetched ranges of one key.
func (f *fetches) forgetKey(key []byte) {
	if k := f.fetched[string(key)]; k != nil {
		f.fetchedBytes -= k.bytes
		delete(f.fetched, string(key))
	}
}

// forgetChanged drops the fetched ranges of the keys that a committed snapshot has changed, because
// they may lack its rows. Their bytes stay on the account, since other keys may share their memory.
func (r *Runs) forgetChanged(f *flight) {
	for x := range f.runs.newestFirst {
		for b := 0; b < len(x.blocks) && len(r.fetched) > 0; b++ {
			for rows, i := x.blocks[b].rows, x.blocks[b].from; i < rows.Len(); i++ {
				key := rows.Key(i)[4:]
				n, err := r.h.s.decoder.Len(key)
				if err != nil { // the next read of the segment reports it
					r.forgetFetched()
					return
				}
				if k := r.fetched[string(key[:n])]; k != nil {
					r.staleBytes += k.bytes
					delete(r.fetched, string(key[:n]))
				}
			}
		}
	}
	if 2*r.staleBytes >= r.fetchedBytes {
		r.forgetFetched()
	}
}

// rowsPerBlock is about the number of rows that a read of one block from each level loads.
const rowsPerBlock = 1024

// longestReach returns how many blocks of each level one step of work may fetch.
func (r *Runs) longestReach() int {
	return int(max(1, min(maxReach, r.h.s.RowBudget()/rowsPerBlock)))
}

// fetchAround fetches a range around each of n targets, in one round of requests. A range takes
// about reach blocks of each level. It skips nil keys, and panics with a *StorageError if segments cannot be
// read.
func (r *Runs) fetchAround(n int, at func(i int) (streamKey, target), reach int) {
	var levels levelList
	var windows []keyWindow
	for i := range n {
		key, t := at(i)
		if key.key == nil || r.fetchedAt(key.key, t) != nil {
			continue
		}
		// Consecutive rows of a batch often have the same key.
		if n := len(windows); n > 0 && bytes.Equal(windows[n-1].key, key.key) && windows[n-1].contains(t) {
			continue
		}
		if windows == nil {
			levels = r.h.currentLevels()
		}
		lookup := &LookupKey{Hash: key.hash, Key: key.key}
		window, stored := levels.window(lookup, t, reach)
		if stored && r.rules.isTimed {
			window = window.intersect(levels.nearPeriods(lookup, t, reach))
		}
		windows = append(windows, keyWindow{key, window, stored})
	}
	if len(windows) > 0 {
		r.fetch(mergeWindows(windows))
	}
}

// mergeWindows sorts windows, and joins adjacent windows.
func mergeWindows(windows []keyWindow) []keyWindow {
	slices.SortFunc(windows, func(a, b keyWindow) int {
		if a.hash != b.hash {
			return cmp.Compare(a.hash, b.hash)
		}
		return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(a.lo, b.lo))
	})
	out := windows[:0]
	for _, w := range windows {
		if n := len(out); n > 0 && bytes.Equal(out[n-1].key, w.key) && out[n-1].touches(w.span) {
			out[n-1].span = out[n-1].union(w.span)
		} else {
			out = append(out, w)
		}
	}
	return out
}

// budgetedWidth is the number of bytes beyond which a row counts as several in the row budget.
const budgetedWidth = 256

// weight returns how many rows a run counts as in the row budget.
func (r *run) weight() int64 { return max(int64(r.rows), r.bytes/budgetedWidth) }

// fetch reads disjoint windows, which were chosen from the levels that are open.
func (r *Runs) fetch(windows []keyWindow) {
	// The bloom filters have ruled out some keys. That holds only for the open version, which the first
	// read may replace, so these keys come first.
	none := &run{}
	windows = slices.DeleteFunc(windows, func(w keyWindow) bool {
		if !w.stored {
			r.remember(w.key, fetchedRange{w.span, none, r.h.p.committed}, 0)
		}
		return !w.stored
	})
	r.last = 0
	for chunk := range slices.Chunk(windows, maxLookupKeys) {
		lookups := make([]LookupKey, len(chunk))
		for i := range chunk {
			w := &chunk[i]
			lookups[i] = LookupKey{Hash: w.hash, Key: w.key, Suffix: unsafeBytes(w.lo), within: &w.span}
		}
		rows := r.lookup(lookups)
		for _, w := range chunk {
			r.remember(w.key, fetchedRange{w.span, &rows, r.h.p.committed}, rows.bytes/int64(len(chunk)))
		}
		r.last += rows.weight()
	}
	r.recent += r.last
	r.weight += r.last
	r.largest = max(r.largest, r.last)
}

// lookup returns the stored rows that some keys select, as of the snapshot r.h.p.committed afterwards. The
// keys must not overlap.
func (r *Runs) lookup(lookups []LookupKey) run {
	r.seal() // the log is needed for the stored rows
	before := r.h.s.stats.Bytes
	r.h.readVersions(lookups, r.log.reset)
	r.paid += r.h.s.stats.Bytes - before
	rows := r.log.sort(r.bottomRules())
	r.fetchedRows += int64(rows.rows)
	for i := range rows.blocks {
		b := &rows.blocks[i]
		r.fetchedWidths += b.rows.Bytes() + rowIndexBytes*int64(len(b.hashes))
	}
	return rows
}

// loadCost is how many times as much it costs to load a block as to pick some rows from it.
const loadCost = 8

// considerLoading makes a paged table resident. As in the ski rental problem, it does so once the reads have
// cost as much as loading the table, provided that it fits easily.
func (r *Runs) considerLoading() {
	s := r.h.s
	if r.paid < loadCost*r.h.p.storedBytes || s.o.Committed == nil || r.export.isSpilled() {
		return
	}
	r.paid = 0
	m := s.o.Memory
	if m == nil {
		r.loadAll()
		return
	}
	// Segments may be compressed very well, so the rows that have been fetched give the better estimate.
	size := r.h.stored()
	need := max(size.bytes, size.rows*r.fetchedWidths/max(1, r.fetchedRows))
	// The other lanes of the operator reach this point at the same time, and must see the reservation.
	defer m.used.Add(-need)
	if used := m.used.Add(need) - need; need < (m.limit-used)/4 {
		r.loadAll()
		s.measure()
	}
}

// loadAll makes the table resident. It panics with a *StorageError if segments cannot be read.
func (r *Runs) loadAll() {
	r.seal()
	s, expiry := r.h.s, r.h.expiry()
	var loaded spine
	var committed uint64
	r.loading = &loaded
	r.h.retryRead(func() error {
		var v Version
		v, committed = s.consistentVersion(s.o.Refs())
		loaded = nil
		r.log.reset()
		refs := slices.DeleteFunc(slices.Clone(v.Of(r.h.p.Name)), func(ref Ref) bool {
			return r.rules.isTimed && ref.Period.Hi <= expiry
		})
		return s.load(r.h.p, refs, expiry)
	})
	r.sealLoaded()
	(*runsPart)(r).onCommit(committed) // drops the runs that have just been loaded again
	r.forgetFetched()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.committed, r.resident, r.loading, r.paid = loaded, true, nil, 0
}

// sealLoaded moves the rows that loadAll has read from the log to its result.
func (r *Runs) sealLoaded() {
	r.loading.push(r.log.sort(r.rules))
	r.loading.work(r.bottomRules(), math.MaxInt)
}
