package objstate

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstate/segment"
)

var importedSpec = Spec{Name: "values", Schema: segment.Schema{orderedSpec.Schema[0]}}

// importWorld has lanes that own a table, a lane that imports all of it, and a model of both versions.
type importWorld struct {
	*world
	spec     Spec
	memory   *Memory
	owners   []*Runs // by partition
	imported *Import
	passed   uint64 // the reader's last barrier

	// These have the segments of the snapshots that are not committed.
	spills, flying map[uint64][]Ref
	old, now       zsets
}

func newImportWorld(t *testing.T, seed uint64, spec Spec) *importWorld {
	w := &world{t: t, r: rand.New(rand.NewPCG(seed, 2)), objects: map[string][]byte{}}
	w.repartition(rowkey.Even(1 + int(seed%2)))
	return &importWorld{world: w, spec: spec, old: zsets{}}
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
		w.owners = append(w.owners, store.Runs(w.spec))
		if isLocal {
			exports = append(exports, w.owners[len(w.owners)-1].Export())
		}
	}
	w.imported = w.newStore(w.parts, nil).Import(w.spec, exports, func() Version {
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
			Period: m.Period, Rows: int64(m.Info.Rows)})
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

// importedKeys returns the keys that a world writes. The first two are large, and one of these has the same
// hash32 as a small key. Four more small keys collide in pairs.
var importedKeys = sync.OnceValue(func() []string {
	keys := append([]string{"large"}, collidingKeys()...)
	for i := range 40 {
		keys = append(keys, fmt.Sprint("key", i))
	}
	return keys
})

// write changes some rows.
func (w *importWorld) write(rows int) {
	keys := importedKeys()
	for range rows {
		key, suffixes := keys[w.r.IntN(2)], 900
		if w.r.IntN(3) == 0 || w.spec.SingleRow {
			key, suffixes = keys[2+w.r.IntN(len(keys)-2)], 3
		}
		w.change(key, w.r.IntN(suffixes))
	}
}

// change adds or retracts one of the rows of a key. In a table with single rows, it replaces or deletes the row.
func (w *importWorld) change(key string, row int) {
	encoded := rowkey.AppendString(nil, key)
	hash := rowkey.HashOf(encoded)
	owner := w.owners[slices.IndexFunc(w.parts, func(r rowkey.Range) bool { return r.Contains(rowkey.Hash32(hash)) })]
	if w.spec.SingleRow {
		delete(w.now, key)
		if row == 0 {
			owner.Delete(hash, encoded)
			return
		}
		at := owner.Put(hash, encoded)
		owner.Cols[0].Ints[at] = int64(row)
		w.now.add(key, "", int64(row))
		return
	}
	suffix, n := fmt.Sprint(row, strings.Repeat(".", 300)), int64(1)
	if w.spec.PeriodWidth > 0 {
		suffix = string(TimeSuffix(base.Time(1000+row))) + suffix
	}
	if w.now[key][suffix] > 0 && w.r.IntN(3) > 0 {
		n = -1
	}
	owner.Add(hash, encoded, []byte(suffix), n)
	w.now.add(key, suffix, n)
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

// check compares a view with the model, in a scan of all keys and in lookups of some.
func (w *importWorld) check(name string, v *View, want zsets) {
	var scanned []string
	for _, part := range w.parts {
		for lo := part.Lo; lo < part.Hi; {
			end, hashes, keys := v.Keys(lo, part.Hi)
			if !slices.IsSortedFunc(hashes, func(a, b uint64) int { return cmp.Compare(rowkey.Hash32(a), rowkey.Hash32(b)) }) {
				w.t.Fatalf("the keys of %s are not ordered by hash", name)
			}
			for i := range hashes {
				key := rowkey.String(string(keys.At(i)))
				if slices.Contains(scanned, key) {
					w.t.Fatalf("%s has the key %q twice", name, key)
				}
				scanned = append(scanned, key)
			}
			lo = end
		}
	}
	for key := range want {
		if !slices.Contains(scanned, key) {
			w.t.Fatalf("after barrier %d, %s lacks the key %q", w.passed, name, key)
		}
	}
	// These keys are in no order. Some repeat, and some have no rows.
	var some []string
	for range w.r.IntN(20) {
		some = append(some, importedKeys()[w.r.IntN(1+w.r.IntN(len(importedKeys())))])
	}
	w.checkKeys(name, v, some, want)
	w.checkKeys(name, v, scanned, want)
}

// checkKeys reads some keys of a view as one batch, and compares their rows with the model.
func (w *importWorld) checkKeys(name string, v *View, batch []string, want zsets) {
	keys := rowkey.Column{Offsets: []int32{0}}
	for _, key := range batch {
		keys.Bytes = rowkey.AppendString(keys.Bytes, key)
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
	}
	hashes := rowkey.Hash(keys, nil)
	for rows := range w.imported.Steps(w.imported.s.identity(len(hashes))) {
		v.Prefetch(hashes, keys, rows, w.r.IntN(2) == 0)
		for _, row := range rows {
			key, got := batch[row], zsets{}
			for c := v.Rows(row); c.Valid(); c.Next() {
				got.add(key, string(c.Row().Suffix(len(keys.At(int(row))))), c.Row().Count())
			}
			if !maps.Equal(got[key], want[key]) {
				w.t.Fatalf("after barrier %d, the key %q of %s differs from the model: it has %d rows, want %d",
					w.passed, key, name, len(got[key]), len(want[key]))
			}
		}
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
	if !w.spec.SingleRow { // its changes are not differences
		w.check("Changes", w.imported.Changes, changes)
	}
	w.check("New", w.imported.New, frozen)
	w.imported.Close()
	w.passed, w.old = next, frozen
}

func TestAnImportHasTheVersionsOfItsBarriers(t *testing.T) {
	singleRows := importedSpec
	singleRows.SingleRow = true
	specs := map[string]Spec{"multiset": importedSpec, "timed": importedSpec.Expiring(300, 0), "single rows": singleRows}
	for name, spec := range specs {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(tier.Pick(2, 8)) {
				newImportWorld(t, seed, spec).runHistory()
			}
		})
	}
}

