package objstate

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// KeyScan iterates in hash order over all keys of a KeyRows. Between steps, checkpoints,
// evictions and deletions are allowed, but it may miss a key that is inserted. It may return a key that has
// no row.
type KeyScan struct {
	t      *KeyRows
	ranges []rowkey.Range // hash ranges left to read
	// The keys of the last range that was read, of which the first next have been returned.
	hashes []uint64
	keys   rowkey.Column
	next   int
}

// Scan starts a scan of all keys.
func (t *KeyRows) Scan() *KeyScan { return &KeyScan{t: t, ranges: slices.Clone(t.runs.h.s.o.Ranges)} }

// Next begins a step with up to n keys, as KeyRows.Read does. At the end, it returns no slots.
func (s *KeyScan) Next(n int) (slots []uint32) {
	for s.next == len(s.hashes) {
		if len(s.ranges) == 0 {
			return nil
		}
		r, found := &s.ranges[0], NewTable(nil)
		r.Lo = s.t.runs.collectKeys(r.Lo, r.Hi, found)
		if r.Empty() {
			s.ranges = s.ranges[1:]
		}
		s.hashes, s.keys = found.AppendKeys(nil, rowkey.Column{})
		s.next = 0
	}
	from := s.next
	s.next = min(from+n, len(s.hashes))
	return s.t.Read(s.hashes, s.keys, s.t.runs.h.s.identity(s.next)[from:], nil)
}
