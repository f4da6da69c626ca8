package aggfunc

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// mode selects the most frequent value, so it needs all values. Equal values that are written
// differently count together, and the first of them is the result.
type mode struct {
	rowstore.KeyEncoder
	descending bool // ties go to the largest value
}

func newMode(c call) (aggregate, error) {
	keys, err := rowstore.NewKeyEncoder(c.in, false, c.col)
	keys.Verbatim = types.HasKeyForm(c.argType()) // 0 and -0 must be counted together
	m := &mode{keys, len(c.OrderBy) > 0 && c.OrderBy[0].Descending}
	if c.InWindow {
		return &objectAgg{f: listMode{m}}, err
	}
	return &groupMode{mode: m, values: multiset{keys: &m.KeyEncoder}}, err
}

// emitKey appends the value of a key, or null if the key is empty.
func (m *mode) emitKey(key string, out *batch.Builder, col int) {
	if key == "" {
		out.AppendNull(col)
	} else if err := m.Decoder.AppendTo([]byte(key), &operator.KeyFields{Out: out, At: col}); err != nil {
		panic(err) // impossible in a segment with a valid checksum
	}
}

// listMode is the mode of a window or a frame. Its accumulator is a valueList, which can be merged.
type listMode struct{ *mode }

func (m listMode) decode(encoded string) accumulator {
	return decodeList(encoded, false).orderedBy(&m.KeyEncoder)
}

func (m listMode) add(to accumulator, row int32, sign int64) { to.(*valueList).apply(m.Of(row), sign) }

func (m listMode) result(of accumulator, out *batch.Builder, col int) {
	var best, first string // first is the first of the current peers
	var most, n int64
	for v, copies := range of.(*valueList).each {
		if n == 0 || m.CompareValues(first, v) != 0 {
			first, n = v, 0
		}
		n += copies
		if n > most || (n == most && m.descending) {
			best, most = first, n
		}
	}
	m.emitKey(best, out, col)
}

func (m listMode) streamedKeys() *rowstore.KeyEncoder { return &m.KeyEncoder }

// groupMode is the mode of a group, whose values are in a multiset. A change reads the count of its
// own value only. The values are scanned if the mode falls to a count that another value may have.
type groupMode struct {
	*mode
	values multiset
	signs  []int8

	// Scratch space for update.
	changed []modeChange
	slots   []uint32
}

// modeChange is a value that a batch has added or removed.
type modeChange struct {
	row         int32
	slot, entry uint32
}

// The accumulators of a groupMode.
const (
	modeKey    = iota // null if the group has no values, or if the result is stale
	modeCount         // staleMode if the result is stale
	otherCount        // no other value is more frequent than this
)

const (
	modeColumn = "mode" // the name of modeKey
	staleMode  = -1
)

func (m *groupMode) accumulators() []arrow.Field {
	return []arrow.Field{
		modeKey:    {Name: modeColumn, Type: arrow.BinaryTypes.Binary, Nullable: true},
		modeCount:  {Name: "count", Type: types.Int64},
		otherCount: {Name: "other count", Type: types.Int64},
	}
}

func (m *groupMode) Bind(b *batch.Batch) {
	m.KeyEncoder.Bind(b)
	m.signs = b.Signs
}

func (m *groupMode) update(acc []objstate.Column, rows []int32, slots []uint32) {
	m.changed, m.slots = m.changed[:0], m.slots[:0]
	for k, row := range rows {
		if key := m.Of(row); key != nil {
			entry := m.values.add(slots[k], key, operator.SignAt(m.signs, row))
			m.changed = append(m.changed, modeChange{row, slots[k], entry})
		}
	}
	// In the order of the input, each value could load a block that the previous step has just evicted.
	if t := m.values.table; t.Loaded() > 0 {
		slices.SortFunc(m.changed, func(a, b modeChange) int {
			return cmp.Or(cmp.Compare(a.slot, b.slot), bytes.Compare(t.Suffix(a.entry), t.Suffix(b.entry)))
		})
	}
	for _, c := range m.changed {
		m.slots = append(m.slots, c.slot)
	}
	key := func(i int) string { return text.UnsafeString(m.Of(m.changed[i].row)) }
	at := func(i int) []byte { return m.peersOf(m.values.suffixOf(key(i))) }
	for from, to := range m.values.table.Steps(m.slots, at) {
		for i := from; i < to; i++ {
			slot, first, n := m.slots[i], key(i), m.values.table.Count(m.changed[i].entry)
			if !m.SortsByBytes() {
				peers := at(i)
				c := m.values.table.Seek(slot, peers)
				first, n = m.countPeers(&c, peers, false)
			}
			m.recount(acc, slot, key(i), first, n)
		}
		m.values.table.Shed()
	}
}

