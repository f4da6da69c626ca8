package objstate

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// plainIndex is the model of an Index, made of Go maps.
type plainIndex struct {
	slots map[string]uint32
	keys  map[uint32]string
}

// hashings are hash functions, most of which cause many collisions.
var hashings = map[string]func(key []byte) uint64{
	"even":               rowkey.HashOf,
	"one of four":        func(key []byte) uint64 { return rowkey.HashOf(key) & 3 },
	"equal lower halves": func(key []byte) uint64 { return rowkey.HashOf(key)<<32 | 7 },
	"end of pages":       func(key []byte) uint64 { return rowkey.HashOf(key) | 1<<pageBits - 4 },
	"one page": func(key []byte) uint64 { // however often it splits
		return rowkey.HashOf(key) &^ (1<<(pageBits+maxDepth) - 1<<pageBits)
	},
}

// randomKey returns one of about n keys. Their lengths are close to the limits of the cells.
func randomKey(r *rand.Rand, n int) []byte {
	k := r.IntN(n)
	lengths := []int{1, 3, 4, 7, 8, 9, 14, 15, 16, 17, 30, 31, 32, 33, 100, 300}
	key := bytes.Repeat([]byte{byte(k)}, lengths[k%len(lengths)])
	return append(key[:len(key):len(key)], fmt.Sprintf("%x", k)...)[min(len(key)-1, len(fmt.Sprintf("%x", k))):]
}

// TestIndexAgainstMap applies random changes to an index and compares its keys and slots with a
// model.
func TestIndexAgainstMap(t *testing.T) {
	for name, hash := range hashings {
		t.Run(name, func(t *testing.T) {
			for seed := range tier.Pick[uint64](3, 20) {
				r := rand.New(rand.NewPCG(seed, 5))
				x, m := &index{}, &plainIndex{map[string]uint32{}, map[uint32]string{}}
				n := 1 + r.IntN(400)
				m.unlisted(t, x, r, n, hash)
				for step := range 400 {
					at := fmt.Sprintf("seed %d, step %d", seed, step)
					switch op := r.IntN(40); {
					case op < 20:
						key := randomKey(r, n)
						slot, fresh := x.upsert(hash(key), key)
						m.upserted(t, at, key, slot, fresh)
					case op < 28:
						m.batch(t, at, x, r, n, hash)
					case op < 39:
						key := randomKey(r, n)
						slot := x.lookup(hash(key), key)
						if want, ok := m.slots[string(key)]; ok != (slot != NoSlot) || (ok && slot != want) {
							t.Fatalf("%s: Lookup(%q) returned %d, want %d, present %t", at, key, slot, want, ok)
						}
						if slot == NoSlot {
							break
						}
						delete(m.slots, string(key))
						delete(m.keys, slot)
						if other := randomKey(r, n); r.IntN(2) > 0 && x.lookup(hash(other), other) == NoSlot {
							x.rekey(slot, hash(other), other)
							m.slots[string(other)], m.keys[slot] = slot, string(other)
						} else {
							x.delete(slot)
						}
					case r.IntN(10) == 0:
						x.reset()
						m.slots, m.keys = map[string]uint32{}, map[uint32]string{}
					}
					m.same(t, at, x, hash)
				}
			}
		})
	}
}

// unlisted adds keys to an index that has not been searched yet, and deletes some and gives others
// a new key.
func (m *plainIndex) unlisted(t *testing.T, x *index, r *rand.Rand, n int, hash func([]byte) uint64) {
	t.Helper()
	for range r.IntN(2 * n) {
		key := randomKey(r, n)
		slot, has := m.slots[string(key)]
		if !has {
			m.upserted(t, "before the first lookup", key, x.insert(hash(key), key), true)
			continue
		}
		delete(m.slots, string(key))
		delete(m.keys, slot)
		other := randomKey(r, n)
		if _, taken := m.slots[string(other)]; taken {
			x.delete(slot)
			continue
		}
		x.rekey(slot, hash(other), other)
		m.slots[string(other)], m.keys[slot] = slot, string(other)
	}
	if x.built {
		t.Fatal("the pages have keys that nobody has looked up")
	}
}

