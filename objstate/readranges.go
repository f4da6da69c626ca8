package objstate

import (
	"bytes"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// rangesPerRound bounds the ranges whose first blocks Ranges holds at once.
const rangesPerRound = 128

// Ranges is like Range for one range after the other. They must not overlap, and must have the same key.
// It reads the first blocks of many of them in one round of requests, which is all that short ranges take.
func (r *Reader) Ranges(all []Range, yield func(suffix []byte, rows *segment.Rows, i int) bool) (err error) {
	defer recoverStorage(&err)
	all = slices.DeleteFunc(slices.Clone(all), Range.isEmpty)
	more := true
	emit := func(suffix []byte, rows *segment.Rows, i int) bool {
		more = yield(suffix, rows, i)
		return more
	}
	versions := segment.New(r.h.p.Schema)
	for chunk := range slices.Chunk(all, rangesPerRound) {
		windows, live := r.readFirstWindows(chunk, versions)
		for i, x := range chunk {
			if !x.yieldWindow(windows[i], versions, live, emit) {
				return nil
			}
			if rest, ok := x.after(windows[i]); ok {
				if err := r.Range(rest, emit); err != nil || !more {
					return err
				}
			}
		}
	}
	return nil
}

func (x Range) isEmpty() bool { return x.To != nil && bytes.Compare(x.From, x.To) >= 0 }

// readFirstWindows reads the start of each range into versions. It returns the suffixes that it has
// covered, and the newest version of each row in key order.
func (r *Reader) readFirstWindows(ranges []Range, versions *segment.Rows) (windows []span, live []uint32) {
	windows = make([]span, len(ranges))
	lookups, levels := make([]LookupKey, len(ranges)), r.h.currentLevels()
	for i, x := range ranges {
		from := target{string(x.From), false}
		if x.Descending {
			from = target{string(x.To), true}
		}
		w := &lookups[i]
		w.Hash, w.Key = rowkey.HashOf(x.Key), x.Key
		window, _ := levels.window(w, from, 1)
		windows[i] = window.intersect(span{string(x.From), string(x.To)})
		w.Suffix, w.within = []byte(windows[i].lo), &windows[i]
	}
	r.yield = func(_, _ []byte, rows *segment.Rows, i int) { versions.Append(rows, i) }
	r.h.readVersions(lookups, versions.Reset)
	return windows, segment.Consolidate(versions)
}

// yieldWindow yields the live rows that lie in a window of the range, and reports whether to go on.
func (x Range) yieldWindow(window span, versions *segment.Rows, live []uint32,
	yield func(suffix []byte, rows *segment.Rows, i int) bool) bool {
	suffix := func(k int) []byte { return versions.Key(int(live[k]))[4+len(x.Key):] }
	from := sort.Search(len(live), func(k int) bool { return string(suffix(k)) >= window.lo })
	to := sort.Search(len(live), func(k int) bool { return window.hi != "" && string(suffix(k)) >= window.hi })
	for n := range to - from {
		k := from + n
		if x.Descending {
			k = to - 1 - n
		}
		if i := int(live[k]); versions.Cols[0].Ints[i] > 0 && !yield(suffix(k), versions, i) {
			return false
		}
	}
	return true
}

// after returns the part of the range that follows its first window, and reports whether there is any.
func (x Range) after(window span) (rest Range, ok bool) {
	rest = x
	if x.Descending {
		rest.To = []byte(window.lo)
		return rest, window.lo != string(x.From)
	}
	rest.From = []byte(window.hi)
	return rest, window.hi != string(x.To)
}
