package objstate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// LookupKey is a key to look up, or a prefix of keys.
type LookupKey struct {
	Hash   uint64 // of Key
	Key    []byte // the stream's key
	Suffix []byte // nil: any suffix
}

// compare compares a row's key, without its hash32, with w. It returns 0 if w is a prefix of the
// key.
func (w *LookupKey) compare(rest []byte) int {
	n := min(len(rest), len(w.Key))
	if c := bytes.Compare(rest[:n], w.Key[:n]); c != 0 || n < len(w.Key) {
		return cmp.Or(c, -1)
	}
	rest = rest[n:]
	n = min(len(rest), len(w.Suffix))
	if c := bytes.Compare(rest[:n], w.Suffix[:n]); c != 0 || n < len(w.Suffix) {
		return cmp.Or(c, -1)
	}
	return 0
}

// compareRow compares a row's whole key, as segments hold it, with w.
func (w *LookupKey) compareRow(key []byte) int {
	if h := rowkey.Hash32(w.Hash); binary.BigEndian.Uint32(key) != h {
		return cmp.Compare(binary.BigEndian.Uint32(key), h)
	}
	return w.compare(key[4:])
}

// maxWants limits the keys that are looked up in one round of requests.
const maxWants = 4096

// lookup finds the wanted keys in the part's segments and passes their rows to the part's Load.
// Rows of one key come oldest first; if the part has a single row per key, only the newest one is
// loaded. At selects the period; base.NoTime selects all. lookup panics with a
// *StorageError if segments cannot be read.
func (h handle) lookup(wants []LookupKey, at base.Time) {
	for len(wants) > 0 {
		n := min(len(wants), maxWants)
		h.s.query.sort(wants[:n])
		h.retryRead(func() error { return h.s.lookup(h.p, at) })
		wants = wants[n:]
	}
}

// query is a lookup in progress. Its memory is reused by the next one.
type query struct {
	wants  []LookupKey // in order of key
	hashes []uint32    // hash32 of each want
	found  []bool      // wants that need no older rows
	left   int         // number of wants that are not found yet
	order  []uint64    // scratch of sort
	likely []int32     // wants that the filter of a level lets pass
	needs  []need
	spans  []Span
	picks  []pick
	rows   []int
	buf    []byte
}

// need is a block that may hold the keys wants[from:to].
type need struct {
	level, block int
	from, to     int
}

// pick is a row of a block, and the want that it answers.
type pick struct{ want, row int }

// sort copies the wants in order of key. Hashes decide nearly always, so they are sorted first, as
// integers.
func (q *query) sort(wants []LookupKey) {
	q.order = q.order[:0]
	for i := range wants {
		q.order = append(q.order, uint64(rowkey.Hash32(wants[i].Hash))<<32|uint64(i))
	}
	slices.Sort(q.order)
	q.wants, q.hashes = q.wants[:0], q.hashes[:0]
	for _, o := range q.order {
		q.wants, q.hashes = append(q.wants, wants[uint32(o)]), append(q.hashes, uint32(o>>32))
	}
	for from, to := 0, 1; from < len(q.wants); from, to = to, to+1 {
		for to < len(q.wants) && q.hashes[to] == q.hashes[from] {
			to++
		}
		if to-from > 1 {
			slices.SortFunc(q.wants[from:to], func(v, w LookupKey) int {
				return cmp.Or(bytes.Compare(v.Key, w.Key), bytes.Compare(v.Suffix, w.Suffix))
			})
		}
	}
}

// lookup answers the store's query from the part's segments.
//
// If small reads are cheap, it reads level by level, so that a key found in a new segment is not
// looked for in older ones. On a remote bucket latency dominates, and the blocks of all levels are
// fetched together.
func (s *Store) lookup(p *part, at base.Time) error {
	levels, err := s.levels(p)
	if err != nil {
		return err
	}
	q := &s.query
	q.found, q.left = slices.Grow(q.found[:0], len(q.wants))[:len(q.wants)], len(q.wants)
	clear(q.found)
	s.stats.Lookups += int64(q.left)
	q.needs = q.needs[:0]
	for k := range levels {
		i := k
		if p.SingleRow { // newest first: a row that is found hides all older ones
			i = len(levels) - 1 - k
		}
		if l := &levels[i]; p.PeriodWidth > 0 && at != base.NoTime && !l.Period.Contains(at) {
			continue
		}
		q.plan(i, &levels[i])
		if s.o.Open == nil {
			continue // a request takes long: collect the blocks of all levels
		}
		if err := s.readEach(p, &levels[i]); err != nil {
			return err
		}
		if q.needs = q.needs[:0]; q.left == 0 {
			return nil
		}
	}
	return s.fetchAll(p, levels)
}

