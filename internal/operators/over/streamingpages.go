package over

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// A streaming key has pages only while its frame is large. They precede partition.rows, and each
// starts at a time, because the rows of one time are sorted in memory.

func (s *streaming) rowBytes(entry uint32) int {
	if packed := s.cols[len(s.cols)-1].Strings; packed != nil {
		return rowOverhead + len(packed[entry])
	}
	return rowOverhead
}

// take appends the row at a cursor and its ties to a key's partition.
func (s *streaming) take(key *streamingKey, c *objstate.Cursor) {
	from := len(key.rows)
	key.rows = s.appendTies(key.rows, c)
	for _, entry := range key.rows[from:] {
		key.rowBytes += s.rowBytes(entry)
	}
}

// pageOut turns key.rows into a page if they fill one.
func (s *streaming) pageOut(slot uint32, key *streamingKey, out operator.Collector) {
	if key.rowBytes < s.pageBytes() {
		return
	}
	if key.pages == nil {
		key.pages = &pages{e: s.evaluator, table: s.stored, p: &key.partition, out: out}
		key.pages.fill = func(g *page) { s.fillPage(slot, key, g) }
	}
	key.pages.add(&page{from: key.offset, to: key.end(), start: s.startOf(key.rows[0]), rows: key.rows})
	key.offset, key.rows, key.rowBytes = key.end(), nil, 0
	key.pages.relax()
}

// startOf returns the point before a row and its ties.
func (s *streaming) startOf(entry uint32) point {
	return point{suffix: objstate.TimeSuffix(objstate.SuffixTime(s.stored.Suffix(entry)))}
}

// fillPage implements pages.fill.
func (s *streaming) fillPage(slot uint32, key *streamingKey, g *page) {
	for c := s.stored.Scan(slot, g.start.suffix); len(g.rows) < g.to-g.from; {
		g.rows = s.appendTies(g.rows, &c)
		for slices.Contains(key.head, g.rows[0]) { // a tie of the page's first row
			s.stored.Release(g.rows[0])
			g.rows = g.rows[1:]
		}
	}
}

// trim deletes the rows that no later result depends on. Their tombstones must fit into memory, so
// it deletes from only one page, and reports whether more rows are left to delete.
func (s *streaming) trim(key *streamingKey) (more bool) {
	keep := key.next - s.behind
	if s.running {
		keep = min(keep, key.hi-1) // the last row of the frame may be the next last_value too
	} else if s.framed {
		keep = min(keep, key.lo)
	}
	n := keep - key.first()
	switch {
	case n <= 0:
		return false
	case key.pages != nil:
		s.trimPage(key, n)
		return key.first() < keep
	}
	for _, entry := range key.rows[:n] {
		key.rowBytes -= s.rowBytes(entry)
		s.drop(key, entry)
	}
	key.offset += n
	if n < len(key.rows)/2 {
		key.rows = key.rows[n:]
	} else { // copying is amortized by the deletions, and reuses the memory
		key.rows = key.rows[:copy(key.rows, key.rows[n:])]
	}
	return false
}

// trimPage deletes up to n rows of the first page.
func (s *streaming) trimPage(key *streamingKey, n int) {
	x := key.pages
	g := x.load(x.all[0])
	n = min(n, len(g.rows))
	for _, entry := range g.rows[:n] {
		s.drop(key, entry)
	}
	g.from, g.rows = g.from+n, g.rows[n:]
	switch {
	case len(g.rows) > 0:
		g.start = s.startOf(g.rows[0])
	case len(x.all) == 1:
		key.pages = nil
	default: // load has made it the last resident page
		x.all, x.resident = x.all[1:], x.resident[:len(x.resident)-1]
	}
}

// drop deletes the first row of a partition, unless it belongs to the head.
func (s *streaming) drop(key *streamingKey, entry uint32) {
	if len(key.head) < s.head {
		key.head = append(key.head, entry)
		return
	}
	s.stored.Delete(entry)
	s.stored.Release(entry)
}
