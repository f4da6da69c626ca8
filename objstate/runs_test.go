package objstate

import (
	"maps"
	"strconv"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// bufferWorld runs a table of Runs on a world, with any number of snapshots in flight.
type bufferWorld struct {
	*orderedWorld
	buffer *Runs
}

// The model has one row per key, with the empty suffix. Its count is the row's value.
func (w *bufferWorld) restart() {
	w.orderedWorld.restart(1<<30, false)
	store, err := NewStore(w.options())
	if err != nil {
		w.t.Fatal(err)
	}
	w.keys, w.buffer = store.Keys(), store.Runs(orderedSpec)
}

// write applies a batch in which keys repeat.
func (w *bufferWorld) write() {
	for range w.r.IntN(60) {
		key := rowkey.AppendString(nil, strconv.Itoa(w.r.IntN(80)))
		if w.r.IntN(3) == 0 {
			w.buffer.Delete(rowkey.HashOf(key), key)
			delete(w.now, string(key))
			continue
		}
		row, value := w.buffer.Put(rowkey.HashOf(key), key), w.r.Int64()
		w.buffer.Cols[0].Ints[row], w.buffer.Cols[1].Strings[row] = value, strconv.FormatInt(value, 10)
		w.now[string(key)] = map[string]int64{"": value}
	}
}

func (w *bufferWorld) check() {
	got := zsets{}
	for lo := uint64(0); lo < 1<<32; {
		var err error
		lo, err = w.buffer.Slice(lo, min(1<<32, lo+1+w.r.Uint64N(1<<32)), func(row Row) error {
			value, text := row.Cols[0].Ints[row.Index], row.Cols[1].String(int(row.Index))
			if got[string(row.Key)] != nil || text != strconv.FormatInt(value, 10) {
				w.t.Fatalf("the row (%d, %q) of key %x is visited twice, or is torn", value, text, row.Key)
			}
			got[string(row.Key)] = map[string]int64{"": value}
			return nil
		})
		if err != nil {
			w.t.Fatal(err)
		}
	}
	if !maps.EqualFunc(got, w.now, maps.Equal) {
		w.t.Fatalf("the rows are %v, want %v", got, w.now)
	}
}

func TestRunsAgainstModel(t *testing.T) {
	for seed := range uint64(6) {
		w := &bufferWorld{orderedWorld: newOrderedWorld(t, seed)}
		w.restart()
		steps := []func(){w.write, w.write, w.write, w.barrier, w.land, w.land, func() { w.keys.s.Trim() }}
		for range 200 {
			if w.r.IntN(30) == 0 {
				w.restart()
			}
			steps[w.r.IntN(len(steps))]()
			if w.r.IntN(3) == 0 { // a check seals the log
				w.check()
			}
		}
	}
}

func TestRunsKeepOnlyUncommittedRows(t *testing.T) {
	w := &bufferWorld{orderedWorld: newOrderedWorld(t, 1)}
	w.restart()
	for range 10 {
		w.write()
	}
	uncommitted := func() int64 {
		w.keys.s.Trim()
		return w.keys.s.usage().uncommitted
	}
	w.barrier()
	if uncommitted() == 0 {
		t.Error("the rows of a snapshot in flight do not count against the memory limit")
	}
	w.land()
	if n := uncommitted(); n != 0 || w.keys.s.usage().live != 0 {
		t.Errorf("after the commit, rows take %d bytes, of which %d are uncommitted", w.keys.s.usage().live, n)
	}
}
