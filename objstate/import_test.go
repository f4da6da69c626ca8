package objstate

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

var importedSpec = Spec{Name: "values", Schema: segment.Schema{orderedSpec.Schema[0]}}

// importWorld has lanes that own a table, a lane that imports all of it, and a model of both versions.
type importWorld struct {
	*world
	memory   *Memory
	owners   []*Runs // by partition
	imported *Import
	passed   uint64 // the reader's last barrier

	// These have the segments of the snapshots that are not committed.
	spills, flying map[uint64][]Ref
	old, now       zsets
}

// restart drops all uncommitted changes. Without local owners, the reader is a task of a later wave.
func (w *importWorld) restart(limit int64, isLocal bool) {
	w.land()
	w.memory, w.owners, w.now = nil, nil, w.old.clone()
	w.spills, w.flying = map[uint64][]Ref{}, map[uint64][]Ref{}
	if limit > 0 {
		w.memory = NewMemory(limit)
	}
	var exports []*Export
	for _, part := range w.parts {
		store := w.newStore([]rowkey.Range{part}, func() Version {
			v, spills := w.committedVersion(part), slices.Concat(w.spills[w.passed], w.spills[w.passed+1])
			return Version{ID: [2]any{v.ID, len(spills)}, Of: func(string) []Ref { return append(v.Of(""), spills...) }}
		})
		store.SpillWith(func() error {
			w.land()
			w.spills[w.passed+1] = append(w.spills[w.passed+1], w.encode(store.FreezeEarly(0, w.passed+1))...)
			return nil
		})
		w.owners = append(w.owners, store.Runs(importedSpec))
		if isLocal {
			exports = append(exports, w.owners[len(w.owners)-1].Export())
		}
	}
	w.imported = w.newStore(w.parts, nil).Import(importedSpec, exports, func() Version {
		v := w.committedVersion(w.parts...)
		earlier := w.spills[w.passed]
		return Version{ID: v.ID, Of: func(string) []Ref { return append(v.Of(""), earlier...) }}
	})
}

func (w *importWorld) newStore(ranges []rowkey.Range, refs func() Version) *Store {
	store, err := NewStore(Options{Ranges: ranges, KeyFields: keyFields, Fetch: w.fetch, Memory: w.memory, Refs: refs,
		Committed: func() uint64 { return w.committed }})
	if err != nil {
		w.t.Fatal(err)
	}
	return store
}

func (w *importWorld) committedVersion(parts ...rowkey.Range) Version {
	var refs []Ref
	for _, part := range parts {
		refs = append(refs, w.refs[part]["values"]...)
	}
	return Version{ID: w.version, Of: func(string) []Ref { return slices.Clip(refs) }}
}

