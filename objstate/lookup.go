package objstate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// LookupKey selects the rows of a stream key whose suffix starts with Suffix.
type LookupKey struct {
	Hash   uint64 // rowkey.HashOf(Key)
	Key    []byte // encoded stream key
	Suffix []byte // nil matches any suffix

	within *span // if set, it selects the suffixes instead, and Suffix is its start
}

// span is the half-open range of suffixes [lo,hi). An empty hi means that there is no upper bound.
type span struct{ lo, hi string }

// endsAfter reports whether the span's upper bound lies beyond the suffix.
func (s span) endsAfter(suffix []byte) bool { return s.hi == "" || string(suffix) < s.hi }

// meets reports whether the span may have suffixes of a period. In a table with periods, a suffix starts
// with its time.
func (s span) meets(p Period) bool {
	if p == (Period{}) || p == endOfTime { // the last period also holds the rows at its end
		return true
	}
	var lo, hi [8]byte
	return s.endsAfter(AppendTime(lo[:0], p.Lo)) && s.lo < string(AppendTime(hi[:0], p.Hi))
}

// compare compares a row's key, without its hash32, with w. It returns 0 if w selects the row.
func (w *LookupKey) compare(rest []byte) int {
	n := min(len(rest), len(w.Key))
	if c := bytes.Compare(rest[:n], w.Key[:n]); c != 0 || n < len(w.Key) {
		return cmp.Or(c, -1)
	}
	rest = rest[n:]
	if w.within != nil {
		switch {
		case string(rest) < w.within.lo:
			return -1
		case w.within.endsAfter(rest):
			return 0
		}
		return 1
	}
	n = min(len(rest), len(w.Suffix))
	if c := bytes.Compare(rest[:n], w.Suffix[:n]); c != 0 || n < len(w.Suffix) {
		return cmp.Or(c, -1)
	}
	return 0
}

// compareRow is like compare for a full segment key, which starts with the hash32.
func (w *LookupKey) compareRow(key []byte) int {
	if h := rowkey.Hash32(w.Hash); binary.BigEndian.Uint32(key) != h {
		return cmp.Compare(binary.BigEndian.Uint32(key), h)
	}
	return w.compare(key[4:])
}

// maxLookupKeys limits the number of keys looked up in one round of requests.
const maxLookupKeys = 4096

// lookup is a batched point lookup that passes the matching rows to Part.Load. Versions of a row
// arrive oldest first; with Spec.SingleRow, only the newest is loaded. The time at selects a
// period, or all periods if it is base.NoTime. lookup panics with a *StorageError if segments
// cannot be read.
func (h handle) lookup(lookups []LookupKey, at base.Time) {
	for len(lookups) > 0 {
		n := min(len(lookups), maxLookupKeys)
		h.s.query.sort(lookups[:n])
		h.retryRead(func() error { return h.s.lookup(h.p, at) })
		lookups = lookups[n:]
	}
}

// query is a lookup in progress. Its memory is reused by the next one.
type query struct {
	lookups    []LookupKey // sorted by key
	hashes     []uint32    // hash32 of each key
	found      []bool      // keys that need not be searched in older levels
	left       int         // number of keys not found yet
	order      []uint64    // scratch
	candidates []int32     // keys that passed the current level's bloom filter
	reads      []blockRead
	spans      []Span
	matches    []int // by picked row: index into lookups
	rows       []int
	buf        []byte
}

// blockRead is a block that may hold the keys lookups[from:to].
type blockRead struct {
	level, block int
	from, to     int
}

// sort copies the keys into q in segment order. It sorts the hashes as integers, and compares keys
// only to break ties.
func (q *query) sort(lookups []LookupKey) {
	q.order = q.order[:0]
	for i := range lookups {
		q.order = append(q.order, uint64(rowkey.Hash32(lookups[i].Hash))<<32|uint64(i))
	}
	slices.Sort(q.order)
	q.lookups, q.hashes = q.lookups[:0], q.hashes[:0]
	for _, o := range q.order {
		q.lookups, q.hashes = append(q.lookups, lookups[uint32(o)]), append(q.hashes, uint32(o>>32))
	}
	for from, to := 0, 1; from < len(q.lookups); from, to = to, to+1 {
		for to < len(q.lookups) && q.hashes[to] == q.hashes[from] {
			to++
		}
		if to-from > 1 {
			slices.SortFunc(q.lookups[from:to], func(v, w LookupKey) int {
				return cmp.Or(bytes.Compare(v.Key, w.Key), bytes.Compare(v.Suffix, w.Suffix))
			})
		}
	}
}