func (m *plainIndex) upserted(t *testing.T, at string, key []byte, slot uint32, fresh bool) {
	t.Helper()
	want, has := m.slots[string(key)]
	if fresh == has || (has && slot != want) {
		t.Fatalf("%s: %q has slot %d, fresh %t; want %d, fresh %t", at, key, slot, fresh, want, !has)
	}
	if other, taken := m.keys[slot]; !has && taken {
		t.Fatalf("%s: %q has slot %d, which belongs to %q", at, key, slot, other)
	}
	m.slots[string(key)], m.keys[slot] = slot, string(key)
}

func (m *plainIndex) batch(t *testing.T, at string, x *index, r *rand.Rand, n int, hash func([]byte) uint64) {
	t.Helper()
	keys := rowkey.Column{Offsets: []int32{0}}
	var hashes []uint64
	var rows []int32
	for i := range r.IntN(3 * probeRows) {
		key := randomKey(r, n)
		keys.Bytes = append(keys.Bytes, key...)
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
		hashes = append(hashes, hash(key))
		if r.IntN(3) > 0 {
			rows = append(rows, int32(i))
		}
	}
	slots, fresh := make([]uint32, len(rows)), map[uint32]bool{}
	x.lookupBatch(hashes, keys, rows, slots)
	for k, row := range rows {
		if want, ok := m.slots[string(keys.At(int(row)))]; ok != (slots[k] != NoSlot) || (ok && slots[k] != want) {
			t.Fatalf("%s: lookupBatch returned %d for row %d, want %d, present %t", at, slots[k], row, want, ok)
		}
	}
	x.upsertBatch(hashes, keys, rows, slots, func(slot uint32) { fresh[slot] = true })
	for k, row := range rows {
		m.upserted(t, at, keys.At(int(row)), slots[k], fresh[slots[k]])
		delete(fresh, slots[k])
	}
}

func (m *plainIndex) same(t *testing.T, at string, x *index, hash func([]byte) uint64) {
	t.Helper()
	if got, want := x.size(), len(m.slots); got != want {
		t.Fatalf("%s: the index has %d keys, want %d", at, got, want)
	}
	inUse := 0
	for slot := range uint32(x.limit()) {
		if !x.inUse(slot) {
			continue
		}
		inUse++
		if want := m.keys[slot]; string(x.Key(slot)) != want || x.Hash(slot) != hash([]byte(want)) {
			t.Fatalf("%s: slot %d has %q with hash %x, want %q", at, slot, x.Key(slot), x.Hash(slot), want)
		}
	}
	if inUse != len(m.keys) {
		t.Fatalf("%s: %d slots are in use, want %d", at, inUse, len(m.keys))
	}
}

// TestLargeIndex fills an index of many pages, and one whose page has split as often as it can. It
// deletes all keys and adds them again, and every key must be found each time.
func TestLargeIndex(t *testing.T) {
	for name, n := range map[string]int{"even": 300_000, "one page": 40_000} {
		hash := hashings[name]
		x := &index{}
		var key []byte
		for round := range 2 {
			for k := range int64(n) {
				key = rowkey.AppendInt64(key[:0], k)
				if _, fresh := x.upsert(hash(key), key); !fresh {
					t.Fatalf("%s, round %d: key %d exists before it is added", name, round, k)
				}
			}
			for k := range int64(n) {
				key = rowkey.AppendInt64(key[:0], k)
				slot := x.lookup(hash(key), key)
				if slot == NoSlot || !bytes.Equal(x.Key(slot), key) {
					t.Fatalf("%s, round %d: key %d is not found", name, round, k)
				}
				if k%3 > 0 || round == 0 {
					x.delete(slot)
				}
			}
		}
		if got, want := x.size(), (n+2)/3; got != want {
			t.Errorf("%s: %d keys are left, want %d", name, got, want)
		}
	}
}
