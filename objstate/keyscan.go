package objstate

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// KeyScan iterates in hash order over all keys of a Keys that has values. Between steps, checkpoints,
// evictions and deletions are allowed, but it may miss a key that is inserted. It may return a key that has
// no row.
type KeyScan struct {
	k      *Keys
	ranges []rowkey.Range // hash ranges left to read
	// The keys of the last range that was read, of which the first next have been returned.
	hashes []uint64
	keys   rowkey.Column
	next   int
}

// Scan starts a scan of all keys.
func (k *Keys) Scan() *KeyScan { return &KeyScan{k: k, ranges: slices.Clone(k.s.o.Ranges)} }

// Next returns the slots of up to n keys, as Slots does, or none at the end of the scan.
func (s *KeyScan) Next(n int) (slots []uint32) {
	for s.next == len(s.hashes) {
		if len(s.ranges) == 0 {
			return nil
		}
		r, found := &s.ranges[0], NewTable(nil)
		r.Lo = s.k.CollectKeys(r.Lo, r.Hi, found)
		if r.Empty() {
			s.ranges = s.ranges[1:]
		}
		s.hashes, s.keys = found.AppendKeys(nil, rowkey.Column{})
		s.next = 0
	}
	from := s.next
	s.next = min(from+n, len(s.hashes))
	return s.k.Slots(s.hashes, s.keys, s.k.s.identity(s.next)[from:], nil)
}