// lookup executes s.query against the part's segments.
//
// If small reads are cheap, it reads level by level and stops as soon as all keys are found. On a
// remote bucket latency dominates, so it fetches the candidate blocks of all levels together.
func (s *Store) lookup(p *part, at base.Time) error {
	levels, err := s.levels(p)
	if err != nil {
		return err
	}
	q := &s.query
	q.found, q.left = slices.Grow(q.found[:0], len(q.lookups))[:len(q.lookups)], len(q.lookups)
	clear(q.found)
	s.stats.Lookups += int64(q.left)
	q.reads = q.reads[:0]
	for k := range levels {
		i := k
		if p.SingleRow { // newest first, because the first match shadows all older versions
			i = len(levels) - 1 - k
		}
		if l := &levels[i]; p.PeriodWidth > 0 && at != base.NoTime && !l.Period.Contains(at) {
			continue
		}
		q.plan(i, &levels[i])
		if s.o.Open == nil {
			continue // leave the blocks to fetchAll
		}
		if err := s.readEach(p, &levels[i]); err != nil {
			return err
		}
		q.reads = q.reads[:0]
		if q.left == 0 {
			return nil
		}
	}
	return s.fetchAll(p, levels)
}

// plan appends the blocks of a level that may hold any of the keys, in key order.
func (q *query) plan(number int, l *level) {
	// Prune the keys by the level's bounds, then by its bloom filter.
	from := sort.Search(len(q.hashes), func(j int) bool { return uint64(q.hashes[j]) >= l.Bounds.Lo })
	to := from + sort.Search(len(q.hashes)-from, func(j int) bool { return uint64(q.hashes[from+j]) >= l.Bounds.Hi })
	q.candidates = l.seg.filter.Select(q.hashes[from:to], from, q.candidates[:0])
	blocks := l.seg.Blocks()
	// Keys and blocks are both sorted, so each search resumes at the previous block.
	b := 0
	for _, likely := range q.candidates {
		j := int(likely)
		if q.found[j] {
			continue
		}
		w := &q.lookups[j]
		if w.within != nil && !w.within.meets(l.Period) {
			continue
		}
		if b = l.seg.SeekBlock(q.hashes[j], b); b < blocks.Len() && w.compareRow(blocks.Last(b)) < 0 {
			b += sort.Search(blocks.Len()-b, func(k int) bool { return w.compareRow(blocks.Last(b+k)) >= 0 })
		}
		for k := b; k < blocks.Len() && w.compareRow(blocks.First(k)) <= 0; k++ {
			if last := len(q.reads) - 1; last >= 0 && q.reads[last].level == number && q.reads[last].block == k {
				q.reads[last].to = j + 1
				continue
			}
			q.reads = append(q.reads, blockRead{number, k, j, j + 1})
		}
	}
}

// lookupBytes limits the block data that a lookup holds in memory at once.
const lookupBytes = 16 << 20

