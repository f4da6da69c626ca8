package objstate

import (
	"cmp"
	"slices"
	"sort"
	"unsafe"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// unsafeString returns the bytes as a string, which must not outlive them.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// unsafeBytes returns the string as bytes, which must not be modified.
func unsafeBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// target is where a range read starts: at a suffix, or just before it if the read goes backward. A
// backward read from the empty suffix starts at the end of the key.
type target struct {
	suffix   string
	backward bool
}

// contains reports whether the span includes the start of a read.
func (s span) contains(t target) bool {
	switch {
	case !t.backward:
		return s.lo <= t.suffix && (s.hi == "" || t.suffix < s.hi)
	case t.suffix == "":
		return s.hi == ""
	}
	return s.lo < t.suffix && (s.hi == "" || t.suffix <= s.hi)
}

// intersect returns the suffixes that lie in both spans, which must overlap.
func (s span) intersect(t span) span {
	if s.hi == "" || (t.hi != "" && t.hi < s.hi) {
		s.hi = t.hi
	}
	return span{max(s.lo, t.lo), s.hi}
}

// touches reports whether t, which does not start before s, overlaps s or follows it without a gap.
func (s span) touches(t span) bool { return s.hi == "" || t.lo <= s.hi }

// union returns the suffixes that lie in either span. The spans must touch.
func (s span) union(t span) span {
	if s.hi != "" && (t.hi == "" || t.hi > s.hi) {
		s.hi = t.hi
	}
	return span{min(s.lo, t.lo), s.hi}
}

// maxReach limits the blocks that one range read takes from each level.
const maxReach = 256

// levelList is the levels of one version, oldest first.
type levelList []level

// currentLevels returns the levels of the current version. It panics with a *StorageError if segments
// cannot be opened.
func (h handle) currentLevels() (levels levelList) {
	h.retryRead(func() (err error) {
		levels, err = h.s.levels(h.p)
		return err
	})
	return levels
}

// window chooses the suffixes of w's key that a read from t loads: as many as it can while it takes about
// reach blocks from each level. Windows end at block boundaries, so a read needs no reverse iterator, and
// gets the neighbors on both sides at no extra cost. It also reports whether any level may hold the key.
func (levels levelList) window(w *LookupKey, t target, reach int) (window span, stored bool) {
	hash, prefix := rowkey.Hash32(w.Hash), 4+len(w.Key)
	for i := range levels {
		l := &levels[i]
		if !l.Bounds.Contains(hash) || !l.seg.filter.Has(hash) {
			continue
		}
		stored = true
		// A key that straddles a few blocks is read as a whole, or a second read would soon follow.
		blocks := l.blocksOf(w)
		if blocks.Len() <= reach+1 {
			continue
		}
		from, to := chooseBlocks(blocks, prefix, t, reach)
		var covered span
		if from > 0 {
			covered.lo = string(blocks.Last(from - 1)[prefix:]) + "\x00"
		}
		if to < blocks.Len() {
			covered.hi = string(blocks.First(to)[prefix:])
		}
		window = window.intersect(covered)
	}
	return window, stored
}

// nearPeriods limits a read of a table whose suffixes start with a time. A key may have rows in any number
// of periods, and window alone would take blocks from each. nearPeriods returns the suffixes of the periods
// from t on, in the direction of the read, until they have a few times reach blocks of the key.
func (levels levelList) nearPeriods(w *LookupKey, t target, reach int) span {
	type share struct {
		Period
		blocks int
	}
	shares, total, hash := make([]share, 0, 16), 0, rowkey.Hash32(w.Hash)
	for i := range levels {
		if l := &levels[i]; l.Bounds.Contains(hash) && l.seg.filter.Has(hash) {
			n := min(l.blocksOf(w).Len(), reach+1)
			shares, total = append(shares, share{l.Period, n}), total+n
		}
	}
	budget := reach + nearBlocks
	if total <= budget || len(t.suffix) < 8 {
		return span{}
	}
	at, near := SuffixTime(unsafeBytes(t.suffix)), span{}
	if at == base.EndOfTime { // no period ends after it
		return near
	}
	if t.backward && len(t.suffix) == 8 { // all rows with that time follow the target
		at--
	}
	// The read starts at the edge of the periods that contain its target, so that neighbors come with it.
	home := Period{at, at + 1}
	for _, s := range shares {
		if s.Contains(at) {
			home = Period{min(home.Lo, s.Lo), max(home.Hi, s.Hi)}
		}
	}
	if t.backward {
		near.hi = string(TimeSuffix(home.Hi))
		slices.SortFunc(shares, func(a, b share) int { return cmp.Compare(b.Hi, a.Hi) })
	} else {
		near.lo = string(TimeSuffix(home.Lo))
		slices.SortFunc(shares, func(a, b share) int { return cmp.Compare(a.Lo, b.Lo) })
	}
	for _, s := range shares {
		switch {
		case (t.backward && s.Lo > at) || (!t.backward && s.Hi <= at):
			// The read moves away from this period.
		case budget > 0 || s.Contains(at):
			budget -= s.blocks
		case t.backward:
			return span{string(TimeSuffix(s.Hi)), near.hi}
		default:
			return span{near.lo, string(TimeSuffix(s.Lo))}
		}
	}
	return near
}

// nearBlocks lets one read cover a small key that has a row in each period of a typical table.
const nearBlocks = 12

// blocksOf returns the blocks that may hold rows of w's key. The key is a prefix of each of their first
// and last keys, except for the first key of the first block and the last key of the last.
func (l *level) blocksOf(w *LookupKey) segment.Index {
	blocks := l.seg.Blocks()
	blocks = blocks.Slice(l.seg.SeekBlock(rowkey.Hash32(w.Hash), 0), blocks.Len())
	if blocks.Len() < 2 || w.compareRow(blocks.First(1)) > 0 { // the usual case needs no search
		return blocks.Slice(0, min(1, blocks.Len()))
	}
	from := sort.Search(blocks.Len(), func(i int) bool { return w.compareRow(blocks.Last(i)) >= 0 })
	n := sort.Search(blocks.Len()-from, func(i int) bool { return w.compareRow(blocks.First(from+i)) > 0 })
	return blocks.Slice(from, from+n)
}

// chooseBlocks returns the blocks of a key, at most reach and at least one, with which a read from t
// starts. Suffixes begin at offset prefix of the blocks' keys.
func chooseBlocks(blocks segment.Index, prefix int, t target, reach int) (from, to int) {
	if !t.backward {
		from = sort.Search(blocks.Len()-1, func(i int) bool { return string(blocks.Last(i)[prefix:]) >= t.suffix })
		return from, min(blocks.Len(), from+reach)
	}
	to = blocks.Len()
	if t.suffix != "" {
		to = 1 + sort.Search(blocks.Len()-1, func(i int) bool { return string(blocks.First(i + 1)[prefix:]) >= t.suffix })
	}
	return max(0, to-reach), to
}

// readVersions is like lookup for a Part.Load that collects rows, which reset must discard. All rows come
// from one version, whose last snapshot is h.p.committed afterwards. The keys must not overlap.
func (h handle) readVersions(lookups []LookupKey, reset func()) {
	h.s.query.sort(lookups)
	h.retryRead(func() error {
		reset()
		return h.s.lookup(h.p, base.NoTime)
	})
}
