package process

import (
	"bytes"
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
)

// rowSorter sorts rows by event time. Those of a key that have the same time are sorted by their content, so that they
// always come in the same order.
type rowSorter struct {
	content *rowstore.Codec
	rows    []int32
	words   []uint64
	seen    []uint32 // by slot of a key: the number of its last row
	next    uint32   // the number of the next row
	tied    []int32  // rows of equal time and key, one group after the other
	ends    []int    // of these groups in tied
	starts  []int    // of these groups in rows
	encoded rowkey.Column
	group   []encodedRow
}

type encodedRow struct {
	row int32
	key []byte
}

// sort returns rows with the given times and span in order of time. The result is valid until the next call.
func (s *rowSorter) sort(times []int64, rows []int32, x timeSpan) []int32 {
	if s.rows = append(s.rows[:0], rows...); x.sorted {
		return s.rows
	}
	// A time and the number of its row mostly fit into one word, which sorts several times faster.
	width, first := bits.Len(uint(len(times))), uint64(x.first)
	if uint64(x.last)-first >= 1<<(64-width) {
		slices.SortFunc(s.rows, func(i, j int32) int { return cmp.Compare(times[i], times[j]) })
		return s.rows
	}
	s.words = slices.Grow(s.words[:0], len(s.rows))
	for _, i := range s.rows {
		s.words = append(s.words, (uint64(times[i])-first)<<width|uint64(i))
	}
	slices.Sort(s.words)
	for k, w := range s.words {
		s.rows[k] = int32(w & (1<<width - 1))
	}
	return s.rows
}

// breakTies puts rows that sort has returned in their final order. Rows of equal time come one key after the other if there
// are several of a key. Slots has the keys of the rows, and is sorted with them.
func (s *rowSorter) breakTies(b *batch.Batch, slots []uint32) {
	s.tied, s.ends, s.starts = s.tied[:0], s.ends[:0], s.starts[:0]
	if math.MaxUint32-s.next <= uint32(len(slots)) {
		clear(s.seen)
		s.next = 0
	}
	if s.next == 0 {
		s.next = 1 // 0 stands for no row
	}
	if n := int(slices.Max(slots)) + 1; n > len(s.seen) {
		s.seen = append(s.seen, make([]uint32, n-len(s.seen))...)
	}
	for start := 0; start < len(s.rows); {
		end, t := start+1, b.Times[s.rows[start]]
		for end < len(s.rows) && b.Times[s.rows[end]] == t {
			end++
		}
		if end > start+1 && s.hasDuplicates(slots[start:end]) {
			s.byKey(slots, start, end)
		}
		start = end
	}
	if len(s.tied) > 0 {
		s.byContent(b)
	}
}

// hasDuplicates reports whether a key has several of the rows with these slots.
func (s *rowSorter) hasDuplicates(slots []uint32) bool {
	first, some := s.next, false
	for _, slot := range slots {
		some = some || s.seen[slot] >= first
		s.seen[slot] = s.next
		s.next++
	}
	return some
}

// byKey sorts a part of the rows by key, and lists the rows of each key that has several.
func (s *rowSorter) byKey(slots []uint32, start, end int) {
	s.words = s.words[:0]
	for k := start; k < end; k++ {
		s.words = append(s.words, uint64(slots[k])<<32|uint64(s.rows[k]))
	}
	slices.Sort(s.words)
	for k, w := range s.words {
		slots[start+k], s.rows[start+k] = uint32(w>>32), int32(uint32(w))
	}
	for from := start; from < end; {
		to := from + 1
		for to < end && slots[to] == slots[from] {
			to++
		}
		if to > from+1 {
			s.tied = append(s.tied, s.rows[from:to]...)
			s.ends, s.starts = append(s.ends, len(s.tied)), append(s.starts, from)
		}
		from = to
	}
}

// byContent sorts the tied rows of each group.
func (s *rowSorter) byContent(b *batch.Batch) {
	s.content.Encode(b.Cols, s.tied, &s.encoded)
	from := 0
	for g, to := range s.ends {
		s.group = s.group[:0]
		for k := from; k < to; k++ {
			s.group = append(s.group, encodedRow{s.tied[k], s.encoded.At(k)})
		}
		slices.SortFunc(s.group, func(x, y encodedRow) int { return bytes.Compare(x.key, y.key) })
		for k, x := range s.group {
			s.rows[s.starts[g]+k] = x.row
		}
		from = to
	}
}