func (w *importWorld) runHistory() {
	limits := []int64{0, 1 << 30, 300 << 10, 1}
	for _, i := range w.r.Perm(len(limits)) {
		isLocal := w.r.IntN(4) > 0
		w.restart(limits[i], isLocal)
		w.write(1500) // the large keys get several blocks in one segment
		for range 4 {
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

// pagedImport returns an open import of a paged table with a small budget, and its keys in the order of their hashes.
func pagedImport(t *testing.T) (w *importWorld, keys []string) {
	w = newImportWorld(t, 0, importedSpec)
	w.restart(0, true)
	for i := range 10_000 {
		keys = append(keys, fmt.Sprint("small", i))
		w.change(keys[i], i)
	}
	w.flying[1], w.passed, w.old = w.encode(w.owners[0].h.s.Freeze(0, 1)), 1, w.now.clone()
	w.restart(1<<20, true)
	w.imported.Open(w.passed, nil)
	hash := func(key string) uint64 { return rowkey.HashOf(rowkey.AppendString(nil, key)) }
	slices.SortFunc(keys, func(a, b string) int { return cmp.Compare(hash(a), hash(b)) })
	return w, keys
}

func TestAPassReadsAPagedImportOnce(t *testing.T) {
	w, keys := pagedImport(t)
	w.checkKeys("Old", w.imported.Old, keys, w.old)
	// Neighboring steps share a block.
	if read, stored := w.imported.s.Stats().Bytes, w.imported.Old.r.h.stored().bytes; read > 2*stored {
		t.Errorf("the pass has read %d bytes of a table of %d", read, stored)
	}
}

func TestAnImportRemembersPopularKeysAcrossBarriers(t *testing.T) {
	w, keys := pagedImport(t)
	popular := []string{keys[0], keys[5000], "absent"}
	w.checkKeys("Old", w.imported.Old, popular, w.old)
	first := w.imported.s.Stats().Lookups
	w.imported.Close()
	w.passed++
	w.imported.Open(w.passed, nil)
	w.checkKeys("Old", w.imported.Old, popular, w.old)
	if again := w.imported.s.Stats().Lookups - first; first == 0 || again > 0 {
		t.Errorf("the keys have taken %d lookups, and then %d more", first, again)
	}
}

func TestAnImportRemembersKeysWithinItsBudget(t *testing.T) {
	w, keys := pagedImport(t)
	budget := int(w.imported.s.RowBudget())
	for from := 0; from < 3*budget; from += 50 {
		w.checkKeys("Old", w.imported.Old, keys[from:from+100], w.old) // half of these have just been read
		if rows, _ := w.imported.Old.r.cached.rows.size(); rows > 2*budget {
			t.Fatalf("the import holds %d rows, and its budget is %d", rows, budget)
		}
	}
}

// A table that is too large to preload would otherwise stay paged, because its owner never reads it.
func TestTheReadsOfAnImportMakeItsOwnerLoadTheTable(t *testing.T) {
	w := newImportWorld(t, 0, importedSpec)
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
