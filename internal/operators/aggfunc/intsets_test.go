package aggfunc

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// idsOf returns functions that make values as columns of ids have them.
func idsOf(r *rand.Rand) map[string]func(i int) int64 {
	return map[string]func(i int) int64{
		"dense":     func(i int) int64 { return int64(i + r.IntN(100)) },
		"multiples": func(i int) int64 { return int64(i+r.IntN(100)) << 12 },
		"falling":   func(i int) int64 { return -int64(i + r.IntN(100)) },
		"outliers": func(i int) int64 {
			v := int64(i + r.IntN(100))
			if r.IntN(1000) > 0 {
				return v
			}
			return r.Int64N(1 << uint(r.IntN(60)+1)) // a dense set cannot have it
		},
		"few":    func(int) int64 { return r.Int64N(9) - 4 },
		"random": func(int) int64 { return int64(r.Uint64()) },
		"large":  func(i int) int64 { return int64(i+r.IntN(100)) << 41 },
	}
}

// Each value has the flags that it was given, for ids of every kind.
func TestIntSet(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for name, id := range idsOf(r) {
		for _, flags := range []int{1, narrowFlags, 63} {
			t.Run(fmt.Sprint(name, "/flags ", flags), func(t *testing.T) {
				var s intSet
				want := map[int64]uint64{}
				for i := range 10_000 {
					v, f := id(i), uint64(1)<<r.IntN(flags)
					if was := s.add(v, f); was != want[v] {
						t.Fatalf("the value %d had the flags %b, want %b", v, was, want[v])
					}
					want[v] |= f
				}
				got := map[int64]uint64{}
				s.each(func(v int64, flags uint64) { got[v] = flags })
				if !maps.Equal(got, want) || int(s.n) != len(want) {
					t.Fatalf("%d values, of which %d are different, want %d", s.n, len(got), len(want))
				}
			})
		}
	}
}

// intSetsRig is the sets of some keys over stored state, with a model of them.
type intSetsRig struct {
	t    *testing.T
	disk *optest.Disk
	keys *objstate.Keys
	sets *intSets
	want []map[int64]uint64 // by key
}

func newIntSetsRig(t *testing.T, keys int) *intSetsRig {
	r := &intSetsRig{t: t, disk: optest.NewDisk(t, []arrow.Field{{Name: "key", Type: types.Int64}}), want: make([]map[int64]uint64, keys)}
	for k := range r.want {
		r.want[k] = map[int64]uint64{}
	}
	r.Open()
	return r
}

// open starts from the committed state.
func (r *intSetsRig) Open() {
	r.keys = r.disk.Resume().Keys()
	r.keys.Values(objstate.Spec{Name: "groups", Schema: segment.Schema{{Name: "n", Type: types.Int64}}})
	r.sets = &intSets{}
	r.sets.open(r.disk.Store, r.keys, r.keys.Entries(objstate.Spec{Name: "values", Schema: r.sets.schema(5)}), 5)
}

// slots returns the slots of all keys, whose state has changed.
func (r *intSetsRig) slots() []uint32 {
	var keys rowkey.Column
	var hashes []uint64
	keys.Offsets = append(keys.Offsets, 0)
	for k := range r.want {
		keys.Bytes = rowkey.AppendInt64(keys.Bytes, int64(k))
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
		hashes = append(hashes, rowkey.HashOf(keys.At(k)))
	}
	slots := r.keys.Slots(hashes, keys, nil, nil)
	r.keys.Touch(slots...)
	return slots
}

// see adds values, and compares their new flags with the model.
func (r *intSetsRig) see(keys []int, values []int64, flags []uint64) {
	r.t.Helper()
	all, in, rows := r.slots(), []uint32{}, []int32{}
	for i, k := range keys {
		in, rows = append(in, all[k]), append(rows, int32(i))
	}
	fresh := make([]uint64, len(keys))
	for _, f := range r.sets.insert(in, rows, values, flags, nil) {
		fresh[f.k] = f.flags
	}
	for i, fresh := range fresh {
		had := r.want[keys[i]][values[i]]
		if fresh != flags[i]&^had {
			r.t.Fatalf("value %d of key %d had the flags %b and gets %b: %b are new", values[i], keys[i], had, flags[i], fresh)
		}
		r.want[keys[i]][values[i]] |= flags[i]
	}
}

// commit takes a snapshot.
func (r *intSetsRig) commit() {
	r.sets.flush(true)
	r.disk.Freeze(base.NoTime)()
}

// Sets survive restarts and evictions, as logs and as pages.
func TestIntSetsResume(t *testing.T) {
	tier.Integration(t)
	r := rand.New(rand.NewPCG(3, 4))
	for name, id := range idsOf(r) {
		t.Run(name, func(t *testing.T) {
			rig := newIntSetsRig(t, 5)
			for snapshot := range 150 {
				n := 1 + r.IntN(100)
				keys, values, flags := make([]int, n), make([]int64, n), make([]uint64, n)
				for i := range n {
					keys[i], values[i], flags[i] = r.IntN(5), id(50*snapshot+i), uint64(1+r.IntN(31))
				}
				rig.see(keys, values, flags)
				if r.IntN(4) > 0 {
					rig.commit()
				}
				if r.IntN(20) == 0 {
					rig.commit()
					rig.Open()
					if r.IntN(2) == 0 {
						rig.disk.Memory = objstate.NewMemory(1) // evicts all keys between batches
					}
				}
				rig.disk.Store.Trim()
			}
			rig.commit()
			rig.Open()
			for k, want := range rig.want {
				values := slices.Collect(maps.Keys(want))
				rig.see(slices.Repeat([]int{k}, len(values)), values, slices.Repeat([]uint64{31}, len(values)))
			}
		})
	}
}

// After a restart, a change to a large set reads only its own pages, with or without a memory
// limit.
func TestLargeIntSet(t *testing.T) {
	tier.Integration(t)
	const batchRows, batches = 10_000, 27 // too many to be preloaded
	rig := newIntSetsRig(t, 1)
	for b := range batches {
		values := make([]int64, batchRows)
		for i := range values {
			values[i] = int64(b*batchRows+i) * 1000
		}
		rig.see(make([]int, batchRows), values, slices.Repeat([]uint64{1}, batchRows))
	}
	for _, limit := range []int64{0, 1 << 20} {
		rig.commit()
		rig.disk.Bound(limit)
		rig.Open()
		rig.see([]int{0, 0, 0}, []int64{7000, 7001, 200_000_000}, []uint64{3, 1, 1})
		if s := rig.disk.Store; s.Stats().Blocks > 8 || s.Bytes() > 1<<20 {
			t.Errorf("limit %d: three values read %d blocks, and take %d bytes", limit, s.Stats().Blocks, s.Bytes())
		}
	}
}

// Runs can be joined.
func TestRun(t *testing.T) {
	type change struct {
		v     int64
		flags uint64
		known bool
	}
	want := []change{{7, 1, false}, {-1 << 63, 1 << 62, true}, {1<<63 - 1, 3, false}, {0, 1, false}}
	var all run
	for _, part := range [][]change{want[:2], want[2:3], want[3:]} {
		r, last := run{0}, int64(0)
		for _, c := range part {
			r, last = r.append(c.v, last, c.flags, c.known), c.v
		}
		all = append(all, r...)
	}
	var got []change
	all.each(func(v int64, flags uint64, known bool) { got = append(got, change{v, flags, known}) })
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