// peersOf returns the part of a suffix that all equal values share.
func (m *groupMode) peersOf(suffix []byte) []byte {
	if m.SortsByBytes() {
		return suffix
	}
	return suffix[:len(suffix)-len(m.FromSortable(suffix))]
}

// countPeers moves a cursor past the values with a prefix, and returns the key of the first of them
// in ascending order, and their number. The key is valid as long as its row.
func (m *groupMode) countPeers(c *objstate.Cursor, peers []byte, backward bool) (first string, n int64) {
	for t := m.values.table; c.Valid() && bytes.HasPrefix(t.Suffix(c.Row()), peers); {
		if n == 0 || backward {
			first = text.UnsafeString(m.FromSortable(t.Suffix(c.Row())))
		}
		n += t.Count(c.Row())
		if backward {
			c.Prev()
		} else {
			c.Next()
		}
	}
	return first, n
}

// recount records that the value of key now occurs n times, and is first written as first.
func (m *groupMode) recount(acc []objstate.Column, slot uint32, key, first string, n int64) {
	most, others := acc[modeCount].Ints[slot], &acc[otherCount].Ints[slot]
	order := 1 // positive if key wins a tie with the mode
	if acc[modeKey].Valid[slot] {
		order = m.CompareValues(acc[modeKey].Strings[slot], key)
		if m.descending {
			order = -order
		}
	}
	switch {
	case order == 0 && n < most && n <= *others:
		acc[modeKey].Clear(slot)
		acc[modeCount].Ints[slot] = staleMode
	case order == 0:
		m.set(acc, slot, first, n)
	case most == staleMode || n <= 0 || n < most || (n == most && order < 0):
		*others = max(*others, n)
	default:
		*others = max(*others, most)
		m.set(acc, slot, first, n)
	}
}

func (m *groupMode) set(acc []objstate.Column, slot uint32, key string, n int64) {
	if acc[modeKey].Strings[slot] != key {
		acc[modeKey].Strings[slot] = strings.Clone(key)
	}
	acc[modeKey].Valid[slot], acc[modeCount].Ints[slot] = true, n
}

func (m *groupMode) merge([]objstate.Column, uint32, []objstate.Column, uint32) bool {
	panic("aggfunc: the modes of groups are never merged")
}

// emit appends the stored result. Unlike emitAll, it does not read the multiset.
func (m *groupMode) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if !acc[modeKey].Valid[slot] {
		out.AppendNull(col)
		return
	}
	m.emitKey(acc[modeKey].Strings[slot], out, col)
}

func (m *groupMode) emitAll(acc []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	isStale := func(slot uint32) bool { return acc[modeCount].Ints[slot] == staleMode }
	at := func(uint32) []byte { return endOfValues(m.descending) }
	m.values.refreshAll(slots, isStale, at, func(slot uint32) { m.refresh(acc, slot) })
	for _, slot := range slots {
		m.emit(acc, slot, out, col)
	}
}

// refresh scans the values of a group, starting with the one that wins ties. It stops at a value that
// no other can outnumber, which is the first if all values differ.
func (m *groupMode) refresh(acc []objstate.Column, slot uint32) {
	limit, second := acc[otherCount].Ints[slot], int64(0)
	acc[modeCount].Ints[slot] = 0
	for c := m.values.end(slot, m.descending); c.Valid(); c.Shed() {
		first, n := m.countPeers(&c, m.peersOf(m.values.table.Suffix(c.Row())), m.descending)
		most := acc[modeCount].Ints[slot]
		second = max(second, min(n, most))
		if n > most {
			m.set(acc, slot, first, n)
		}
		if n >= limit {
			return
		}
	}
	acc[otherCount].Ints[slot] = second
}
