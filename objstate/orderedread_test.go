package objstate

import (
	"fmt"
	"maps"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// One event reads more keys than fit into memory together, in few rounds of requests.
func TestOrderedStepsBoundMemory(t *testing.T) {
	const keys, rows = 200, 100
	w := newOrderedWorld(t, 0)
	w.restart(0, false)
	for n := range keys * rows {
		w.add(fmt.Sprint(n%keys), suffixOf(n), 1)
	}
	w.barrier()
	w.land()
	w.restart(1<<20, false)
	var slots []uint32
	for key := range keys {
		slots = append(slots, w.slot(fmt.Sprint(key)))
	}
	next, steps, most := 0, 0, 0
	for from, to := range w.table.Steps(slots, nil) {
		prefetched := w.keys.s.Stats().Lookups
		for key := from; key < to; key++ {
			if c := w.table.First(slots[key]); key != next || string(w.table.Suffix(c.Row())) != suffixOf(key) {
				t.Fatalf("key %d starts with %x, want key %d", key, w.table.Suffix(c.Row()), next)
			}
			next++
		}
		if w.keys.s.Stats().Lookups != prefetched {
			t.Fatalf("the keys from %d to %d were not prefetched", from, to)
		}
		steps, most = steps+1, max(most, w.table.rows.live)
		w.table.Shed()
	}
	if next != keys || steps > keys/4 || most > keys*rows/4 {
		t.Errorf("%d keys took %d steps, with up to %d rows in memory", next, steps, most)
	}
}

// The row budget shrinks when other lanes open their stores. A step that is under way keeps its
// fetched rows, or each of its remaining keys would take a request.
func TestOrderedStepOutlastsItsBudget(t *testing.T) {
	const keys, rows = 400, 100
	w := newOrderedWorld(t, 0)
	w.restart(0, false)
	for n := range keys * rows {
		w.add(fmt.Sprint(n%keys), suffixOf(n), 1)
	}
	w.barrier()
	w.land()
	w.restart(2<<20, false)
	var slots []uint32
	for key := range keys {
		slots = append(slots, w.slot(fmt.Sprint(key)))
	}
	for from, to := range w.table.Steps(slots, nil) {
		w.memory.stores.Store(64)
		prefetched := w.keys.s.Stats().Lookups
		for key := from; key < to; key++ {
			w.table.First(slots[key])
			w.table.Shed()
		}
		if n := w.keys.s.Stats().Lookups - prefetched; n > 0 {
			t.Fatalf("the keys from %d to %d took %d further lookups", from, to, n)
		}
	}
}

// A table that is too large to preload is loaded once its reads have cost as much. The runs of snapshots in
// flight must then count exactly once, whether the segments have them already or not.
func TestPagedTableBecomesResident(t *testing.T) {
	const rows = maxPreloadRows + 1
	w := newOrderedWorld(t, 0)
	w.restart(0, false)
	for n := range rows {
		w.add("key", suffixOf(n), 1)
	}
	w.barrier()
	w.land()
	w.restart(0, false)
	if w.table.IsResident() {
		t.Fatal("the table has been preloaded")
	}
	added := int64(0)
	for ; !w.table.IsResident(); added++ {
		if added == 50 {
			t.Fatal("the table is still paged after 50 scans")
		}
		w.add("key", suffixOf(0), 1)
		w.barrier()
		for c := w.table.First(w.slot("key")); c.Valid(); c.Next() {
		}
		if len(w.flying) > 1 {
			w.land()
		}
		w.keys.s.Trim()
	}
	blocks := w.keys.s.Stats().Blocks
	if c := w.table.First(w.slot("key")); c.Count() != 1+added || w.keys.s.Stats().Blocks != blocks {
		t.Errorf("the first row has %d copies, want %d without a read", c.Count(), 1+added)
	}
}

// A queue deletes its first row again and again. Reads must not step over all deleted rows for ever.
func TestDeletedRowsAreMergedAway(t *testing.T) {
	const rows, deleted = 20_000, 2000
	w := newOrderedWorld(t, 0)
	w.restart(0, false)
	for n := range rows {
		w.add("key", suffixOf(n), 1)
	}
	w.barrier()
	w.land()
	w.now = zsets{} // barriers would copy it
	for n := range deleted {
		c := w.table.First(w.slot("key"))
		if string(c.Suffix()) != suffixOf(n) {
			t.Fatalf("the first row is %x, want row %d", c.Suffix(), n)
		}
		w.table.Delete(c.Row())
		if n%50 == 0 {
			w.barrier()
			w.land()
		}
		w.keys.s.Trim()
	}
	if versions, _ := w.table.runs.size(); versions > rows {
		t.Errorf("the runs have %d versions of %d rows", versions, rows-deleted)
	}
}

// Changes are invisible until they have been applied, and arrive consolidated and in order.
func TestChangesAgainstModel(t *testing.T) {
	w := newOrderedWorld(t, 0)
	w.padding = 2000
	w.restart(0, false)
	changes := w.table.Changes()
	for range 10 {
		want := zsets{}
		for range w.r.IntN(3000) {
			key, suffix := w.randomRow()
			encoded, n := rowkey.AppendString(nil, key), int64(2*w.r.IntN(2)-1)
			row := changes.Add(rowkey.HashOf(encoded), encoded, []byte(suffix), n)
			changes.Cols[1].Strings[row] = w.textOf(suffix)
			want.add(key, suffix, n)
		}
		w.walk()
		w.release()
		got := zsets{}
		err := changes.Apply(func(keys []KeyChanges) error {
			for _, k := range keys {
				key, last := rowkey.String(string(w.keys.Key(k.Slot))), ""
				for i := range k.Len() {
					suffix, n := k.At(i)
					row := k.Row(i)
					if (i > 0 && string(suffix) <= last) || w.table.Cols[1].Strings[row] != w.textOf(string(suffix)) {
						return fmt.Errorf("change %d of %s is out of order, or has the wrong text", i, key)
					}
					last = string(suffix)
					got.add(key, last, n)
					w.now.add(key, last, n)
				}
			}
			return nil
		})
		if err != nil || !maps.EqualFunc(got, want, maps.Equal) {
			t.Fatalf("%d keys have changes, want %d other ones: %v", len(got), len(want), err)
		}
		w.walk()
		w.release()
		if err := w.keys.Check(); err != nil {
			t.Fatal(err)
		}
	}
}

// Until their deletion is committed, rows cannot be merged away. A step must pass them only once.
func TestDeletedRowsArePassedOnce(t *testing.T) {
	const rows = 5000
	w := newOrderedWorld(t, 0)
	w.restart(0, false)
	for n := range rows {
		w.add("key", suffixOf(n), 1)
	}
	w.barrier()
	w.land()
	for n := range rows {
		if n != rows/2 {
			w.add("key", suffixOf(n), -1)
		}
	}
	for _, end := range []func(slot uint32) Cursor{w.table.First, w.table.Last} {
		w.table.runs.skipped = 0
		for range 10 {
			if c := end(w.slot("key")); string(c.Suffix()) != suffixOf(rows/2) {
				t.Fatalf("the only row is %x", c.Suffix())
			}
		}
		if n := w.table.runs.skipped; n > 2*rows {
			t.Errorf("ten reads have passed %d versions of %d rows", n, rows)
		}
	}
}

// Ordered.Find gives a key without rows no slot, and a join passes all its slots to a spill.
func TestSpillWithinAcceptsMissingSlots(t *testing.T) {
	w := newOrderedWorld(t, 0)
	w.padding = 2000
	w.restart(1<<20, true)
	for n := range 300 {
		w.add("key", suffixOf(n), 1)
	}
	slot := w.slot("key")
	c := w.table.First(slot)
	if err := c.SpillWithin([]uint32{slot, NoSlot}); err != nil || w.keys.s.Stats().Spills != 1 {
		t.Fatalf("there were %d spills, want 1: %v", w.keys.s.Stats().Spills, err)
	}
	c.Next()
	if string(c.Suffix()) != suffixOf(1) {
		t.Errorf("the second row is %x", c.Suffix())
	}
}

func TestMatchesNeedCurrentWindows(t *testing.T) {
	w := newOrderedWorld(t, 0)
	w.restart(0, false)
	for n := range 100 {
		w.add(fmt.Sprint(n%2), suffixOf(n), int64(1+n%3))
	}
	keys := []string{"0", "1", "absent", "0"}
	var slots []uint32
	for _, key := range keys {
		slots = append(slots, w.slot(key))
	}
	if w.checkMatches(slots, keys) {
		t.Error("there are matches before a prefetch")
	}
	w.table.PrefetchAll(slots)
	if !w.checkMatches(slots, keys) {
		t.Error("there are no matches after a prefetch")
	}
	if rows := len(w.table.matches.rows); rows != 100 {
		t.Errorf("%d rows were copied, want each of the 100 once", rows)
	}
	w.add("1", suffixOf(1), -1)
	if w.checkMatches(slots, keys) {
		t.Error("there are matches after a write")
	}
}
