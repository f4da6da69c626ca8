package objstate

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// memoryRun is a store with little memory, whose snapshots are committed at once.
type memoryRun struct {
	t        *testing.T
	store    *Store
	keys     *Keys
	entries  *Entries
	snapshot uint64
}

func newMemoryRun(t *testing.T, limit int64) *memoryRun {
	r := &memoryRun{t: t}
	s, err := NewStore(Options{
		Ranges:    rowkey.Even(1),
		KeyFields: keyFields,
		Watermark: base.NoTime,
		Memory:    NewMemory(limit),
		Committed: func() uint64 { return r.snapshot },
		Refs:      func() Version { return Version{ID: 0, Of: func(string) []Ref { return nil }} },
	})
	if err != nil {
		t.Fatal(err)
	}
	r.store, r.keys = s, s.Keys()
	r.keys.Values(Spec{Name: "values", Schema: schema})
	r.entries = r.keys.Entries(Spec{Name: "entries", Schema: schema})
	return r
}

// change changes the values of some keys, and an entry of each.
func (r *memoryRun) change(from, to int) {
	keys := rowkey.Column{Offsets: []int32{0}}
	var hashes []uint64
	for k := from; k < to; k++ {
		keys.Bytes = rowkey.AppendString(keys.Bytes, fmt.Sprintf("key-%06d", k))
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
		hashes = append(hashes, rowkey.HashOf(keys.At(k-from)))
	}
	for _, slot := range r.keys.Slots(hashes, keys, nil, nil) {
		r.keys.Cols[0].Ints[slot]++
		r.keys.Touch(slot)
		r.entries.Cols[0].Ints[r.entries.Put(slot, []byte("entry"))]++
	}
}

// commit commits all changes, and evicts. It returns the number of evicted keys.
func (r *memoryRun) commit() int64 {
	f := r.store.Freeze(base.NoTime, r.snapshot+1)
	if err := f.Encode(func([]byte, Meta) error { return nil }); err != nil {
		r.t.Fatal(err)
	}
	r.snapshot++
	before := r.store.Stats().Evicted
	r.store.Trim()
	return r.store.Stats().Evicted - before
}

// The limit holds after each commit, even if every snapshot changes far more state than fits.
func TestCommittedStateIsEvicted(t *testing.T) {
	const keys = 10_000
	r := newMemoryRun(t, 100<<10)
	for range 3 {
		r.change(0, keys)
		if n := r.commit(); n < keys*9/10 {
			t.Errorf("only %d of %d keys are evicted", n, keys)
		}
	}
}

// Without any barrier, a store stays near its limit by spilling. Until then its tables are
// complete.
func TestSpillingBoundsChanges(t *testing.T) {
	const limit, step = 2 << 20, 500
	r := newMemoryRun(t, limit)
	written := 0
	spill := func() error {
		return r.store.FreezeEarly(base.NoTime, 1).Encode(func(_ []byte, m Meta) error {
			written += m.Info.Rows
			return nil
		})
	}
	r.store.SpillWith(spill)
	for i := range 200 {
		r.change(i*step, (i+1)*step)
		if err := r.store.Reclaim(); err != nil {
			t.Fatal(err)
		}
		if n := r.store.Bytes(); n > limit*3/2 || r.keys.Complete() != (written == 0) {
			t.Fatalf("step %d: %d bytes in memory, %d rows spilled, complete: %t", i, n, written, r.keys.Complete())
		}
	}
	if err := spill(); err != nil || written != 2*200*step {
		t.Errorf("%d rows were written, want %d: %v", written, 2*200*step, err)
	}
}

// Stores that are busy one after the other do not each keep the memory of their peak.
func TestIdleStoresReleaseMemory(t *testing.T) {
	const limit, keys = 1 << 20, 5000
	memory := NewMemory(limit)
	for i := range 20 {
		r := newMemoryRun(t, limit)
		r.store.o.Memory = memory
		ordered := r.keys.Ordered(orderedSpec)
		ordered.runs.h.p.Name = "ordered"
		for range 2 { // a released table must work again
			r.change(0, keys)
			for slot := range uint32(r.keys.Limit()) {
				ordered.Add(slot, nil, 1)
			}
			r.commit()
			if err := r.keys.Check(); err != nil {
				t.Fatal(err)
			}
		}
		if used := memory.Used(); used > limit*3/2 {
			t.Fatalf("%d stores hold %d bytes, with a limit of %d", i+1, used, limit)
		}
	}
}

// A key whose values and entries have changed takes its memory once, before and after the barrier.
func TestBusyKeysCountOnce(t *testing.T) {
	const keys = 1000
	r := newMemoryRun(t, 1<<30)
	r.change(0, keys)
	r.change(0, keys)
	if got := r.keys.uncommitted(); got != keys {
		t.Errorf("%d keys are busy before the barrier, want %d", got, keys)
	}
	r.store.Freeze(base.NoTime, 1)
	if got := r.keys.uncommitted(); got != keys {
		t.Errorf("%d keys are busy after the barrier, want %d", got, keys)
	}
	r.change(0, keys/2)
	if got := r.keys.changed(); got != keys/2 {
		t.Errorf("%d keys have changed since the barrier, want %d", got, keys/2)
	}
}