func (w *importWorld) encode(f *Frozen) (refs []Ref) {
	err := f.Encode(func(seg []byte, m Meta) error {
		name := fmt.Sprint("pack", w.snapshots)
		w.snapshots++ // it only numbers the objects
		w.objects[name] = bytes.Clone(seg)
		refs = append(refs, Ref{Object: name, Length: int64(len(seg)), CRC: m.Info.CRC, Bounds: m.Ranges[0],
			Rows: int64(m.Info.Rows)})
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return refs
}

// land commits the reader's last barrier.
func (w *importWorld) land() {
	for _, r := range slices.Concat(w.spills[w.passed], w.flying[w.passed]) {
		w.refs[r.Bounds]["values"] = append(w.refs[r.Bounds]["values"], r)
	}
	delete(w.spills, w.passed)
	delete(w.flying, w.passed)
	w.committed = w.passed
	w.version++
}

// write changes some rows. The first two keys are large.
func (w *importWorld) write(rows int) {
	for range rows {
		k, suffixes := w.r.IntN(2), 900
		if w.r.IntN(3) == 0 {
			k, suffixes = 2+w.r.IntN(40), 3
		}
		key, suffix, n := fmt.Sprint("key", k), fmt.Sprint(w.r.IntN(suffixes), strings.Repeat(".", 60)), int64(1)
		if w.now[key][suffix] > 0 && w.r.IntN(3) > 0 {
			n = -1
		}
		encoded := rowkey.AppendString(nil, key)
		hash := rowkey.HashOf(encoded)
		owner := w.owners[slices.IndexFunc(w.parts, func(r rowkey.Range) bool { return r.Contains(rowkey.Hash32(hash)) })]
		owner.Add(hash, encoded, []byte(suffix), n)
		w.now.add(key, suffix, n)
	}
}

// work lets the owners merge, evict, load and spill, while the reader may have their runs.
func (w *importWorld) work(maySpill bool) {
	for _, owner := range w.owners {
		s := owner.h.s
		s.Trim()
		if maySpill && s.spill != nil && w.r.IntN(6) == 0 {
			if err := s.spillNow(); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	w.imported.s.Trim()
}

// check compares all keys of a view with the model.
func (w *importWorld) check(name string, v *View, want zsets) {
	got, seen := zsets{}, map[string]bool{}
	for _, part := range w.parts {
		for lo := part.Lo; lo < part.Hi; {
			end, hashes, keys := v.Keys(lo, part.Hi)
			for rows := range w.imported.Steps(w.imported.s.identity(len(hashes))) {
				v.Prefetch(hashes, keys, rows, w.r.IntN(2) == 0)
				for _, row := range rows {
					key := keys.At(int(row))
					if seen[string(key)] {
						w.t.Fatalf("%s has the key %q twice", name, key)
					}
					seen[string(key)] = true
					for c := v.Rows(row); c.Valid(); c.Next() {
						got.add(rowkey.String(string(key)), string(c.Row().Suffix(len(key))), c.Row().Count())
					}
				}
			}
			lo = end
		}
	}
	if !maps.EqualFunc(got, want, maps.Equal) {
		w.t.Fatalf("after barrier %d, %s differs from the model: it has %d keys, want %d", w.passed, name, len(got), len(want))
	}
}

// step takes all lanes through a barrier.
func (w *importWorld) step(isLocal bool) {
	w.land()
	next := w.passed + 1
	for _, owner := range w.owners {
		w.flying[next] = append(w.flying[next], w.encode(owner.h.s.Freeze(0, next))...)
	}
	step := w.spills[next]
	if !isLocal {
		step = slices.Concat(step, w.flying[next])
	}
	w.imported.Open(w.passed, step)
	changes := w.now.clone()
	for key, rows := range w.old {
		for suffix, n := range rows {
			changes.add(key, suffix, -n)
		}
	}
	frozen := w.now.clone()
	w.write(w.r.IntN(20)) // the owners are ahead of the reader
	w.work(false)
	w.check("Old", w.imported.Old, w.old)
	w.check("Changes", w.imported.Changes, changes)
	w.check("New", w.imported.New, frozen)
	w.imported.Close()
	w.passed, w.old = next, frozen
}

func TestAnImportHasTheVersionsOfItsBarriers(t *testing.T) {
	for seed := range uint64(6) {
		base := &world{t: t, r: rand.New(rand.NewPCG(seed, 2)), objects: map[string][]byte{}}
		base.repartition(rowkey.Even(1 + int(seed%2)))
		w := &importWorld{world: base, old: zsets{}}
		for range 4 {
			isLocal := w.r.IntN(4) > 0
			w.restart([]int64{0, 1 << 30, 300 << 10, 1}[w.r.IntN(4)], isLocal)
			for range 5 {
				if isLocal { // as for a backfill, which may precede the commit of the last barrier
					w.imported.Open(w.passed, nil)
					w.check("Old between barriers", w.imported.Old, w.old)
				}
				for range w.r.IntN(4) {
					w.write(w.r.IntN(1 << w.r.IntN(11)))
					w.work(true)
				}
				w.step(isLocal)
			}
		}
	}
}

// A table that is too large to preload would otherwise stay paged, because its owner never reads it.
func TestTheReadsOfAnImportMakeItsOwnerLoadTheTable(t *testing.T) {
	base := &world{t: t, r: rand.New(rand.NewPCG(1, 2)), objects: map[string][]byte{}}
	base.repartition(rowkey.Even(1))
	w := &importWorld{world: base, old: zsets{}}
	w.restart(0, true)
	w.write(2000)
	w.step(true)
	w.restart(0, true)
	w.step(true)
	for reads := 0; !w.owners[0].resident; reads++ {
		if reads > 4*loadCost {
			t.Fatalf("the table is still paged after %d scans", reads)
		}
		w.imported.Open(w.passed, nil)
		w.check("Old", w.imported.Old, w.old)
		w.imported.Old.r.forgetFetched()
		w.imported.Close()
		w.work(false)
	}
	w.step(true)
}