// fetchAll fetches and loads the planned blocks of all levels, in batches of bounded size.
func (s *Store) fetchAll(p *part, levels []level) error {
	q := &s.query
	s.stats.Blocks += int64(len(q.reads))
	q.spans = q.spans[:0]
	for _, n := range q.reads {
		b := levels[n.level].seg.Blocks().At(n.block)
		q.spans = append(q.spans, levels[n.level].span(b.Offset, b.Length()))
	}
	limit := min(lookupBytes, max(1<<20, 4*s.preloadBytes()))
	for from := 0; from < len(q.reads); {
		// Always take at least one block, or a block above the limit would stall the loop.
		to, total := from, int64(0)
		for to < len(q.reads) && (to == from || total+q.spans[to].N <= limit) {
			total += q.spans[to].N
			to++
		}
		if err := s.fetchSome(p, levels, q.reads[from:to], q.spans[from:to]); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// fetchSome loads blocks, and fetches those that the cache lacks in one round of requests.
func (s *Store) fetchSome(p *part, levels []level, reads []blockRead, spans []Span) (err error) {
	cached, missing := make([][]byte, len(reads)), make([]Span, 0, len(reads))
	for k, n := range reads {
		if cached[k] = s.o.Cache.block(levels[n.level].Ref, spans[k]); cached[k] == nil {
			missing = append(missing, spans[k])
		}
	}
	var fetched [][]byte
	if len(missing) > 0 {
		if fetched, err = s.o.Fetch(missing); err != nil {
			return err
		}
	}
	// Load in plan order, which determines the version of a row that wins.
	for k, n := range reads {
		l, block := &levels[n.level], cached[k]
		if block == nil {
			block, fetched = fetched[0], fetched[1:]
		}
		if err := s.loadFound(p, l, n, block); err != nil {
			return err
		}
		if cached[k] == nil { // only now has it passed its checksum
			s.o.Cache.addBlock(l.Ref, spans[k], block)
		}
	}
	return nil
}

// Reads of nearby blocks are coalesced up to readBytes. A gap of up to readGap bytes is cheaper to
// copy than another system call.
const (
	readBytes = 64 << 10
	readGap   = 4 << 10
)

// readEach reads and loads the planned blocks of one level from a local file.
func (s *Store) readEach(p *part, l *level) error {
	q := &s.query
	s.stats.Blocks += int64(len(q.reads))
	blocks := l.seg.Blocks()
	for needs := q.reads; len(needs) > 0; {
		// Extend the read over as many following blocks as the limits allow.
		first := blocks.At(needs[0].block)
		n, end := 1, first.Offset+first.Length()
		for ; n < len(needs); n++ {
			b := blocks.At(needs[n].block)
			if b.Offset-end > readGap || b.Offset+b.Length()-first.Offset > readBytes {
				break
			}
			end = b.Offset + b.Length()
		}
		f, err := s.openFile(l)
		if err != nil {
			return err
		}
		// Part.Load copies the rows, so one buffer serves all reads.
		q.buf = slices.Grow(q.buf[:0], int(end-first.Offset))[:end-first.Offset]
		if _, err := f.ReadAt(q.buf, l.Offset+first.Offset); err != nil {
			if errors.Is(err, io.EOF) { // the file is truncated
				err = base.Damaged(err)
			}
			return fmt.Errorf("read %s at offset %d: %w", l.Object, l.Offset+first.Offset, err)
		}
		for _, need := range needs[:n] {
			b := blocks.At(need.block)
			if err := s.loadFound(p, l, need, q.buf[b.Offset-first.Offset:][:b.Length()]); err != nil {
				return err
			}
		}
		needs = needs[n:]
	}
	return nil
}

// loadFound passes the matching rows of a block to the part.
func (s *Store) loadFound(p *part, l *level, n blockRead, block []byte) error {
	s.stats.Bytes += int64(len(block))
	rows, err := s.query.pick(p, l, n, block)
	if err == nil && rows != nil {
		rows, err = project(rows, l.seg.Schema(), p.Schema)
	}
	if err != nil {
		return fmt.Errorf("segment at offset %d of %s: %w", l.Offset, l.Object, err)
	}
	for i, x := range s.query.matches {
		w, key := &s.query.lookups[x], rows.Key(i)[4:]
		p.Load(w.Hash, key[:len(w.Key)], key[len(w.Key):], rows, i)
	}
	return s.check()
}

// pick searches a block and decodes the matching rows, parallel to q.matches. It returns nil if no
// row matches.
func (q *query) pick(p *part, l *level, n blockRead, block []byte) (*segment.Rows, error) {
	q.matches, q.rows = q.matches[:0], q.rows[:0]
	keys, err := p.block.Seek(l.seg.Reader, n.block, block)
	if err != nil {
		return nil, err
	}
	at := 0
	for j := n.from; j < n.to; j++ {
		// fetchAll reads blocks that were planned before any key was found. Without this check, an
		// older version would overwrite the row from a newer level.
		if q.found[j] {
			continue
		}
		w := &q.lookups[j]
		at = keys.Search(q.hashes[j], at)
		i := at
		if i < keys.Len() && q.compare(w, keys, i) < 0 {
			i += sort.Search(keys.Len()-i, func(k int) bool { return q.compare(w, keys, i+k) >= 0 })
		}
		for ; i < keys.Len() && q.compare(w, keys, i) == 0; i++ {
			q.matches, q.rows = append(q.matches, j), append(q.rows, i)
			if p.SingleRow {
				q.found[j] = true
				q.left--
			}
		}
	}
	if len(q.matches) == 0 {
		return nil, nil
	}
	return p.block.Pick(q.rows)
}

// compare compares key i of a block with w. A malformed key sorts before all others.
func (q *query) compare(w *LookupKey, keys *segment.Keys, i int) int {
	if key := keys.At(i); len(key) >= 4 {
		return w.compareRow(key)
	}
	return -1
}
