package aggfunc

import (
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// CountsDistinct reports whether a is count(DISTINCT x). Partial aggregates have no accumulator for
// it, because they stand only for rows that cannot change it; see Repeats.
func CountsDistinct(a plan.Agg) bool { return a.Func == plan.CountAgg && a.Distinct && a.Column != "" }

// Repeats finds the append-only rows that cannot change any count(DISTINCT x) of their group,
// because earlier rows had the same values and passed the same filters.
type Repeats struct {
	columns []*seenValues
	isNew   []bool // scratch for Separate
}

// NewRepeats returns the Repeats for the distinct counts among specs. It adds their filters to g,
// which computes the other aggregates. It returns nil if the operator might reject the first row
// with a value, and yet accept its repeats.
func (g *List) NewRepeats(specs []plan.Agg) *Repeats {
	r := &Repeats{}
	for _, a := range specs {
		if !CountsDistinct(a) {
			continue
		}
		f, err := g.filterFor(a.Filter, g.in)
		if err != nil || g.mayRejectRows() {
			return nil
		}
		col := g.in.FieldIndices(a.Column)[0]
		i := slices.IndexFunc(r.columns, func(s *seenValues) bool { return s.col == col && len(s.filters) < 64 })
		if i < 0 {
			s, err := newSeenValues(g.in.Field(col), col)
			if err != nil {
				return nil // opening the operator reports the error
			}
			i = len(r.columns)
			r.columns = append(r.columns, s)
		}
		r.columns[i].filters = append(r.columns[i].filters, f)
	}
	return r
}

// maxSafeDigits is the precision of the decimals that take 10^10 rows to overflow a sum.
const maxSafeDigits = 28

// mayRejectRows reports whether a sum could overflow with less than billions of rows in a group.
func (g *List) mayRejectRows() bool {
	for k, a := range g.specs {
		if g.checked[k] == nil {
			continue
		}
		t := g.in.Field(g.in.FieldIndices(a.Column)[0]).Type
		isSafe := types.IsInteger(t) && (a.Exact || t.ID() == arrow.INT32) // the sum has a wider type
		if d, ok := t.(*arrow.Decimal128Type); ok {
			isSafe = d.Precision <= maxSafeDigits
		}
		if !isSafe {
			return true
		}
	}
	return false
}

// Bind sets the batch for Separate. The List must have been bound to it.
func (r *Repeats) Bind(b *batch.Batch) {
	for _, s := range r.columns {
		s.bind(b)
	}
}

// Separate appends the rows that have a new value to firsts, and moves the n others and their slots
// to the front. A group is identified by a pane and a slot.
func (r *Repeats) Separate(pane uint32, rows []int32, slots []uint32, firsts []int32) (n int, _ []int32) {
	if len(r.columns) == 0 {
		return len(rows), firsts
	}
	r.isNew = append(r.isNew[:0], make([]bool, len(rows))...)
	for _, s := range r.columns {
		s.add(pane, rows, slots, r.isNew)
	}
	for k, row := range rows {
		if r.isNew[k] {
			firsts = append(firsts, row)
			continue
		}
		rows[n], slots[n] = row, slots[k]
		n++
	}
	return n, firsts
}

// Bytes estimates the memory for the values.
func (r *Repeats) Bytes() (n int64) {
	for _, s := range r.columns {
		n += int64(s.used)*seenBytes + s.idBytes
	}
	return n
}

// Reset forgets all values.
func (r *Repeats) Reset() {
	for _, s := range r.columns {
		s.reset()
	}
}

// seenValues holds the values of one column in each group: a hash table with linear probing.
type seenValues struct {
	col     int
	filters []*filter
	entries []seenValue // a power of two, of which at most half are used
	used    int

	// Values other than integers are numbered first. For integers, ids is nil.
	ids     *objstate.Table
	idBytes int64
	encoder *rowkey.Encoder

	// The bound batch.
	values  vector.Vector
	masks   []uint64 // see filterMasks; 0 for a null
	keys    rowkey.Column
	hashes  []uint64
	numbers []uint32 // scratch for add
}

type seenValue struct {
	group, value uint64
	filters      uint64 // that a row with the value has passed; 0 in an unused entry
}

const (
	seenBytes      = 72 // for each value, with its share of the unused entries
	minSeenEntries = 64
)

func newSeenValues(f arrow.Field, col int) (s *seenValues, err error) {
	s = &seenValues{col: col, entries: make([]seenValue, minSeenEntries)}
	if intDecoder(f.Type) == nil {
		s.ids = objstate.NewTable(nil)
		s.encoder, err = rowkey.NewEncoder([]arrow.Field{f})
	}
	return s, err
}

func (s *seenValues) bind(b *batch.Batch) {
	column := b.Cols[s.col]
	s.masks = filterMasks(s.filters, b.N, s.masks)
	if column.NullN() > 0 {
		for row := range s.masks {
			if column.IsNull(row) {
				s.masks[row] = 0
			}
		}
	}
	if s.ids == nil {
		s.values.Reset(column)
		return
	}
	s.encoder.Encode(b.Cols[s.col:s.col+1], b.N, &s.keys)
	s.hashes = rowkey.Hash(s.keys, s.hashes[:0])
}

// add inserts the values of some rows, and sets isNew[k] if rows[k] has changed the set.
func (s *seenValues) add(pane uint32, rows []int32, slots []uint32, isNew []bool) {
	if s.ids != nil {
		before := s.ids.Size()
		s.numbers = s.ids.Slots(s.hashes, s.keys, rows, s.numbers)
		s.idBytes += int64(s.ids.Size()-before) * int64(32+len(s.keys.Bytes)/len(s.hashes))
	}
	for k, row := range rows {
		mask := s.masks[row]
		if mask == 0 {
			continue
		}
		group := uint64(pane)<<32 | uint64(slots[k])
		var value uint64
		if s.ids != nil {
			value = uint64(s.numbers[k])
		} else {
			value = uint64(s.values.Ints[row])
		}
		e := s.find(group, value)
		if mask&^e.filters == 0 {
			continue
		}
		if e.filters == 0 {
			s.used++
		}
		isNew[k] = true
		*e = seenValue{group, value, e.filters | mask}
		if 2*s.used > len(s.entries) {
			s.grow()
		}
	}
}

// find returns the entry of a value, or the unused entry where it belongs.
func (s *seenValues) find(group, value uint64) *seenValue {
	const golden = 0x9e3779b97f4a7c15
	hi, lo := bits.Mul64(value^(group+1)*golden, golden)
	for i := hi ^ lo; ; i++ {
		e := &s.entries[i&uint64(len(s.entries)-1)]
		if (e.value == value && e.group == group) || e.filters == 0 {
			return e
		}
	}
}

func (s *seenValues) grow() {
	old := s.entries
	s.entries = make([]seenValue, 2*len(old))
	for _, e := range old {
		if e.filters != 0 {
			*s.find(e.group, e.value) = e
		}
	}
}

func (s *seenValues) reset() {
	if len(s.entries) > max(minSeenEntries, 16*s.used) { // a burst has passed
		s.entries = make([]seenValue, minSeenEntries)
	}
	clear(s.entries)
	s.used, s.idBytes = 0, 0
	if s.ids != nil {
		s.ids.Reset()
	}
}
