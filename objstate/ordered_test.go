package objstate

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstate/segment"
)

var orderedSpec = Spec{Name: "values", Schema: segment.Schema{
	{Name: "count", Type: arrow.PrimitiveTypes.Int64},
	{Name: "text", Type: arrow.BinaryTypes.String},
}}

// zsets is the model of an Ordered table: counts by key and suffix.
type zsets map[string]map[string]int64

func (z zsets) clone() zsets {
	out := zsets{}
	for key, rows := range z {
		out[key] = maps.Clone(rows)
	}
	return out
}

func (z zsets) add(key, suffix string, n int64) {
	if z[key] == nil {
		z[key] = map[string]int64{}
	}
	if z[key][suffix] += n; z[key][suffix] == 0 {
		delete(z[key], suffix)
	}
	if len(z[key]) == 0 {
		delete(z, key)
	}
}

// live returns the suffixes of a key that have a positive count, in order.
func (z zsets) live(key string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(z[key])), func(s string) bool { return z[key][s] <= 0 })
}

// orderedWorld runs an Ordered table on a world, with any number of snapshots in flight.
type orderedWorld struct {
	*world
	memory       *Memory
	keys         *Keys
	table        *Ordered
	now, stored  zsets
	flying       []*Frozen
	flyingModels []zsets
	held         map[uint32]string
	padding      int    // makes rows wide, so that a key has many blocks
	duringRead   func() // called when the store asks for the version; may be nil
}

func newOrderedWorld(t *testing.T, seed uint64) *orderedWorld {
	w := &world{t: t, r: rand.New(rand.NewPCG(seed, 1)), objects: map[string][]byte{}}
	w.repartition(rowkey.Even(1))
	return &orderedWorld{world: w, stored: zsets{}}
}

func (w *orderedWorld) options() Options {
	o := Options{Ranges: w.parts, KeyFields: keyFields, Fetch: w.fetch, Memory: w.memory}
	o.Committed = func() uint64 { return w.committed }
	o.Refs = func() Version {
		var refs []Ref
		for _, r := range w.parts {
			refs = append(refs, w.refs[r]["values"]...)
		}
		v := Version{ID: w.version, Of: func(string) []Ref { return refs }}
		if w.duringRead != nil {
			w.duringRead()
		}
		return v
	}
	if w.r.IntN(2) == 0 {
		o.Open = w.open
	}
	return o
}

// restart drops all uncommitted changes. A limit of 0 means none. With spills, the table starts complete.
func (w *orderedWorld) restart(limit int64, spills bool) {
	w.memory = nil
	if limit > 0 {
		w.memory = NewMemory(limit)
	}
	store, err := NewStore(w.options())
	if err != nil {
		w.t.Fatal(err)
	}
	w.keys = store.Keys()
	w.table = w.keys.Ordered(orderedSpec)
	w.now, w.held = w.stored.clone(), map[uint32]string{}
	w.flying, w.flyingModels, w.snapshots = nil, nil, w.committed
	if spills {
		store.SpillWith(func() error {
			w.barrier()
			for len(w.flying) > 0 {
				w.land()
			}
			return nil
		})
	}
}

func (w *orderedWorld) barrier() {
	w.snapshots++
	w.flying = append(w.flying, w.keys.s.Freeze(0, w.snapshots))
	w.flyingModels = append(w.flyingModels, w.now.clone())
}

// land commits the oldest snapshot in flight.
func (w *orderedWorld) land() {
	if len(w.flying) == 0 {
		return
	}
	last := w.snapshots
	w.snapshots, w.frozen = w.committed+1, w.flying[:1]
	w.commit([]*lane{{ranges: w.parts}})
	w.snapshots, w.stored = last, w.flyingModels[0]
	w.flying, w.flyingModels = w.flying[1:], w.flyingModels[1:]
}

func (w *orderedWorld) slot(key string) uint32 {
	encoded := rowkey.AppendString(nil, key)
	column := rowkey.Column{Offsets: []int32{0, int32(len(encoded))}, Bytes: encoded}
	return w.keys.Slots([]uint64{rowkey.HashOf(encoded)}, column, nil, nil)[0]
}

func (w *orderedWorld) textOf(suffix string) string { return suffix + strings.Repeat(".", w.padding) }

