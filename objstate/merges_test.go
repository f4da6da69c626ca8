package objstate

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
	"github.com/sabot-stream/sabot/objstore"
)

const trip = time.Second

// partitioned returns the inputs of n merges, whose segments have the given numbers of keys, and a
// download that takes one trip.
func partitioned(t *testing.T, n int, keys ...int) (*merging, [][]Ref, Download) {
	m := &merging{r: rand.New(rand.NewPCG(1, 2)), objects: map[string][]byte{}, want: map[string]string{}}
	var inputs [][]Ref
	for range n {
		for _, count := range keys {
			m.add(t, twoColumns, m.keys(count, 0, 1<<20), 0, rowkey.Range{Hi: 1 << 32}, 1<<10)
		}
		inputs, m.in = append(inputs, m.in), nil
	}
	return m, inputs, func(ctx context.Context, spans []Span) ([][]byte, error) {
		select {
		case <-time.After(trip):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if slices.ContainsFunc(spans, func(s Span) bool { return m.objects[s.Object] == nil }) {
			return nil, objstore.ErrNotFound
		}
		return m.fetch(spans)
	}
}

func compactAt(merges *Merges, inputs [][]Ref, i int) (seg []byte, err error) {
	err = merges.Compact(i, Compaction{Inputs: inputs[i]}, func(b []byte, _ Output) error {
		seg = b
		return nil
	})
	return seg, err
}

func TestMergesReadAhead(t *testing.T) {
	for _, c := range []struct {
		name     string
		keys     []int
		readSize int64
		budget   int64
		trips    int // at most
	}{
		{"small segments take one trip", []int{50, 20, 5}, 1 << 20, readahead.DefaultBudget, 1},
		// On demand, these take more than 200 trips.
		{"large segments", []int{5000, 1000, 5}, 16 << 10, readahead.DefaultBudget, 16},
		{"no budget", []int{5000, 1000, 5}, 16 << 10, 0, 400},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, inputs, download := partitioned(t, 8, c.keys...)
				ctx, began := readahead.WithBudget(t.Context(), readahead.NewBudget(c.budget)), time.Now()
				merges := NewMerges(ctx, download, inputs, c.readSize)
				defer merges.Close()
				for i := range inputs {
					got, err := compactAt(merges, inputs, i)
					want, _, wantErr := Compact(m.fetch, inputs[i], false)
					if err != nil || wantErr != nil || !slices.Equal(got, want) {
						t.Fatalf("merge %d has another result than on its own: %v, %v", i, err, wantErr)
					}
				}
				if trips := int(time.Since(began) / trip); trips > c.trips {
					t.Errorf("the merges took %d trips, want at most %d", trips, c.trips)
				}
			})
		})
	}
}

func TestALostObjectFailsOnlyItsMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, inputs, download := partitioned(t, 4, 3000, 5)
		delete(m.objects, inputs[1][0].Object)
		merges := NewMerges(t.Context(), download, inputs, 16<<10)
		defer merges.Close()
		for _, i := range []int{1, 3} { // a merge may be skipped
			if _, err := compactAt(merges, inputs, i); errors.Is(err, objstore.ErrNotFound) != (i == 1) {
				t.Errorf("merge %d ended with %v", i, err)
			}
		}
	})
}

// A merge of sorted runs with many segments reads each segment only when it gets there, so it can afford large
// requests.
func TestAMergeReadsOnlyTheSegmentsThatItHasReached(t *testing.T) {
	const runs, segments, keysEach, readSize = 2, 32, 1 << 15, 2 << 10
	m := &merging{r: rand.New(rand.NewPCG(1, 2)), objects: map[string][]byte{}, want: map[string]string{}}
	for range runs {
		for i := range uint32(segments) {
			bounds := rowkey.Range{Lo: uint64(i) << 27, Hi: uint64(i+1) << 27}
			m.add(t, twoColumns, m.keys(200, i*keysEach, (i+1)*keysEach), 0, bounds, 1<<10)
		}
	}
	requests := map[string]int{} // for blocks, by object
	download := func(_ context.Context, spans []Span) ([][]byte, error) {
		if len(spans) == 1 { // the heads are requested together
			requests[spans[0].Object]++
		}
		return m.fetch(spans)
	}
	merges := NewMerges(readahead.WithBudget(t.Context(), readahead.NewBudget(0)), download, [][]Ref{m.in}, readSize)
	defer merges.Close()
	err := merges.Compact(0, Compaction{Inputs: m.in, Target: 1 << 10}, func(_ []byte, o Output) error {
		if most := runs * int(o.Bounds.Hi>>27+2); len(requests) > most {
			t.Fatalf("at hash %x, the merge has read %d segments, want at most %d", o.Bounds.Hi, len(requests), most)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range m.in {
		if requests[r.Object] != 1 {
			t.Fatalf("a segment of %d bytes took %d requests, want 1", r.Length, requests[r.Object])
		}
	}
}
