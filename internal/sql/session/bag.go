package session

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// A batch of a table or a result ends at either of these sizes.
const (
	batchRows  = 8192
	batchBytes = 1 << 20
)

// bag is a multiset of rows, which it consolidates from a changelog. Rows stay in the order of
// their first insertion.
//
// A row is the sequence of its values as elements of a struct, in their physical order.
type bag struct {
	schema  *arrow.Schema
	entries []entry
	index   map[string]int // into entries; nil if rows are only appended
	absent  int            // entries with a count of 0

	memory      *inline.Budget // may be nil
	bytes, held int64          // of the rows; charged to memory
	expanded    int64          // bytes of all copies of the rows, as batches returns them
}

// entryBytes is the memory of an entry apart from its row, including its place in the index or in a
// sort.
const entryBytes = 80

type entry struct {
	row   string
	count int64
}

func newBag(schema *arrow.Schema) *bag { return &bag{schema: schema, index: map[string]int{}} }

// add applies changes. signs is nil if all rows are inserts.
func (b *bag) add(rec arrow.RecordBatch, signs []int8) error {
	columns := make([]vector.Vector, rec.NumCols())
	for c := range columns {
		columns[c].Reset(rec.Column(c))
	}
	var row []byte
	for i := range int(rec.NumRows()) {
		row = encodeRow(row[:0], columns, i)
		at, known := b.index[string(row)]
		if !known {
			at = len(b.entries)
			b.entries = append(b.entries, entry{row: string(row)})
			b.bytes += int64(len(row)) + entryBytes
			if b.index != nil {
				b.index[b.entries[at].row] = at
			}
		} else if b.entries[at].count == 0 {
			b.absent--
		}
		e := &b.entries[at]
		sign := int64(1)
		if signs != nil {
			sign = int64(signs[i])
		}
		b.expanded += sign * int64(len(row))
		if e.count += sign; e.count == 0 {
			b.absent++
		}
	}
	if b.absent > len(b.entries)/2 {
		b.compact()
	}
	return b.memory.Resize(&b.held, max(b.bytes, b.expanded))
}

// count returns the number of rows, including duplicates.
func (b *bag) count() (rows int64) {
	for _, e := range b.entries {
		rows += e.count
	}
	return rows
}

func encodeRow(row []byte, columns []vector.Vector, i int) []byte {
	for c := range columns {
		row = columns[c].AppendElement(row, i)
	}
	return row
}

func (b *bag) compact() {
	b.entries, b.absent = slices.DeleteFunc(b.entries, func(e entry) bool { return e.count == 0 }), 0
	clear(b.index)
	b.bytes = 0
	for i, e := range b.entries {
		b.index[e.row], b.bytes = i, b.bytes+int64(len(e.row))+entryBytes
	}
}

// sort orders the rows by the columns from first on, which order describes. The bag takes no
// changes afterwards.
// It calls check often, which may panic.
func (b *bag) sort(first int, order []plan.Order, check func()) {
	type keyed struct {
		key string
		at  int // breaks ties, because a stable sort is several times slower
	}
	b.index = nil
	if order == nil {
		return
	}
	steps := 0
	step := func() {
		const checkEvery = 1 << 14
		steps++
		if steps%checkEvery == 0 {
			check()
		}
	}
	all := make([]keyed, len(b.entries))
	var key []byte
	for i, e := range b.entries {
		step()
		key = b.appendSortKey(key[:0], e.row, first, order)
		all[i] = keyed{string(key), i}
	}
	slices.SortFunc(all, func(x, y keyed) int {
		step()
		return cmp.Or(strings.Compare(x.key, y.key), x.at-y.at)
	})
	sorted := make([]entry, len(all))
	for i, k := range all {
		sorted[i] = b.entries[k.at]
	}
	b.entries = sorted
}

func (b *bag) appendSortKey(key []byte, row string, first int, order []plan.Order) []byte {
	for c := range first + len(order) {
		v, null, rest := types.NextElement(row)
		element := row[:len(row)-len(rest)]
		row = rest
		if c < first {
			continue
		}
		o := order[c-first]
		key = append(key, 0)
		if null != o.NullsFirst {
			key[len(key)-1] = 1
		}
		if t := b.schema.Field(c).Type; !null && types.HasSortKey(t) {
			v.Bytes = string(types.AppendSortKey(nil, t, v.Bytes))
			element = string(types.AppendElement(nil, types.Binary, v))
		} else if !null && types.LayoutOf(t) == types.Float && v.Float == 0 { // -0 ties with 0
			element = string(types.AppendElement(nil, t, types.Value{}))
		}
		key = append(key, element...)
		for i := len(key) - len(element); o.Descending && i < len(key); i++ {
			key[i] = ^key[i]
		}
	}
	return key
}

// batches returns the rows, each as often as it occurs.
func (b *bag) batches() iter.Seq[arrow.RecordBatch] {
	return func(yield func(arrow.RecordBatch) bool) {
		for rec := range b.signed(false) {
			if !yield(rec) {
				return
			}
		}
	}
}

// signed returns the rows with a positive count as inserts. With retractions, it first returns the
// rows with a negative count. The sign is the same for a whole batch.
func (b *bag) signed(retractions bool) iter.Seq2[arrow.RecordBatch, int8] {
	return func(yield func(arrow.RecordBatch, int8) bool) {
		builder := newRecordBuilder(b.schema)
		for _, sign := range []int8{-1, 1} {
			for _, e := range b.entries {
				for n := e.count * int64(sign); n > 0 && (retractions || sign > 0); n-- {
					builder.appendRow(e.row)
					if builder.full() && !yield(builder.record(), sign) {
						return
					}
				}
			}
			if builder.rows > 0 && !yield(builder.record(), sign) {
				return
			}
		}
	}
}

// recordBuilder builds batches whose memory belongs to the garbage collector.
type recordBuilder struct {
	*vector.Builder
	schema *arrow.Schema
	rows   int
}

func newRecordBuilder(schema *arrow.Schema) *recordBuilder {
	return &recordBuilder{Builder: vector.NewBuilder(schema), schema: schema}
}

func (r *recordBuilder) full() bool { return r.rows >= batchRows || r.StringBytes() >= batchBytes }

// appendRow decodes a row of a bag.
func (r *recordBuilder) appendRow(row string) {
	for c := range r.schema.NumFields() {
		v, null, rest := types.NextElement(row)
		if null {
			r.AppendNull(c)
		} else {
			r.Append(c, v)
		}
		row = rest
	}
	r.rows++
}

// appendRecord copies all rows of a batch.
func (r *recordBuilder) appendRecord(rec arrow.RecordBatch) {
	for c := range r.schema.NumFields() {
		v := vector.Of(rec.Column(c))
		for i := range v.Len {
			if v.IsNull(i) {
				r.AppendNull(c)
			} else {
				r.Append(c, v.Value(i))
			}
		}
	}
	r.rows += int(rec.NumRows())
}

// record returns the rows so far, and starts a new batch.
func (r *recordBuilder) record() arrow.RecordBatch {
	rec := array.NewRecordBatch(r.schema, r.Build(), int64(r.rows))
	r.rows = 0
	return rec
}
