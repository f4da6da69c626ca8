package coord

import (
	"math"
	"slices"
)

// Base priorities of compactions. The number of inputs is added to them.
const (
	urgencyTier   = 0    // enough references of similar size
	urgencySparse = 4    // an object with many dead bytes should be rewritten
	urgencyFanIn  = 2000 // lookups read too many references
)

// choose picks runs[from:to] of one period to merge, or an empty range. It checks size tiers, read
// amplification and space amplification, in that order. whole is set if no runs were excluded.
func (p Policy) choose(runs []sortedRun, whole bool) (from, to, urgency int) {
	if p.isDeferred && len(runs) < p.FanIn-4 {
		return 0, 0, 0
	}
	if from, to = p.chooseTier(runs, whole); to > from {
		from += min(p.spared(runs[from:to]), to-from-2)
		urgency = urgencyTier + to - from
		if len(runs) >= p.FanIn-4 {
			urgency += urgencyFanIn
		}
		return from, to, urgency
	}
	if from, to, urgency = p.chooseFanIn(runs); to > from {
		return from, to, urgency
	}
	for i, r := range runs {
		if !r.sparse {
			continue
		}
		from, to = i, i+1
		// Adjacent small references are merged along with it, which costs little.
		for p.level(r.size) == 0 && from > 0 && p.level(runs[from-1].size) == 0 {
			from--
		}
		for p.level(r.size) == 0 && to < len(runs) && p.level(runs[to].size) == 0 {
			to++
		}
		from += p.spared(runs[from:to])
		return from, to, urgencySparse + to - from
	}
	return 0, 0, 0
}

// minSparedRows is the number of rows that cost about as much to merge as a further run costs.
const minSparedRows = 64

// spared returns how many of the oldest runs a round leaves out of a merge, because they have many more rows
// than the rest. All small runs are in one tier, so each round would otherwise rewrite every small table
// for a few new rows. Sizes do not show that, because a segment with a few rows is mostly its schema.
func (p Policy) spared(runs []sortedRun) (n int) {
	if !p.inRound {
		return 0
	}
	var newer int64
	for _, r := range runs {
		newer += r.rows
	}
	for _, r := range runs[:len(runs)-1] {
		newer -= r.rows
		if r.sparse || p.level(r.size) > 0 || r.rows <= max(minSparedRows, p.Ratio*newer) {
			break
		}
		n++
	}
	return n
}

// chooseFanIn chooses the cheapest runs to merge if lookups would soon read too many references.
func (p Policy) chooseFanIn(runs []sortedRun) (from, to, urgency int) {
	if len(runs) < p.FanIn-4 {
		return 0, 0, 0
	}
	from, to = cheapest(sizesOf(runs))
	return from, to, urgencyFanIn + len(runs)
}

func sizesOf(runs []sortedRun) []int64 {
	sizes := make([]int64, len(runs))
	for i, r := range runs {
		sizes[i] = r.size
	}
	return sizes
}

// chooseTier picks a full compaction if one is due, and otherwise the runs of the lowest full tier.
// runs is ordered from oldest to newest.
func (p Policy) chooseTier(runs []sortedRun, whole bool) (from, to int) {
	if len(runs) < 2 {
		return 0, 0
	}
	if whole && p.needsFullCompaction(runs) {
		return 0, len(runs)
	}
	sizes := sizesOf(runs)
	for level := range p.level(slices.Max(sizes)) + 1 {
		need := int(p.Ratio)
		if level == 0 {
			need = p.Level0
		}
		if from, to = p.longestRun(sizes, level, need); to > from {
			return from, to
		}
	}
	return 0, 0
}

// needsFullCompaction reports whether the newer runs may have replaced too much of the oldest.
func (p Policy) needsFullCompaction(runs []sortedRun) bool {
	oldest := runs[0]
	var replaced, rows, retractions int64
	for _, r := range runs[1:] {
		replaced += r.size
		rows += r.rows
		retractions += r.retractions
	}
	// A retraction is as large as its row. Unless an insertion makes up for it, it counts twice: the
	// stored bytes grow, and the live bytes shrink.
	insertions := rows - retractions
	rows += max(0, retractions-insertions)
	// A tombstone takes a few bytes, however large the row that it deletes.
	if oldest.size >= p.SmallBytes {
		replaced = max(replaced, fractionOf(oldest.size, uint64(min(rows, oldest.rows)), uint64(oldest.rows)))
	}
	worthMerging := len(runs) >= p.Level0 || replaced >= p.SmallBytes
	return worthMerging && replaced >= oldest.size/p.Bottom
}

// level returns the tier of a run.
func (p Policy) level(size int64) (l int) {
	for ; size >= p.SmallBytes; size /= p.Ratio {
		l++
	}
	return l
}

// longestRun returns the longest sequence at or below level that has need runs at exactly level.
func (p Policy) longestRun(sizes []int64, level, need int) (from, to int) {
	for start := 0; start < len(sizes); {
		end, own := start, 0
		for end < len(sizes) && p.level(sizes[end]) <= level {
			if p.level(sizes[end]) == level {
				own++
			}
			end++
		}
		if own >= need && end-start > to-from {
			from, to = start, end
		}
		start = end + 1
	}
	return from, to
}

// cheapest returns the sequence that rewrites the fewest bytes for each reference that it saves.
func cheapest(sizes []int64) (from, to int) {
	best := math.Inf(1)
	for i := range sizes {
		bytes := float64(sizes[i])
		for j := i + 1; j < len(sizes); j++ {
			bytes += float64(sizes[j])
			if cost := bytes / float64(j-i); cost < best {
				best, from, to = cost, i, j+1
			}
		}
	}
	return from, to
}
