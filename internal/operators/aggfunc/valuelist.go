package aggfunc

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
)

// valueList is a lazily sorted multiset of keys, or a set if distinct is true.
type valueList struct {
	distinct bool
	queue    bool // values are not sorted, and leave in the order in which they were added
	values   []string
	// length of the sorted prefix of values
	sorted int
	size   int
	seen   map[string]struct{} // only if distinct

	compare func(a, b string) int // nil if the keys sort by their bytes

	moved  bool                     // more values are in a table; see ExternalValues
	merged iter.Seq2[string, int64] // all values if some have moved; nil in a Reader
	marked bool                     // only during ExternalValues.MoveLarge
}

// each yields the values in order, with their copies. It may yield a value several times in a row.
func (l *valueList) each(yield func(v string, copies int64) bool) {
	if l.moved {
		l.merged(yield)
		return
	}
	for _, v := range l.all() {
		if !yield(v, 1) {
			return
		}
	}
}

// orderedBy makes l a list of the keys of an encoder, and returns it.
func (l *valueList) orderedBy(keys *rowstore.KeyEncoder) *valueList {
	if !keys.SortsByBytes() {
		l.compare = keys.Compare
	}
	return l
}

// search returns the position of v among sorted values, and reports whether it is there.
func (l *valueList) search(sorted []string, v string) (int, bool) {
	if l.compare == nil {
		return slices.BinarySearch(sorted, v)
	}
	return slices.BinarySearchFunc(sorted, v, l.compare)
}

func (l *valueList) add(v string) {
	if l.distinct {
		if _, ok := l.seen[v]; ok {
			return
		}
		if l.seen == nil {
			l.seen = map[string]struct{}{}
		}
		l.seen[v] = struct{}{}
	}
	l.values = append(l.values, v)
	l.size += len(v)
}

// apply adds or removes a value, unless it is nil.
func (l *valueList) apply(v []byte, sign int64) {
	switch {
	case v == nil:
	case sign > 0:
		l.add(string(v))
	default:
		l.remove(string(v))
	}
}

// remove removes one copy of a value.
func (l *valueList) remove(v string) {
	if l.queue {
		l.values[0] = ""
		l.values, l.size = l.values[1:], l.size-len(v)
	} else if i, ok := l.search(l.all(), v); ok {
		l.values = slices.Delete(l.values, i, i+1)
		l.sorted--
		l.size -= len(v)
	}
}

// all returns the values in order.
func (l *valueList) all() []string {
	if l.queue || l.sorted == len(l.values) {
		return l.values
	}
	// Merge the new values in from the back. There are often few, so avoid sorting all again.
	added := slices.Clone(l.values[l.sorted:])
	if l.compare == nil {
		slices.Sort(added)
	} else {
		slices.SortFunc(added, l.compare)
	}
	for k, end := len(added)-1, l.sorted; k >= 0; k-- {
		i, _ := l.search(l.values[:end], added[k])
		copy(l.values[i+k+1:], l.values[i:end])
		l.values[i+k], end = added[k], i
	}
	l.sorted = len(l.values)
	return l.values
}

// Append implements objstate.Object. It appends the length and the bytes of each value. No value is
// empty, so a length of zero can mark a list whose earlier values have moved.
func (l *valueList) Append(dst []byte) []byte {
	if l.moved {
		dst = append(dst, 0)
	}
	for _, v := range l.all() {
		dst = append(binary.AppendUvarint(dst, uint64(len(v))), v...)
	}
	return dst
}

// Size implements objstate.Object.
func (l *valueList) Size() int {
	each := 16
	if l.distinct {
		each = 48
	}
	return l.size + each*len(l.values)
}

func (l *valueList) merge(other accumulator) {
	l.moved = l.moved || other.(*valueList).moved
	for _, v := range other.(*valueList).values {
		l.add(v)
	}
}

func decodeList(encoded string, distinct bool) *valueList {
	l := &valueList{distinct: distinct}
	encoded, l.moved = strings.CutPrefix(encoded, "\x00")
	for len(encoded) > 0 {
		n, k := binary.Uvarint([]byte(encoded[:min(len(encoded), binary.MaxVarintLen64)]))
		l.add(encoded[k : k+int(n)])
		encoded = encoded[k+int(n):]
	}
	l.sorted = len(l.values)
	return l
}

func decodeQueue(encoded string) *valueList {
	l := decodeList(encoded, false)
	l.queue = true
	return l
}

// collect returns a column's values as a JSON array, ordered by event time (if any) and then by
// value.
type collect struct {
	rowstore.KeyEncoder
	all  []string // scratch for results
	json []byte
}

func newCollect(c call) (aggregate, error) {
	keys, err := rowstore.NewKeyEncoder(c.in, c.Timed, c.col)
	keys.Verbatim = true
	return &objectAgg{f: &collect{KeyEncoder: keys}, timed: c.Timed}, err
}

func (c *collect) decode(encoded string) accumulator {
	return decodeList(encoded, false).orderedBy(&c.KeyEncoder)
}

func (c *collect) add(to accumulator, row int32, sign int64) { to.(*valueList).apply(c.Of(row), sign) }

func (c *collect) result(of accumulator, out *batch.Builder, col int) {
	c.results([]accumulator{of}, out, col)
}

// results implements batchResults. It decodes all lists into a single Arrow array.
func (c *collect) results(of []accumulator, out *batch.Builder, col int) {
	c.all = c.all[:0]
	for _, l := range of {
		c.all = append(c.all, l.(*valueList).all()...)
	}
	values := c.Last(c.all)
	defer values.Release()
	clear(c.all) // so that they can be freed
	i, next := 0, text.JSONFormatter(values)
	for _, l := range of {
		n := len(l.(*valueList).values)
		if n == 0 {
			out.AppendNull(col)
			continue
		}
		c.json = append(c.json[:0], '[')
		for end := i + n; i < end; i++ {
			var err error
			if c.json, err = next(c.json, i); err != nil { // every column type has a JSON form
				panic(err)
			}
			c.json = append(c.json, ',')
		}
		c.json[len(c.json)-1] = ']'
		out.AppendBytes(col, c.json)
	}
}
