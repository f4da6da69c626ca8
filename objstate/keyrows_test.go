package objstate

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// rowsWorld runs a KeyRows. The model has one row per key, as in bufferWorld.
type rowsWorld struct {
	*orderedWorld
	rows *KeyRows
	pool []string // the keys in use
}

func newRowsWorld(t *testing.T, seed uint64) *rowsWorld {
	w := &rowsWorld{orderedWorld: newOrderedWorld(t, seed), pool: slices.Clone(collidingKeys())}
	for i := range 500 {
		w.pool = append(w.pool, strconv.Itoa(i))
	}
	return w
}

// collidingKeys returns pairs of keys that have the same hash32.
var collidingKeys = sync.OnceValue(func() (keys []string) {
	seen := map[uint32]string{}
	for i := 0; len(keys) < 6; i++ {
		key := "k" + strconv.Itoa(i)
		hash := rowkey.Hash32(rowkey.HashOf(rowkey.AppendString(nil, key)))
		if other, ok := seen[hash]; ok {
			keys = append(keys, other, key)
		}
		seen[hash] = key
	}
	return keys
})

func (w *rowsWorld) restart() {
	w.reopen([]int64{0, 1 << 10, 200 << 10}[w.r.IntN(3)], w.r.IntN(2) == 0)
}

func (w *rowsWorld) reopen(limit int64, spills bool) {
	w.orderedWorld.restart(limit, spills)
	store := w.keys.s
	store.parts, store.keys = nil, nil // drops the Ordered table, but keeps the spill function
	w.rows = store.KeyRows(orderedSpec)
}

// change reads some keys, and overwrites or deletes most of them.
func (w *rowsWorld) change() {
	keys := rowkey.Column{Offsets: []int32{0}}
	var sel []int32
	pool := w.pool[:min(len(w.pool), 8<<w.r.IntN(10))]
	for row := range int32(1 + w.r.IntN(1<<w.r.IntN(10))) {
		if row == 0 || w.r.IntN(8) > 0 {
			sel = append(sel, row)
		}
		keys.Bytes = rowkey.AppendString(keys.Bytes, pool[w.r.IntN(len(pool))])
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
	}
	for i, slot := range w.rows.Read(rowkey.Hash(keys, nil), keys, sel, nil) {
		key, cols := string(keys.At(int(sel[i]))), w.rows.Cols
		want, exists := w.now[key][""]
		if w.rows.Has(slot) != exists || cols[0].Ints[slot] != want {
			w.t.Fatalf("key %q has the value %d, want %d", key, cols[0].Ints[slot], want)
		}
		text := cols[1].Strings[slot]
		if string(w.rows.Key(slot)) != key || (text == strconv.FormatInt(want, 10)) != exists {
			w.t.Fatalf("the slot of key %q has the key %q and the text %q", key, w.rows.Key(slot), text)
		}
		switch action := w.r.IntN(4); {
		case action == 0:
			w.rows.Delete(slot)
			delete(w.now, key)
		case action > 1:
			value := w.r.Int64()
			w.rows.Touch(slot)
			cols[0].Ints[slot], cols[1].Strings[slot] = value, strconv.FormatInt(value, 10)
			w.now[key] = map[string]int64{"": value}
		}
	}
	w.rows.Write()
}

// check compares all rows with the model, by slices and by a scan of the keys.
func (w *rowsWorld) check() {
	sliced, scanned := zsets{}, zsets{}
	for _, r := range w.parts {
		for !r.Empty() {
			var err error
			r.Lo, err = w.rows.Slice(r.Lo, r.Hi, func(row Row) error {
				sliced[string(row.Key)] = map[string]int64{"": row.Cols[0].Ints[row.Index]}
				return nil
			})
			if err != nil {
				w.t.Fatal(err)
			}
		}
	}
	scan := w.rows.Scan()
	for slots := scan.Next(50); len(slots) > 0; slots = scan.Next(50) {
		for _, slot := range slots {
			if w.rows.Has(slot) {
				scanned[string(w.rows.Key(slot))] = map[string]int64{"": w.rows.Cols[0].Ints[slot]}
			}
		}
		w.rows.Write()
	}
	if !maps.EqualFunc(sliced, w.now, maps.Equal) || !maps.EqualFunc(scanned, w.now, maps.Equal) {
		w.t.Fatalf("slices have %d rows and a scan %d, want %d other ones", len(sliced), len(scanned), len(w.now))
	}
}

func TestKeyRowsAgainstModel(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newRowsWorld(t, seed)
			w.restart()
			for step := range 400 {
				switch n := w.r.IntN(100); {
				case n < 50:
					w.change()
				case n < 65 && len(w.flying) < 3:
					w.barrier()
				case n < 80:
					w.land()
				case n < 90:
					w.compact(step)
				case n < 96:
					w.check()
				default:
					w.repartition(rowkey.Even(1 + w.r.IntN(3)))
					w.restart()
				}
				if err := w.keys.s.Reclaim(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// put runs a step that overwrites some keys.
func (w *rowsWorld) put(keys ...string) {
	in := waitingRowsOf(keys...)
	for _, slot := range w.rows.Read(in.Hashes, in.Keys, nil, nil) {
		w.rows.Touch(slot)
		w.rows.Cols[1].Strings[slot] = string(w.rows.Key(slot))
	}
	w.rows.Write()
}

func TestSmallStepsShareRuns(t *testing.T) {
	w := newRowsWorld(t, 1)
	w.reopen(0, false)
	const steps = 20 * maxLogged
	for i := range steps {
		w.put(strconv.Itoa(i))
	}
	r := w.rows.runs
	if pushed, left := r.version, len(r.open.runs()); pushed != steps/maxLogged || left > 5 {
		t.Errorf("%d steps of one row have made %d runs, of which %d remain", steps, pushed, left)
	}
}

func TestPagedKeyRowsFetchOnlyCommittedKeys(t *testing.T) {
	w := newRowsWorld(t, 1)
	w.reopen(0, false)
	w.put(w.pool...)
	w.barrier()
	w.land()
	w.reopen(1<<10, false)
	var p Prefetch
	p.AddStore(w.keys.s)
	if !p.Begin() || !p.LoadsOnlyKeys() {
		t.Fatal("the table is not paged")
	}
	keys := w.pool[:2*minRunKeys]
	for _, isCommitted := range []bool{true, false} {
		spans, _ := p.Blocks(waitingRowsOf(keys...), math.MaxInt64, 0)
		before := w.keys.s.stats.Lookups
		w.put(keys...)
		if lookups := w.keys.s.stats.Lookups - before; (len(spans) > 0) != isCommitted || (lookups > 0) != isCommitted {
			t.Errorf("committed: %t; the keys take %d predicted spans and %d lookups", isCommitted, len(spans), lookups)
		}
	}
}
