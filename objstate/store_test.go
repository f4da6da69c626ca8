package objstate

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestStoreAgainstPlainMap compares a store with a map through random changes, snapshots,
// compactions, expiry, and restarts with other numbers of lanes and partitions. State is read
// whole, or key by key with evictions between, also while snapshots are in flight.
func TestStoreAgainstPlainMap(t *testing.T) {
	for seed := range tier.Pick[uint64](12, 200) {
		w := &world{
			t:       t,
			r:       rand.New(rand.NewPCG(seed, 1)),
			objects: map[string][]byte{},
			parts:   rowkey.Even(1 + int(seed%6)),
			refs:    map[rowkey.Range]map[string][]Ref{},
			model:   map[string]string{},
			now:     map[string]string{},
			partial: seed%2 == 1,
		}
		for _, p := range w.parts {
			w.refs[p] = map[string][]Ref{}
		}
		lanes := w.lanes(1)
		for step := range 120 {
			switch x := w.r.IntN(20); {
			case x < 14:
				for range 5 {
					w.change(lanes)
				}
			case x < 17:
				if w.frozen == nil {
					w.freeze(lanes)
				} else {
					w.commit(lanes)
				}
			case x < 19:
				if w.frozen == nil { // a snapshot in flight will be applied to the current references
					w.compact(step)
				}
			default: // a restart loses uncommitted changes
				w.frozen, w.snapshots = nil, w.snapshots+1
				w.partial = w.r.IntN(2) == 0
				w.repartition(rowkey.Even(1 + w.r.IntN(6)))
				lanes = w.lanes(1 + w.r.IntN(len(w.parts)))
				w.now = maps.Clone(w.model)
				w.expire()
				w.model = maps.Clone(w.now)
				states := map[string]map[string]string{"read": w.content(lanes), "scanned": w.scanned(lanes)}
				for name, got := range states {
					if diff := cmp.Diff(w.model, got); diff != "" {
						t.Fatalf("seed %d, step %d, partial %t: state %s after a restart (-want +got):\n%s",
							seed, step, w.partial, name, diff)
					}
				}
			}
		}
	}
}

// TestBornAndDeadWritesNothing checks that a key that is added and deleted between two barriers
// writes nothing.
func TestBornAndDeadWritesNothing(t *testing.T) {
	w := &world{
		t:       t,
		objects: map[string][]byte{},
		parts:   rowkey.Even(1),
		refs:    map[rowkey.Range]map[string][]Ref{rowkey.Even(1)[0]: {}},
	}
	l := w.lanes(1)[0]
	l.hv.activate()
	tab := l.values.table(0)
	key := rowkey.AppendString(nil, "x")
	slot, _ := tab.upsert(rowkey.HashOf(key), key)
	tab.Touch(slot)
	tab.delete(slot)
	written := func([]byte, Meta) error { return errors.New("a segment was written") }
	if err := l.store.Freeze(5, 1).Encode(written); err != nil {
		t.Fatal(err)
	}
}

// A snapshot whose only changes are rows that have expired, or have been deleted again, has no segment.
func TestVanishedRowsWriteNothing(t *testing.T) {
	s, err := NewStore(Options{Ranges: rowkey.Even(1), KeyFields: keyFields, Watermark: base.NoTime, Memory: NewMemory(0),
		Refs: func() Version { return Version{ID: 0, Of: func(string) []Ref { return nil }} }})
	if err != nil {
		t.Fatal(err)
	}
	keys, key := s.Keys(), rowkey.AppendString(nil, "key")
	rows := keys.Expiring(orderedSpec, 1)
	slot, _ := keys.addUnloaded(rowkey.HashOf(key), key)
	rows.AppendAt(slot, 3)
	rows.AppendAt(slot, 9)
	c := rows.From(slot, 4)
	rows.Delete(c.Row())
	rows.Expire(5)
	written := func([]byte, Meta) error { return errors.New("a segment was written") }
	if err := s.Freeze(5, 1).Encode(written); err != nil {
		t.Fatal(err)
	}
}

// TestDamagedSegments checks that a missing or damaged segment causes a StorageError of kind
// Corrupt that names the object.
func TestDamagedSegments(t *testing.T) {
	for name, damage := range map[string]func(w *world, object string){
		"missing": func(w *world, o string) { delete(w.objects, o) },
		"flipped": func(w *world, o string) { w.objects[o][100] ^= 1 },
	} {
		t.Run(name, func(t *testing.T) {
			w := &world{
				t:       t,
				r:       rand.New(rand.NewPCG(1, 1)),
				objects: map[string][]byte{},
				parts:   rowkey.Even(1),
				now:     map[string]string{},
				refs:    map[rowkey.Range]map[string][]Ref{rowkey.Even(1)[0]: {}},
			}
			lanes := w.lanes(1)
			for range 100 {
				w.change(lanes)
			}
			w.snapshot(lanes)
			ref := w.refs[w.parts[0]]["values"][0]
			damage(w, ref.Object)
			defer func() {
				err, ok := recover().(error)
				var se *StorageError
				if !ok || !errors.As(err, &se) || base.KindOf(err) != base.Corrupt ||
					!strings.Contains(err.Error(), ref.Object) {
					t.Errorf("got %v, want a StorageError of kind Corrupt that names %s", err, ref.Object)
				}
			}()
			l := w.lanes(1)[0]
			l.ready(l.hv)
			t.Error("damaged state was read without an error")
		})
	}
}

// TestPeriods checks that new periods contain their time, overlap no live one, and stay few.
func TestPeriods(t *testing.T) {
	r := rand.New(rand.NewPCG(4, 4))
	for range 200 {
		minWidth := int64(1 + r.IntN(100))
		var live []Period
		watermark := base.Time(r.Int64N(1e6) - 5e5)
		for range 300 {
			at := watermark + base.Time(r.Int64N(1<<r.IntN(40)))
			if r.IntN(50) == 0 {
				at = []base.Time{base.EndOfTime, base.EndOfTime - 5, watermark, -1 << 61}[r.IntN(4)]
			}
			i := periodOf(min(at, base.EndOfTime-1), watermark, minWidth, live)
			if !i.Contains(min(at, base.EndOfTime-1)) {
				t.Fatalf("base %d: %v does not contain %d", minWidth, i, at)
			}
			if slices.Contains(live, i) {
				continue
			}
			for _, l := range live {
				if l.Lo < i.Hi && l.Hi > i.Lo {
					t.Fatalf("base %d: %v overlaps %v", minWidth, i, l)
				}
			}
			live = append(live, i)
			if len(live) > 120 { // four per doubling of the distance
				t.Fatalf("base %d: %d live periods", minWidth, len(live))
			}
			if r.IntN(20) == 0 {
				watermark += base.Time(r.Int64N(1000))
				live = slices.DeleteFunc(live, func(l Period) bool { return l.Hi <= watermark })
			}
		}
	}
}
