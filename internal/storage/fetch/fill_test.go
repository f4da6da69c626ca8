package fetch

import (
	"errors"
	"math"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
)

// everyOther returns a few bytes of every second page of packs/0, from the first up to end.
func everyOther(first, end, size int64) (ranges []Range) {
	for i := first; i < end; i += 2 {
		ranges = append(ranges, Range{"packs/0", i*page + 1, 10, size})
	}
	return ranges
}

func TestNoPageIsFetchedTwice(t *testing.T) {
	s := newStore(t, nil, 40*page)
	f := fetcher(t, s, Options{Cache: newCache(t, 100), Gap: 4 * page})
	even := everyOther(0, 40, 40*page)
	if !f.Prefetch(t.Context(), even, math.MaxInt32) || f.Prefetch(t.Context(), even, math.MaxInt32) {
		t.Error("only the first prefetch must miss")
	}
	ranges := append(everyOther(1, 40, 40*page), even...)
	got, err := f.Fetch(t.Context(), ranges)
	if err != nil {
		t.Fatal(err)
	}
	s.check(t, ranges, got)
	if n := f.Stats().BytesFetched; n != 40*page {
		t.Errorf("%d bytes of %d are fetched", n, 40*page)
	}
}

// The cache is full of pages that have been hit, and new pages would be the first to go.
func TestPrefetchedPagesStay(t *testing.T) {
	const size = 400 * page
	s := newStore(t, nil, size)
	f := fetcher(t, s, Options{Cache: newCache(t, 30), InFlight: 1, Gap: -1})
	for first := int64(0); first < 380; first += 14 {
		ranges := everyOther(first, first+14, size)
		f.Prefetch(t.Context(), ranges, 30*page)
		gets := f.Stats().Gets
		if _, err := f.Fetch(t.Context(), ranges); err != nil || f.Stats().Gets != gets {
			t.Fatalf("from page %d on, reads take %d GETs: %v", first, f.Stats().Gets-gets, err)
		}
	}
}

func TestPrefetchGivesUpDuringOutage(t *testing.T) {
	s := newStore(t, func(fault.Call) fault.Fault { return fault.Fault{Before: errors.New("broken")} }, 100*page)
	f := fetcher(t, s, Options{Cache: newCache(t, 100), InFlight: 2, Gap: -1})
	f.Prefetch(t.Context(), everyOther(0, 100, 100*page), math.MaxInt32)
	if st := f.Stats(); st.Gets > 4 || st.Pages != 0 {
		t.Errorf("%d GETs have cached %d pages", st.Gets, st.Pages)
	}
}

func TestShortestGapsAreBridged(t *testing.T) {
	p := planner{gap: 100, maxBytes: 1000, freeBytes: 30}
	got := p.plan([]Range{{"a", 0, 10, 0}, {"a", 35, 10, 0}, {"a", 55, 10, 0}, {"a", 80, 10, 0}})
	if len(got) != 2 || got[0].N != 10 || got[1].N != 55 {
		t.Errorf("the GETs are %v", got)
	}
}