func (w *orderedWorld) add(key, suffix string, n int64) {
	if row, fresh := w.table.Add(w.slot(key), []byte(suffix), n); fresh {
		w.table.Cols[1].Strings[row] = w.textOf(suffix)
	}
	w.now.add(key, suffix, n)
}

// randomRow returns a key, of which the first two are large, and one of its possible suffixes. Suffixes
// may be empty, prefixes of each other, and equal in their abbreviated keys.
func (w *orderedWorld) randomRow() (key, suffix string) {
	k, rows := w.r.IntN(2), 700
	if w.r.IntN(3) == 0 {
		k, rows = 2+w.r.IntN(20), 6
	}
	n := w.r.IntN(rows)
	switch n % 3 {
	case 0:
		suffix = string(bytes.TrimRight(binary.BigEndian.AppendUint16(nil, uint16(n)), "\x00"))
	case 1:
		suffix = fmt.Sprint("a common prefix ", n, strings.Repeat("\xff.", n%32)) // block indexes shorten it
	default:
		suffix = "z" + strings.Repeat("\x00", n%14) + fmt.Sprint(n / 42)[:min(1, n/42)]
	}
	return fmt.Sprint("key", k), suffix
}

// walk moves a cursor at random, and compares each row with the model.
func (w *orderedWorld) walk() {
	key, suffix := w.randomRow()
	slot, want := w.slot(key), w.now.live(key)
	at, _ := slices.BinarySearch(want, suffix)
	var c Cursor
	switch w.r.IntN(4) {
	case 0:
		c, at = w.table.First(slot), 0
	case 1:
		c, at = w.table.Last(slot), len(want)-1
	case 2:
		c = w.table.Seek(slot, []byte(suffix))
	default:
		c, at = w.table.SeekBefore(slot, []byte(suffix)), at-1
	}
	forward := w.r.IntN(2) == 0
	for steps := w.r.IntN(1 << w.r.IntN(10)); ; steps-- {
		if c.Valid() != (at >= 0 && at < len(want)) {
			w.t.Fatalf("%s: the cursor's validity is %v at row %d of %d", key, c.Valid(), at, len(want))
		}
		if !c.Valid() || steps == 0 {
			return
		}
		row, suffix := c.Row(), want[at]
		got := fmt.Sprintf("%q %d %q", w.table.Suffix(row), w.table.Count(row), w.table.Cols[1].Strings[row])
		if want := fmt.Sprintf("%q %d %q", suffix, w.now[key][suffix], w.textOf(suffix)); got != want {
			w.t.Fatalf("%s: row %d is %.60s, want %.60s", key, at, got, want)
		}
		action := w.r.IntN(40)
		changed := action <= 1
		switch action {
		case 0:
			w.table.Delete(row)
			delete(w.now[key], suffix)
		case 1:
			_, other := w.randomRow()
			w.add(key, other, 1)
		case 2:
			forward = !forward
		case 3:
			if _, held := w.held[row]; !held && len(w.held) < 8 {
				w.table.Hold(row)
				w.held[row] = suffix
			}
		}
		c.Shed()
		if changed {
			want = w.now.live(key)
		}
		at, _ = slices.BinarySearch(want, suffix)
		if forward {
			at, _ = slices.BinarySearch(want, suffix+"\x00")
			c.Next()
		} else {
			at--
			c.Prev()
		}
	}
}

// get looks up one row, which need not exist.
func (w *orderedWorld) get() {
	key, suffix := w.randomRow()
	row := w.table.Get(w.slot(key), []byte(suffix))
	count, text := w.table.Count(row), w.table.Cols[1].Strings[row]
	if want := w.now[key][suffix]; count != want || (count != 0 && text != w.textOf(suffix)) {
		w.t.Fatalf("%s: row %q has the count %d and the text %.60q, want the count %d", key, suffix, count, text, want)
	}
}