// plan adds the blocks of a level that may hold wanted keys, in order of key.
func (q *query) plan(number int, l *level) {
	// Narrow the wants to the level's clip, and then by its filter.
	from := sort.Search(len(q.hashes), func(j int) bool { return uint64(q.hashes[j]) >= l.Bounds.Lo })
	to := from + sort.Search(len(q.hashes)-from, func(j int) bool { return uint64(q.hashes[from+j]) >= l.Bounds.Hi })
	q.likely = l.seg.filter.Select(q.hashes[from:to], from, q.likely[:0])
	blocks := l.seg.Blocks()
	// Wants and blocks both ascend, so the search for a want's block starts at the previous one.
	b := 0
	for _, likely := range q.likely {
		j := int(likely)
		if q.found[j] {
			continue
		}
		w := &q.wants[j]
		if b = l.seg.SeekBlock(q.hashes[j], b); b < len(blocks) && w.compareRow(blocks[b].Last) < 0 {
			b += sort.Search(len(blocks)-b, func(k int) bool { return w.compareRow(blocks[b+k].Last) >= 0 })
		}
		for k := b; k < len(blocks) && w.compareRow(blocks[k].First) <= 0; k++ {
			if last := len(q.needs) - 1; last >= 0 && q.needs[last].level == number && q.needs[last].block == k {
				q.needs[last].to = j + 1
				continue
			}
			q.needs = append(q.needs, need{number, k, j, j + 1})
		}
	}
}

// lookupBytes limits the blocks that are in memory at a time during a lookup.
const lookupBytes = 16 << 20

// fetchAll fetches the needed blocks of all levels, many at a time.
func (s *Store) fetchAll(p *part, levels []level) error {
	q := &s.query
	s.stats.Blocks += int64(len(q.needs))
	q.spans = q.spans[:0]
	for _, n := range q.needs {
		b := &levels[n.level].seg.Blocks()[n.block]
		q.spans = append(q.spans, levels[n.level].span(b.Offset, b.Length()))
	}
	for from := 0; from < len(q.needs); {
		to, total := from, int64(0)
		for to < len(q.needs) && (to == from || total+q.spans[to].N <= min(lookupBytes, max(1<<20, 4*s.whole()))) {
			total += q.spans[to].N
			to++
		}
		data, err := s.o.Fetch(q.spans[from:to])
		if err != nil {
			return err
		}
		for k, n := range q.needs[from:to] {
			if err := s.loadFound(p, &levels[n.level], n, data[k]); err != nil {
				return err
			}
		}
		from = to
	}
	return nil
}

// Blocks that lie close together are read at once: up to readBytes, and across gaps of up to
// readGap bytes, which are cheaper to copy than another system call.
const (
	readBytes = 64 << 10
	readGap   = 4 << 10
)

// readEach reads the needed blocks of one level from its open file.
func (s *Store) readEach(p *part, l *level) error {
	q := &s.query
	s.stats.Blocks += int64(len(q.needs))
	blocks := l.seg.Blocks()
	for needs := q.needs; len(needs) > 0; {
		first := &blocks[needs[0].block]
		n, end := 1, first.Offset+first.Length()
		for ; n < len(needs); n++ {
			b := &blocks[needs[n].block]
			if b.Offset-end > readGap || b.Offset+b.Length()-first.Offset > readBytes {
				break
			}
			end = b.Offset + b.Length()
		}
		f, err := s.openFile(l)
		if err != nil {
			return err
		}
		q.buf = slices.Grow(q.buf[:0], int(end-first.Offset))[:end-first.Offset]
		if _, err := f.ReadAt(q.buf, l.Offset+first.Offset); err != nil {
			return fmt.Errorf("read %s at offset %d: %w", l.Object, l.Offset+first.Offset, err)
		}
		for _, need := range needs[:n] {
			b := &blocks[need.block]
			if err := s.loadFound(p, l, need, q.buf[b.Offset-first.Offset:][:b.Length()]); err != nil {
				return err
			}
		}
		needs = needs[n:]
	}
	return nil
}

// loadFound passes the wanted rows of a block to the part.
func (s *Store) loadFound(p *part, l *level, n need, block []byte) error {
	rows, err := s.query.pick(p, l, n, block)
	if err == nil && rows != nil {
		rows, err = project(rows, l.seg.Schema(), p.Schema)
	}
	if err != nil {
		return fmt.Errorf("segment at offset %d of %s: %w", l.Offset, l.Object, err)
	}
	for i, x := range s.query.picks {
		w, key := &s.query.wants[x.want], rows.Key(i)[4:]
		p.Load(w.Hash, key[:len(w.Key)], key[len(w.Key):], rows, i)
	}
	return s.check()
}

// pick returns the wanted rows of a block, in the order of q.picks, or nil if it has none.
func (q *query) pick(p *part, l *level, n need, block []byte) (*segment.Rows, error) {
	q.picks, q.rows = q.picks[:0], q.rows[:0]
	keys, err := p.block.Seek(l.seg.Reader, n.block, block)
	if err != nil {
		return nil, err
	}
	at := 0
	for j := n.from; j < n.to; j++ {
		if q.found[j] {
			continue
		}
		w := &q.wants[j]
		at = keys.Search(q.hashes[j], at)
		i := at
		if i < keys.Len() && q.compare(w, keys, i) < 0 {
			i += sort.Search(keys.Len()-i, func(k int) bool { return q.compare(w, keys, i+k) >= 0 })
		}
		for ; i < keys.Len() && q.compare(w, keys, i) == 0; i++ {
			q.picks, q.rows = append(q.picks, pick{j, i}), append(q.rows, i)
			if p.SingleRow {
				q.found[j] = true
				q.left--
			}
		}
	}
	if len(q.picks) == 0 {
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
