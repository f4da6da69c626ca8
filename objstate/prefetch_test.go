package objstate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

const smallKeys = 2000

// newPagedWorld stores many small keys in two segments, and one key that has many blocks. The
// result of reads lists the spans that the table has fetched since the last call.
func newPagedWorld(t *testing.T) (w *orderedWorld, reads func() []Span) {
	w = newOrderedWorld(t, 1)
	w.padding = 300
	w.restart(0, false)
	for _, suffix := range []string{"a", "b"} {
		for i := range smallKeys {
			w.add(fmt.Sprint(i), suffix, 1)
			w.add("large", fmt.Sprint(suffix, i), 1)
		}
		w.barrier()
		w.land()
	}
	w.restart(1<<20, false)
	var spans []Span
	o := &w.keys.s.o
	o.Open, o.Fetch = nil, Fetch(func(x []Span) ([][]byte, error) {
		spans = append(spans, x...)
		return w.fetch(x)
	}).withInline()
	return w, func() (last []Span) {
		last, spans = spans, nil
		return last
	}
}

func waitingRowsOf(keys ...string) WaitingRows {
	rows := WaitingRows{Keys: rowkey.Column{Offsets: []int32{0}}}
	for i, key := range keys {
		rows.Keys.Bytes = rowkey.AppendString(rows.Keys.Bytes, key)
		rows.Keys.Offsets = append(rows.Keys.Offsets, int32(len(rows.Keys.Bytes)))
		rows.Hashes = append(rows.Hashes, rowkey.HashOf(rows.Keys.At(i)))
		rows.Sel = append(rows.Sel, int32(i))
	}
	slices.SortFunc(rows.Sel, func(i, j int32) int { return cmp.Compare(rows.Hashes[i], rows.Hashes[j]) })
	return rows
}

func wantCovered(t *testing.T, reads, predicted []Span) {
	t.Helper()
	for _, r := range reads {
		covers := func(p Span) bool { return p.Object == r.Object && p.Off <= r.Off && r.Off+r.N <= p.Off+p.N }
		if !slices.ContainsFunc(predicted, covers) {
			t.Errorf("the read %+v has not been predicted", r)
		}
	}
}

func TestPrefetchPredictsReads(t *testing.T) {
	w, reads := newPagedWorld(t)
	var p Prefetch
	p.AddStore(w.keys.s)
	if len(p.Indexes(w.keys.s.Preloads(nil))) > 0 || p.Begin() {
		t.Error("a table that is only written is prefetched")
	}
	p.AddOrdered(w.table)
	indexes := p.Indexes(nil)
	if !p.Begin() {
		t.Fatal("the table is not paged")
	}
	if spans, _ := p.Blocks(waitingRowsOf("large"), math.MaxInt64, 0); len(spans) > 0 {
		t.Errorf("%d spans of a large key are prefetched", len(spans))
	}
	wantCovered(t, reads(), indexes)

	keys := []string{"absent"}
	for i := range 50 {
		keys = append(keys, fmt.Sprint(7*i), fmt.Sprint(7*i))
	}
	rounds := 0
	for rows := waitingRowsOf(keys...); len(rows.Sel) > 0; rounds++ {
		spans, n := p.Blocks(rows, 20<<10, 0)
		if n < len(rows.Sel) && keys[rows.Sel[n]] == keys[rows.Sel[n-1]] {
			t.Errorf("a round ends within key %s", keys[rows.Sel[n]])
		}
		w.table.Prefetch(w.keys.Slots(rows.Hashes, rows.Keys, rows.Sel[:n], nil), nil)
		wantCovered(t, reads(), spans)
		rows.Sel = rows.Sel[n:]
	}
	if spans, _ := p.Blocks(waitingRowsOf(keys...), math.MaxInt64, 0); len(spans) > 0 || rounds < 2 {
		t.Errorf("after %d rounds, %d spans are prefetched again", rounds, len(spans))
	}
}

func TestCommitKeepsFetchedRowsOfOtherKeys(t *testing.T) {
	w, reads := newPagedWorld(t)
	rowsOf := func(key string) (n int) {
		for c := w.table.First(w.slot(key)); c.Valid(); c.Next() {
			n++
		}
		return n
	}
	for i := range 5 {
		rowsOf(fmt.Sprint(i))
	}
	w.add("0", "c", 1)
	w.barrier()
	w.land()
	w.keys.s.Trim()
	reads()
	if n, spans := rowsOf("1"), reads(); n != 2 || len(spans) > 0 {
		t.Errorf("a key that has not changed has %d rows, and takes %d reads", n, len(spans))
	}
	if n := rowsOf("0"); n != 3 {
		t.Errorf("the changed key has %d rows, want 3", n)
	}
}