// slice compares a pass over all hashes with the model. Wide rows make it read a large key in
// pieces.
func (w *orderedWorld) slice() {
	got := map[string]int64{}
	for _, r := range w.parts {
		for !r.Empty() {
			end, err := w.table.Slice(r.Lo, r.Hi, func(row Row) error {
				name := string(row.Key) + row.Cols[1].String(int(row.Index))
				if got[name] != 0 {
					w.t.Fatalf("the row %.60q is visited twice", name)
				}
				got[name] = row.Cols[0].Ints[row.Index]
				return nil
			})
			if err != nil {
				w.t.Fatal(err)
			}
			r.Lo = end
		}
	}
	want := map[string]int64{}
	for key, rows := range w.now {
		for suffix, n := range rows {
			want[string(rowkey.AppendString(nil, key))+w.textOf(suffix)] = n
		}
	}
	if !maps.Equal(got, want) {
		w.t.Fatalf("the slices have %d rows, want %d", len(got), len(want))
	}
}

func (w *orderedWorld) prefetch() {
	var slots []uint32
	var keys, suffixes []string
	for range w.r.IntN(12) {
		key, suffix := w.randomRow()
		slots, keys, suffixes = append(slots, w.slot(key)), append(keys, key), append(suffixes, suffix)
	}
	w.checkMatches(slots, keys) // Earlier reads may have left complete or outdated windows.
	if w.r.IntN(3) > 0 {
		w.table.Prefetch(slots, func(i int) []byte { return []byte(suffixes[i]) })
		w.checkMatches(slots, keys)
		return
	}
	w.table.PrefetchAll(slots)
	w.checkMatches(slots, keys)
}

