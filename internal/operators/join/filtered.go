package join

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// barrenRows finds the rows of an input of a join that fail the part of the condition which reads no other row, so that
// they have no match. They have to be stored, because rows of the other input may wait until they know that, but only
// without their texts.
//
// The stored text of any other row is not empty. Barren rows are thus known as such, and have no match either if a
// changed job has another condition.
type barrenRows struct {
	layout *rowstore.Rows
	tests  *pairTests // nil: there are none by the current condition
	pairs  []pair     // scratch
	rows   []int32
	slots  []uint32
}

// store stores the barren ones among new rows of an input, and returns the others in the memory of rows and slots.
func (b *barrenRows) store(
	in int, numbers pairNumbers, cols []objstate.Column, rows []int32, slots []uint32,
) ([]int32, []uint32) {
	if b == nil || b.tests == nil || len(rows) == 0 {
		return rows, slots
	}
	b.pairs, b.rows, b.slots = b.pairs[:0], b.rows[:0], b.slots[:0]
	for k, row := range rows {
		b.pairs = append(b.pairs, pair{probe: int32(k), row: row})
	}
	others, n := b.tests.match(in, numbers, b.pairs), 0
	for k, row := range rows {
		if n < len(others) && others[n].probe == int32(k) {
			rows[n], slots[n] = row, slots[k]
			n++
			continue
		}
		b.rows, b.slots = append(b.rows, row), append(b.slots, slots[k])
	}
	b.layout.PutNumbers(cols, b.rows, b.slots)
	strs := cols[b.layout.Texts].Strings
	for _, slot := range b.slots {
		strs[slot] = ""
	}
	return rows[:n], slots[:n]
}

// without removes the pairs whose stored row is barren, given the columns of its table.
func (b *barrenRows) without(pairs []pair, cols []objstate.Column) []pair {
	if b == nil {
		return pairs
	}
	strs := cols[b.layout.Texts].Strings
	return slices.DeleteFunc(pairs, func(p pair) bool { return p.stored != objstate.NoSlot && strs[p.stored] == "" })
}
