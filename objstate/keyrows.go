package objstate

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// KeyRows is a table of Runs with one row per key, which an operator reads and rewrites in steps:
//
//	slots = table.Read(b.Hashes, b.Keys, b.Sel, slots)
//	for _, slot := range slots {
//		table.Touch(slot)
//		table.Cols[0].Ints[slot]++
//	}
//	table.Write()
//
// Read sorts the keys and numbers them in that order, so the slots that have changed are already a
// sorted run. A step must end within the lane's event, and before any other method reads the table.
type KeyRows struct {
	// Cols holds the values of the step, by slot. A key without a row has zeros and nulls.
	Cols []Column

	runs *Runs
	step segment.Rows // the distinct keys in ascending order, and Cols

	// These are indexed by slot.
	hashes   []uint64
	hashes32 []uint32
	flags    []uint8

	probes []probe // scratch
}

// Flags of a slot of KeyRows.
const (
	keyFound   = 1 << iota // Read has found the newest version, which may be a tombstone
	keyExisted             // that version is a row
	keyChanged
)

// KeyRows adds a table with one row per key. Its segments have the same layout as for Keys.Values.
func (s *Store) KeyRows(spec Spec) *KeyRows {
	t := &KeyRows{runs: s.newRuns(RowsSpec(spec)), Cols: segment.NewColumns(spec.Columns())}
	t.step.KeyOffsets, t.step.Cols = []uint32{0}, t.Cols
	if spec.Packed > 0 {
		t.Cols[len(t.Cols)-1].UseArena()
	}
	s.keyRows = append(s.keyRows, t)
	s.manage((*stepBuffers)(t))
	return t
}

// RowsSpec returns the spec of the table that Store.KeyRows or Keys.Values adds for a spec.
func RowsSpec(spec Spec) Spec {
	spec.GainsColumns, spec.SingleRow = true, true
	return spec
}

// Read begins a step. It returns the slot of each selected row's key, reusing the memory of dst. A
// nil rows selects all rows. Read panics with a *StorageError if segments cannot be read.
func (t *KeyRows) Read(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	r := t.runs
	r.begin()
	t.reset()
	if rows == nil {
		rows = r.h.s.identity(len(hashes))
	}
	t.probes = slices.Grow(t.probes[:0], len(rows))
	for k, row := range rows {
		t.probes = append(t.probes, probeOf(hashes[row], uint32(k)))
	}
	read := newStepRead(t.probes, maxRows, maxRows)
	defer read.close()
	read.columns = len(t.Cols)
	dst = t.numberKeys(hashes, keys, rows, dst)

	t.loadFromLog()
	r.newestFirst(0, read.add)
	t.loadFromRuns(read)
	if r.resident {
		return dst
	}
	// The rows in memory are newer than all others, so only the remaining keys cost a lookup.
	var lookups []LookupKey
	for slot, flags := range t.flags {
		if flags&keyFound == 0 {
			lookups = append(lookups, LookupKey{Hash: t.hashes[slot], Key: t.Key(uint32(slot))})
		}
	}
	if len(lookups) > 0 {
		stored := r.lookup(lookups)
		read.add(&stored)
		t.loadFromRuns(read)
	}
	return dst
}

// maxRows stands for no limit on a number of rows.
const maxRows = 1<<31 - 1

// numberKeys adds an empty slot for each distinct key of the probes, which are sorted by hash.
func (t *KeyRows) numberKeys(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	dst = slices.Grow(dst[:0], len(rows))[:len(rows)]
	keyOf := func(p probe) []byte { return keys.At(int(rows[p.id()])) }
	byKey := func(p, q probe) int { return bytes.Compare(keyOf(p), keyOf(q)) }
	for rest := t.probes; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].hash() == rest[0].hash() {
			n++
		}
		if n > 1 {
			slices.SortFunc(rest[:n], byKey) // different keys may have the same hash32
		}
		for i, p := range rest[:n] {
			if i == 0 || byKey(rest[i-1], p) != 0 {
				t.addSlot(hashes[rows[p.id()]], keyOf(p))
			}
			dst[p.id()] = uint32(len(t.hashes) - 1)
		}
		rest = rest[n:]
	}
	for c := range t.Cols {
		t.Cols[c].Extend(len(t.hashes), cap(t.hashes))
	}
	return dst
}

func (t *KeyRows) addSlot(hash uint64, key []byte) {
	s, hash32 := &t.step, rowkey.Hash32(hash)
	s.KeyBytes = append(binary.BigEndian.AppendUint32(s.KeyBytes, hash32), key...)
	s.KeyOffsets = append(s.KeyOffsets, uint32(len(s.KeyBytes)))
	s.Ops = append(s.Ops, segment.Delete)
	t.hashes = append(t.hashes, hash)
	t.hashes32 = append(t.hashes32, hash32)
	t.flags = append(t.flags, 0)
}

// loadFromLog loads the rows that recent small steps have written.
func (t *KeyRows) loadFromLog() {
	log := &t.runs.log.Rows
	// One bit for each hash rules out most rows of the log without a search.
	var present uint64
	for _, hash := range t.hashes32 {
		present |= 1 << (hash % 64)
	}
	for i, at := range slices.Backward(log.KeyOffsets[:log.Len()]) {
		hash := binary.BigEndian.Uint32(log.KeyBytes[at:])
		if present&(1<<(hash%64)) == 0 {
			continue
		}
		slot, _ := slices.BinarySearch(t.hashes32, hash)
		t.load(slot, hash, log, i)
	}
}

