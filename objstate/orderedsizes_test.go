package objstate

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

func suffixOf(n int) string { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) }

// largeKey commits a key with the given number of rows, and restarts under a memory limit.
func largeKey(t *testing.T, rows int) *orderedWorld {
	w := newOrderedWorld(t, 0)
	w.restart(0, false)
	for _, n := range w.r.Perm(rows) {
		w.add("key", suffixOf(n), 1)
	}
	if err := w.keys.Check(); err != nil {
		t.Fatal(err)
	}
	w.barrier()
	w.land()
	w.restart(1<<20, false)
	return w
}

func TestOrderedWritesAreBlind(t *testing.T) {
	w := largeKey(t, 50_000)
	for n := range 100 {
		w.add("key", suffixOf(500*n), -1)
		w.add("key", suffixOf(50_000+n), 1)
	}
	w.barrier()
	w.land()
	w.keys.s.Trim()
	w.keys.s.Trim()
	if stats := w.keys.s.Stats(); stats.Lookups != 0 || w.keys.Len() != 0 {
		t.Errorf("the writes made %d lookups and left %d keys in memory, want none", stats.Lookups, w.keys.Len())
	}
	c := w.table.Seek(w.slot("key"), []byte(suffixOf(25_000)))
	if got := string(w.table.Suffix(c.Row())); got != suffixOf(25_001) {
		t.Errorf("the row after the deleted one is %x", got)
	}
	if blocks := w.keys.s.Stats().Blocks; blocks > 3 {
		t.Errorf("a seek read %d blocks, want at most 3", blocks)
	}
}

func TestOrderedScanOfKeyLargerThanMemory(t *testing.T) {
	const rows = 50_000
	w := largeKey(t, rows)
	n, most := 0, 0
	for c := w.table.First(w.slot("key")); c.Valid(); c.Next() {
		if got := string(w.table.Suffix(c.Row())); got != suffixOf(n) {
			t.Fatalf("row %d is %x", n, got)
		}
		c.Shed()
		n, most = n+1, max(most, w.table.rows.live)
	}
	if blocks := w.keys.s.Stats().Blocks; blocks > 100 {
		t.Errorf("the scan read %d blocks, want at most 100", blocks)
	}
	if n != rows || most > rows/8 {
		t.Errorf("the scan saw %d rows and kept up to %d in memory, want %d and at most %d", n, most, rows, rows/8)
	}
}

// A row that comes and goes within a step needs no tombstone, unless it may have replaced a stored
// row.
func TestTombstonesOfShortLivedRows(t *testing.T) {
	w := largeKey(t, 10)
	slot := w.slot("key")
	row := w.table.Get(slot, []byte("absent"))
	w.table.Touch(row)
	w.table.Cols[0].Ints[row] = 1
	w.table.Delete(row)
	w.table.Delete(w.table.Put(slot, []byte(suffixOf(3))))
	delete(w.now["key"], suffixOf(3))
	w.table.EndStep()
	if w.table.runs.log.Len() != 1 {
		t.Errorf("the step has written %d rows, want 1", w.table.runs.log.Len())
	}
	w.slice()
}

func TestSliceOfKeyLargerThanMemory(t *testing.T) {
	w := largeKey(t, 50_000)
	for n := range 100 {
		w.add("key", suffixOf(500*n), int64(n%4-2))
	}
	w.slice()
	if allocated := w.table.runs.log.usage().allocated; allocated > 1<<20 {
		t.Errorf("the stored rows passed through a buffer of %d bytes", allocated)
	}
}

func TestSerialNumbersSurviveRestarts(t *testing.T) {
	w := newOrderedWorld(t, 0)
	for range 3 {
		w.restart(1<<20, false)
		for range 10 {
			w.table.Add(w.slot("key"), binary.BigEndian.AppendUint64(nil, w.table.NextSerial()), 1)
		}
		w.barrier()
		w.land()
	}
	rows := 0
	for c := w.table.First(w.slot("key")); c.Valid() && w.table.Count(c.Row()) == 1; c.Next() {
		rows++
	}
	if rows != 30 {
		t.Errorf("the key has %d distinct rows, want 30", rows)
	}
}

func TestFindYieldsEachVersionOnce(t *testing.T) {
	w := largeKey(t, 10_000)
	store, err := NewStore(w.options())
	if err != nil {
		t.Fatal(err)
	}
	key := rowkey.AppendString(nil, "key")
	whole := LookupKey{Hash: rowkey.HashOf(key), Key: key}
	one := whole
	one.Suffix = []byte(suffixOf(7))
	versions := 0
	err = store.Reader(orderedSpec).Find([]LookupKey{one, whole, whole}, func(_, _ []byte, _ *segment.Rows, _ int) {
		versions++
	})
	if err != nil || versions != 10_000 {
		t.Errorf("Find yields %d versions, want 10000: %v", versions, err)
	}
}

func TestCompactionSplitsLargeKey(t *testing.T) {
	const rows, target = 50_000, 16 << 10
	w := largeKey(t, rows)
	for n := 0; n < rows; n += 2 {
		w.add("key", suffixOf(n), -1)
	}
	w.barrier()
	w.land()
	refs := w.refs[w.parts[0]]
	var outputs []Ref
	m := Compaction{Inputs: refs["values"], Bottom: true, Target: target}
	err := CompactTo(w.fetch, m, func(seg []byte, o Output) error {
		if len(seg) > 3*target || o.Continues != (len(outputs) > 0) {
			t.Errorf("output %d has %d bytes, and Continues is %v", len(outputs), len(seg), o.Continues)
		}
		name := fmt.Sprint("output", len(outputs))
		w.objects[name] = seg
		outputs = append(outputs, Ref{Object: name, Length: int64(len(seg)), Bounds: o.Bounds, Rows: int64(o.Info.Rows)})
		return nil
	})
	if err != nil || len(outputs) < 3 {
		t.Fatalf("the compaction has %d outputs, want at least 3: %v", len(outputs), err)
	}
	refs["values"] = outputs
	w.version++
	for range 20 {
		w.restart(1<<20, false)
		n := w.r.IntN(rows-4000) | 1
		c := w.table.Seek(w.slot("key"), []byte(suffixOf(n-1)))
		for end := n + 4000; n < end; n += 2 {
			if !c.Valid() || string(w.table.Suffix(c.Row())) != suffixOf(n) {
				t.Fatalf("the cursor misses row %d", n)
			}
			c.Next()
		}
	}
}
