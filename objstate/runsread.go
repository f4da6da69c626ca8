package objstate

import (
	"bytes"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// hit is the current version of a row, in the block that holds it. It keeps that block alive, so it
// stays readable after a merge has replaced its run.
type hit struct {
	rows  *segment.Rows
	count int64
	index uint32
	row   uint32 // for Ordered: the number of the row if it is known to be checked out, or NoSlot
}

func (h *hit) key() []byte { return h.rows.Key(int(h.index)) }

func hitAt(m *segment.Merger, p segment.Position) hit {
	return hit{rows: m.Block(p), count: m.Count(p), index: p.Row, row: NoSlot}
}

// readAround merges a range of a key that contains t, and appends its rows to hits. From each run it
// takes at most before rows that precede t, and after rows that follow it. Both must be positive. If the
// table is paged, stored must be the fetched range that contains t.
func (r *Runs) readAround(key streamKey, t target, before, after int, stored *fetchedRange, hits []hit) (span, []hit) {
	var within span
	var snapshot uint64
	if !r.resident {
		within, snapshot = stored.span, stored.snapshot
	}
	inputs, hash := r.stretches[:0], key.hash32()
	add := func(x *run) {
		if s := x.withHash(hash); s.len() > 0 {
			inputs = append(inputs, s)
		}
	}
	r.newestFirst(snapshot, add)
	if !r.resident {
		add(stored.rows)
	}
	// The range ends where the first run has more rows than it may contribute.
	prefix := 4 + len(key.key)
	for i := range inputs {
		s := &inputs[i]
		s.narrow(key.key, within)
		if s.len() <= min(before, after) {
			continue
		}
		at := s.to
		if !t.backward || t.suffix != "" {
			at = s.search(func(rest []byte) bool { return string(rest[len(key.key):]) >= t.suffix })
		}
		if at-before > s.from {
			within.lo = unsafeString(s.key(at - before)[prefix:])
		}
		if at+after < s.to {
			within.hi = unsafeString(s.key(at + after)[prefix:])
		}
	}
	m, versions := borrowMerger(), 0
	defer returnMerger(m)
	for i := range inputs {
		s := &inputs[i]
		if within != (span{}) {
			s.narrow(key.key, within)
		}
		s.addTo(m)
		m.EndInput()
		versions += s.len()
	}
	clear(inputs)
	r.stretches = inputs
	x := r.bottomRules()
	found := x.result(m)
	r.skipped += versions - len(found)
	for _, p := range found {
		hits = append(hits, hitAt(m, p))
	}
	return within, hits
}

// narrow restricts rows with the hash of a key to a range of that key.
func (s *stretch) narrow(key []byte, within span) {
	w := LookupKey{Key: key, within: &within}
	if s.len() > 0 && w.compare(s.key(s.from)[4:]) < 0 {
		s.from = s.search(func(rest []byte) bool { return w.compare(rest) >= 0 })
	}
	if s.len() > 0 && w.compare(s.key(s.to - 1)[4:]) > 0 {
		s.to = s.search(func(rest []byte) bool { return w.compare(rest) > 0 })
	}
}

// probe is a key of a step. Its upper half is the hash32, and its lower half is up to the caller.
type probe uint64

func probeOf(hash uint64, id uint32) probe { return probe(rowkey.Hash32(hash))<<32 | probe(id) }

func (p probe) hash() uint32 { return uint32(p >> 32) }

func (p probe) id() uint32 { return uint32(p) }

// stepRead reads the keys of a step together. It takes them through one run after the other, in the
// order of their hashes, so that the cache misses of different keys overlap.
type stepRead struct {
	*segment.Merger
	hashes []uint32 // distinct and ascending
	// A hash is left out if one run has more than most rows of it, or if that would exceed budget.
	most, budget int
	leftOut      []bool // parallel to hashes
	versions     int
	columns      int    // how many of the columns the caller will read
	touched      uint32 // written, so that the loads that warm the CPU cache are not eliminated
}

// newStepRead sorts the probes. The caller must call close.
func newStepRead(probes []probe, most, budget int) *stepRead {
	sortProbes(probes)
	s := &stepRead{Merger: borrowMerger(), hashes: make([]uint32, 0, len(probes)), most: most, budget: budget}
	for i, p := range probes {
		if i == 0 || p.hash() != probes[i-1].hash() {
			s.hashes = append(s.hashes, p.hash())
		}
	}
	s.leftOut = make([]bool, len(s.hashes))
	return s
}

// sortProbes sorts by hash. The hashes are random, so one counting pass leaves little to do.
func sortProbes(probes []probe) {
	const digitBits = 10
	if len(probes) < 1<<digitBits/4 {
		slices.Sort(probes)
		return
	}
	lowest := slices.Min(probes)
	width := uint64(slices.Max(probes)-lowest)>>digitBits + 1
	shift := 0
	for 1<<shift < width {
		shift++
	}
	var ends [1<<digitBits + 1]int32
	for _, p := range probes {
		ends[(p-lowest)>>shift+1]++
	}
	for d := range 1 << digitBits {
		ends[d+1] += ends[d]
	}
	for _, p := range slices.Clone(probes) {
		d := (p - lowest) >> shift
		probes[ends[d]] = p
		ends[d]++
	}
	from := int32(0)
	for _, to := range ends[:1<<digitBits] {
		if to-from > 1 {
			slices.Sort(probes[from:to])
		}
		from = to
	}
}

func (s *stepRead) close() { returnMerger(s.Merger) }

// leaveOut excludes one of the step's hashes from its result.
func (s *stepRead) leaveOut(hash uint32) {
	index, _ := slices.BinarySearch(s.hashes, hash)
	s.leftOut[index] = true
}

// isLeftOut reports whether the result lacks one of the step's hashes.
func (s *stepRead) isLeftOut(hash uint32) bool {
	index, _ := slices.BinarySearch(s.hashes, hash)
	return s.leftOut[index]
}

// add merges the rows that a run has for the keys. Runs must be added from the newest to the oldest.
func (s *stepRead) add(x *run) {
	const group = 64
	var blocks, guesses [group]int
	at, before := 0, s.versions
	for first := 0; first < len(s.hashes) && at < len(x.blocks); first += group {
		n := 0
		for _, hash := range s.hashes[first:min(first+group, len(s.hashes))] {
			if at = x.blockFor(hash, at); at == len(x.blocks) {
				break
			}
			blocks[n], guesses[n] = at, x.blocks[at].firstGuess(hash)
			n++
		}
		// Each of these loops reads memory that the previous one has found, and has no other loads to wait for.
		hashes := s.hashes[first : first+n]
		for k, hash := range hashes {
			guesses[k] = x.blocks[blocks[k]].betterGuess(hash, guesses[k])
		}
		for k := range hashes {
			s.touched += x.blocks[blocks[k]].hashes[guesses[k]]
		}
		for k, hash := range hashes {
			b := &x.blocks[blocks[k]]
			if index := b.search(hash, guesses[k]); b.hashes[index] == hash && !s.leftOut[first+k] {
				s.addRows(x.stretchFrom(blocks[k], index, hash), first+k)
			}
		}
	}
	if s.versions > before && before > 0 {
		s.warmKeys(s.Current()) // to compare them with newer versions
	}
	s.EndInput()
}

// addRows adds the rows that a run has for the hash at an index.
func (s *stepRead) addRows(rows stretch, index int) {
	if rows.len() > s.most || s.versions+rows.len() > s.budget {
		s.leftOut[index] = true
		return
	}
	s.versions += rows.len()
	rows.addTo(s.Merger)
}

// warmKeys reads the keys at some positions into the CPU cache, like Table.Warm.
func (s *stepRead) warmKeys(positions []segment.Position) {
	for _, p := range positions {
		s.touched += s.Block(p).KeyOffsets[p.Row]
	}
	for _, p := range positions {
		rows := s.Block(p)
		s.touched += uint32(rows.KeyBytes[rows.KeyOffsets[p.Row]+4]) + uint32(rows.Ops[p.Row])
	}
}

// warmValues is like warmKeys for the first s.columns columns.
func (s *stepRead) warmValues(positions []segment.Position) {
	for c := range s.columns {
		hasBytes := false
		for _, p := range positions {
			switch column := &s.Block(p).Cols[c]; {
			case column.Ints != nil:
				s.touched += uint32(column.Ints[p.Row])
			case column.Floats != nil:
				s.touched += uint32(math.Float64bits(column.Floats[p.Row]))
			case len(column.Bytes) > 0:
				s.touched, hasBytes = s.touched+column.Offsets[p.Row], true
			}
		}
		for i := 0; hasBytes && i < len(positions); i++ {
			if value := s.Block(positions[i]).Cols[c].String(int(positions[i].Row)); value != "" {
				s.touched += uint32(value[0]) + uint32(value[len(value)-1])
			}
		}
	}
}

// each calls visit for each probe that has not been left out, with the current rows of its key.
func (s *stepRead) each(r *Runs, probes []probe, keyOf func(id uint32) []byte,
	visit func(id uint32, rows []segment.Position)) {
	x := r.bottomRules()
	s.warmKeys(s.Result(false))
	found := x.result(s.Merger)
	r.skipped += s.versions - len(found)
	const group = 64
	index, at, warmed := 0, 0, 0
	for _, p := range probes {
		if s.hashes[index] != p.hash() {
			index++
		}
		for at < len(found) && found[at].Hash < p.hash() {
			at++
		}
		if at >= warmed {
			warmed = min(at+group, len(found))
			s.warmValues(found[at:warmed])
		}
		if s.leftOut[index] {
			continue
		}
		// Other keys may have the same hash. Keys are prefix-free, so the rows of each are adjacent.
		key, from := keyOf(p.id()), at
		isOwn := func(i int) bool { return bytes.HasPrefix(s.Key(found[i])[4:], key) }
		to := from
		for to < len(found) && found[to].Hash == p.hash() {
			to++
		}
		for from < to && !isOwn(from) {
			from++
		}
		for to > from+1 && !isOwn(to-1) {
			to--
		}
		visit(p.id(), found[from:to])
	}
}
