package objstate

import (
	"fmt"
	"maps"
	"strconv"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// rowsWorld runs a table from Keys.Rows. The model has one row per key, as in bufferWorld.
type rowsWorld struct{ *orderedWorld }

func (w rowsWorld) restart() {
	w.orderedWorld.restart([]int64{0, 1 << 10, 200 << 10}[w.r.IntN(3)], w.r.IntN(2) == 0)
	store := w.keys.s
	store.parts, store.keys = nil, nil // drops the Ordered table, but keeps the spill function
	w.keys = store.Keys()
	w.keys.Rows(orderedSpec, 1<<w.r.IntN(8))
}

// change reads some keys, and overwrites or deletes most of them.
func (w rowsWorld) change() {
	w.keys.Recycle()
	keys := rowkey.Column{Offsets: []int32{0}}
	for range 1 + w.r.IntN(1<<w.r.IntN(9)) {
		keys.Bytes = rowkey.AppendString(keys.Bytes, strconv.Itoa(w.r.IntN(500)))
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
	}
	for i, slot := range w.keys.Slots(rowkey.Hash(keys, nil), keys, nil, nil) {
		key, cols := string(keys.At(i)), w.keys.Cols
		want, exists := w.now[key][""]
		if w.keys.Has(slot) != exists || cols[0].Ints[slot] != want {
			w.t.Fatalf("key %q has the value %d, want %d", key, cols[0].Ints[slot], want)
		}
		switch action := w.r.IntN(4); {
		case action == 0 && exists:
			w.keys.Delete(slot)
			delete(w.now, key)
		case action > 1:
			value := w.r.Int64()
			w.keys.TouchOne(slot)
			cols[0].Ints[slot], cols[1].Strings[slot] = value, strconv.FormatInt(value, 10)
			w.now[key] = map[string]int64{"": value}
		}
	}
}

// check compares all rows with the model, by slices and by a scan of the keys.
func (w rowsWorld) check() {
	sliced, scanned := zsets{}, zsets{}
	for _, r := range w.parts {
		for !r.Empty() {
			var err error
			r.Lo, err = w.keys.Slice(r.Lo, r.Hi, func(row Row) error {
				sliced[string(row.Key)] = map[string]int64{"": row.Cols[0].Ints[row.Index]}
				return nil
			})
			if err != nil {
				w.t.Fatal(err)
			}
		}
	}
	scan := w.keys.Scan()
	for slots := scan.Next(50); len(slots) > 0; slots = scan.Next(50) {
		for _, slot := range slots {
			if w.keys.Has(slot) {
				scanned[string(w.keys.Key(slot))] = map[string]int64{"": w.keys.Cols[0].Ints[slot]}
			}
		}
		w.keys.Recycle()
	}
	if !maps.EqualFunc(sliced, w.now, maps.Equal) || !maps.EqualFunc(scanned, w.now, maps.Equal) {
		w.t.Fatalf("slices have %d rows and a scan %d, want %d other ones", len(sliced), len(scanned), len(w.now))
	}
}

func TestKeyRowsAgainstModel(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := rowsWorld{newOrderedWorld(t, seed)}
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