// checkMatches compares the matches of some keys with the model. It returns false if the keys need
// cursors.
func (w *orderedWorld) checkMatches(slots []uint32, keys []string) bool {
	m := w.table.Matches(slots)
	if m == nil {
		return false
	}
	for i, key := range keys {
		var got, want []string
		for row, end := m.Of(i); row < end; row++ {
			if m.Count(row) > 0 {
				got = append(got, fmt.Sprintf("%q %d %q", m.Suffix(row), m.Count(row), m.Cols[1].Strings[row]))
			}
		}
		for _, suffix := range w.now.live(key) {
			want = append(want, fmt.Sprintf("%q %d %q", suffix, w.now[key][suffix], w.textOf(suffix)))
		}
		if !slices.Equal(got, want) {
			w.t.Fatalf("%s has the matches %.200s, want %.200s", key, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
	return true
}

func (w *orderedWorld) release() {
	for _, row := range slices.Sorted(maps.Keys(w.held)) {
		if suffix := w.held[row]; string(w.table.Suffix(row)) != suffix || w.table.Cols[1].Strings[row] != w.textOf(suffix) {
			w.t.Fatalf("the held row %q has changed", suffix)
		}
		w.table.Release(row)
	}
	clear(w.held)
}

// checkReader compares the committed rows of a key with the model, by a range and by a scan.
func (w *orderedWorld) checkReader() {
	store, err := NewStore(w.options())
	if err != nil {
		w.t.Fatal(err)
	}
	reader := store.Reader(orderedSpec)
	key, from := w.randomRow()
	_, to := w.randomRow()
	x := Range{Key: rowkey.AppendString(nil, key), From: []byte(from), Descending: w.r.IntN(2) == 0}
	if w.r.IntN(2) == 0 {
		x.To = []byte(to)
	}
	var got, want []string
	for _, s := range w.stored.live(key) {
		if s >= from && (x.To == nil || s < to) {
			want = append(want, fmt.Sprint(s, "=", w.stored[key][s]))
		}
	}
	if x.Descending {
		slices.Reverse(want)
	}
	err = reader.Range(x, func(suffix []byte, rows *segment.Rows, i int) bool {
		got = append(got, fmt.Sprint(string(suffix), "=", rows.Cols[0].Ints[i]))
		return true
	})
	if err != nil || !slices.Equal(got, want) {
		w.t.Fatalf("range %+v has %d rows, want %d: %v", x, len(got), len(want), err)
	}
	w.checkRanges(reader, key)
	scanned := map[string]int64{}
	err = reader.Scan(func(k, suffix []byte, rows *segment.Rows, i int) error {
		if bytes.Equal(k, x.Key) {
			scanned[string(suffix)] = rows.Cols[0].Ints[i]
		}
		return nil
	})
	if err != nil || !maps.Equal(scanned, w.stored[key]) {
		w.t.Fatalf("a scan finds %d rows of %s, want %d: %v", len(scanned), key, len(w.stored[key]), err)
	}
}

// checkRanges reads disjoint ranges of a key at once, and stops after some of their rows.
func (w *orderedWorld) checkRanges(reader *Reader, key string) {
	bounds := []string{""}
	for range w.r.IntN(8) {
		_, suffix := w.randomRow()
		bounds = append(bounds, suffix)
	}
	slices.Sort(bounds)
	var ranges []Range
	var got, want []string
	for _, i := range w.r.Perm(len(bounds))[w.r.IntN(len(bounds)):] {
		x := Range{Key: rowkey.AppendString(nil, key), From: []byte(bounds[i]), Descending: w.r.IntN(2) == 0}
		if i+1 < len(bounds) {
			x.To = []byte(bounds[i+1])
		}
		rows := slices.DeleteFunc(slices.Clone(w.stored.live(key)), func(s string) bool {
			return s < bounds[i] || (x.To != nil && s >= string(x.To))
		})
		if x.Descending {
			slices.Reverse(rows)
		}
		ranges, want = append(ranges, x), append(want, rows...)
	}
	limit := 1 + w.r.IntN(1+2*len(want))
	err := reader.Ranges(ranges, func(suffix []byte, _ *segment.Rows, _ int) bool {
		got = append(got, string(suffix))
		return len(got) < limit
	})
	if want = want[:min(limit, len(want))]; err != nil || !slices.Equal(got, want) {
		w.t.Fatalf("the ranges %+v have %d rows, want %d: %v", ranges, len(got), len(want), err)
	}
}

// collectKeys checks that a pass over all hashes finds each key that has rows, and none twice.
func (w *orderedWorld) collectKeys() {
	found := map[string]int{}
	for _, r := range w.keys.s.Ranges() {
		for !r.Empty() {
			some := NewTable(nil)
			r.Lo = w.table.CollectKeys(r.Lo, r.Hi, some)
			for slot := range uint32(some.Limit()) {
				found[rowkey.String(string(some.Key(slot)))]++
			}
		}
	}
	for key := range w.now {
		if n := found[key]; n > 1 || (n == 0 && len(w.now.live(key)) > 0) {
			w.t.Fatalf("the key %s is collected %d times", key, n)
		}
	}
}

func (w *orderedWorld) write() {
	deletes := w.r.IntN(3) == 0
	for range w.r.IntN(1 << w.r.IntN(10)) {
		key, suffix := w.randomRow()
		n := int64(1 + w.r.IntN(2))
		switch {
		case deletes && w.now[key][suffix] != 0:
			n = -w.now[key][suffix]
		case deletes:
			continue
		case w.r.IntN(8) == 0: // the count may become negative
			n = -n
		}
		w.add(key, suffix, n)
	}
}

func TestOrderedAgainstModel(t *testing.T) {
	for seed := range tier.Pick[uint64](3, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newOrderedWorld(t, seed)
			w.padding = []int{0, 300, 2000}[seed%3]
			restart := func() { w.restart([]int64{0, 1 << 10, 200 << 10, 1 << 30}[w.r.IntN(4)], w.r.IntN(2) == 0) }
			restart()
			for step := range 500 {
				switch n := w.r.IntN(100); {
				case n < 30:
					w.write()
				case n < 55:
					// A commit may arrive at any time, also between two calls of a read.
					w.duringRead = func() {
						if w.r.IntN(12) == 0 {
							w.land()
						}
					}
					w.get()
					w.walk()
					w.prefetch()
					w.get()
					if w.r.IntN(8) == 0 {
						w.slice()
					}
					w.duringRead = nil
				case n < 68 && len(w.flying) < 3:
					w.barrier()
				case n < 80:
					w.land()
				case n < 90:
					w.compact(step)
				case n < 93:
					w.release()
				case n < 97:
					w.checkReader()
					w.collectKeys()
				default:
					w.repartition(rowkey.Even(1 + w.r.IntN(3)))
					restart()
				}
				if err := w.keys.s.Reclaim(); err != nil {
					t.Fatal(err)
				}
				if err := w.keys.Check(); err != nil {
					t.Fatalf("step %d: %v", step, err)
				}
			}
		})
	}
}