// loadFromRuns loads the rows of the runs that have been added to read.
func (t *KeyRows) loadFromRuns(read *stepRead) {
	const group = 64
	slot := 0
	for found := range slices.Chunk(read.Result(false), group) {
		read.warmKeys(found)
		read.warmValues(found)
		for _, p := range found {
			for t.hashes32[slot] < p.Hash {
				slot++
			}
			t.load(slot, p.Hash, read.Block(p), int(p.Row))
		}
	}
}

// load copies row i to the slot of its key, unless the step lacks the key or has found a newer
// version. The slots before first must have lower hashes than the row.
func (t *KeyRows) load(first int, hash uint32, rows *segment.Rows, i int) {
	for slot := first; slot < len(t.hashes32) && t.hashes32[slot] == hash; slot++ {
		if t.flags[slot]&keyFound != 0 || !bytes.Equal(t.step.Key(slot), rows.Key(i)) {
			continue
		}
		t.flags[slot] = keyFound
		if rows.Ops[i] == segment.Delete {
			return
		}
		t.flags[slot] |= keyExisted
		t.step.Ops[slot] = segment.Put
		for c := range t.Cols {
			t.Cols[c].Share(uint32(slot), &rows.Cols[c], i)
		}
		return
	}
}

// Len returns the number of slots in the step.
func (t *KeyRows) Len() int { return len(t.hashes) }

// Key returns the key of a slot. It is valid until the step ends.
func (t *KeyRows) Key(slot uint32) []byte { return t.step.Key(int(slot))[4:] }

// Hash returns the hash of a slot's key.
func (t *KeyRows) Hash(slot uint32) uint64 { return t.hashes[slot] }

// Has reports whether a slot holds a row.
func (t *KeyRows) Has(slot uint32) bool { return t.step.Ops[slot] == segment.Put }

// Touch makes the values of a slot the new row of its key. They may change until the step ends.
func (t *KeyRows) Touch(slot uint32) {
	t.step.Ops[slot] = segment.Put
	t.flags[slot] |= keyChanged
}

// Delete deletes the row of a slot, if it has one.
func (t *KeyRows) Delete(slot uint32) {
	t.step.Ops[slot] = segment.Delete
	t.flags[slot] &^= keyChanged
	if t.flags[slot]&keyExisted != 0 { // otherwise it needs no tombstone
		t.flags[slot] |= keyChanged
	}
	for c := range t.Cols {
		t.Cols[c].Clear(slot)
	}
}

// A run has a fixed cost of several allocations and a merge. Steps with fewer than minRunKeys keys
// therefore share one: their rows wait in the log, which each read scans, until it has maxLogged.
const minRunKeys, maxLogged = 64, 256

// Write ends the step, and adds its changes to the table.
func (t *KeyRows) Write() {
	if t.Len() < minRunKeys {
		t.writeToLog()
	} else {
		t.writeRun()
	}
	t.reset()
}

func (t *KeyRows) writeToLog() {
	r := t.runs
	for slot := range uint32(t.Len()) {
		if t.flags[slot]&keyChanged != 0 {
			r.log.cloneValues(r.log.add(t.Hash(slot), t.Key(slot), nil, t.step.Ops[slot]), t.Cols, slot)
		}
	}
	if r.log.Len() >= maxLogged {
		r.seal()
	}
}

func (t *KeyRows) writeRun() {
	r := t.runs
	r.seal() // the log is older
	m := borrowMerger()
	defer returnMerger(m)
	for from, to := 0, 0; from < t.Len(); from = to + 1 {
		for to = from; to < t.Len() && t.flags[to]&keyChanged != 0; {
			to++
		}
		m.AddHashed(&t.step, from, t.hashes32[from:to])
	}
	m.EndInput()
	var changes run
	r.rules.appendResult(&changes, m, t.step.Bytes()/int64(t.Len()))
	if changes.rows > 0 {
		r.push(changes)
	}
}

// reset removes all slots, whose strings would otherwise keep the blocks of merged runs alive.
func (t *KeyRows) reset() {
	s := &t.step
	s.KeyOffsets, s.KeyBytes, s.Ops = s.KeyOffsets[:1], s.KeyBytes[:0], s.Ops[:0]
	t.hashes, t.hashes32, t.flags = t.hashes[:0], t.hashes32[:0], t.flags[:0]
	for c := range t.Cols {
		t.Cols[c].Reset()
	}
}

// Slice is Runs.Slice.
func (t *KeyRows) Slice(lo, hi uint64, visit func(Row) error) (end uint64, err error) {
	return t.runs.Slice(lo, hi, visit)
}

// Export is Runs.Export.
func (t *KeyRows) Export() *Export { return t.runs.Export() }

// stepBuffers adapts KeyRows to evictor, for the memory that it keeps between steps. Its Runs
// account for the rows.
type stepBuffers KeyRows

// memory implements evictor.
func (b *stepBuffers) memory() usage {
	const slotBytes = 18 // a key offset, an op, both hashes and the flags
	n := int64(cap(b.step.KeyBytes) + slotBytes*cap(b.hashes) + 8*cap(b.probes))
	for c := range b.Cols {
		n += b.Cols[c].SlotBytes()
	}
	return usage{allocated: n}
}

// release implements evictor.
func (b *stepBuffers) release() {
	b.step.KeyOffsets, b.step.KeyBytes, b.step.Ops = []uint32{0}, nil, nil
	b.hashes, b.hashes32, b.flags, b.probes = nil, nil, nil, nil
	for c := range b.Cols {
		b.Cols[c].Release()
	}
}

// The buffers hold no rows between steps, so the other methods of evictor have nothing to do.
func (*stepBuffers) onCommit(uint64)  {}
func (*stepBuffers) shrink(int64) int { return 0 }
func (*stepBuffers) startPaging()     {}
