package rank

import (
	"bytes"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// rankBounds rejects most rows of an append-only input without reading the table. It knows only the
// rows that each key has had since it came into memory. A row that follows N of these cannot enter
// the result.
type rankBounds struct {
	n           int
	ties, dense bool
	keys        *objstate.Keys
	order       *rowstore.Order
	abbreviator *abbreviator
	bounds      []keyBound // by key slot; valid if the key is marked as cached
	bytes       int64

	// Scratch space.
	all     operator.Selection
	slots   []uint32
	sortKey []byte
}

// keyBound is the bound of one key.
type keyBound struct {
	least  []int64 // abbreviated keys
	sorted int     // how many of these, at most N, are ascending and distinct if ranks are dense
	tied   int     // the number of admitted rows whose abbreviated key was the threshold
	cutoff *cutoff // nil unless there have been more than N such rows
}

// cutoff decides among rows that their abbreviated keys cannot tell apart, such as URLs with a
// common prefix. After each N admitted rows, the worst of these becomes the limit.
type cutoff struct{ limit, worst []byte } // sort keys; limit may be nil

func newRankBounds(n *operator.Node, keys *objstate.Keys, order *rowstore.Order) *rankBounds {
	spec := n.Spec.Top
	r := &rankBounds{n: spec.N, ties: spec.Ties, dense: spec.Dense, keys: keys, order: order}
	r.abbreviator = newAbbreviator(spec, n.In[0])
	keys.AddSidecar(r)
	return r
}

// FilterColumns implements operator.RuntimeFilter.
func (r *rankBounds) FilterColumns() []int { return r.abbreviator.columns() }

// Prefilter implements operator.RuntimeFilter. It drops rows beyond their key's threshold.
func (r *rankBounds) Prefilter(b *batch.Batch, dst []int32) []int32 {
	rows := r.all.Of(b)
	abbrevs := r.abbreviator.of(b, rows)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	for k, slot := range r.slots {
		if abbrevs[k] <= r.threshold(slot) {
			dst = append(dst, rows[k])
		}
	}
	return dst
}

// admit appends those of some rows of b that may enter the result to dst, which may be rows[:0].
// The caller must store them.
func (r *rankBounds) admit(b *batch.Batch, rows, dst []int32) []int32 {
	abbrevs := r.abbreviator.of(b, rows)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	// The whole batch tightens the bounds first, so that fewer of its rows are stored in vain.
	for k, slot := range r.slots {
		if abbrevs[k] < r.threshold(slot) {
			r.add(slot, abbrevs[k])
		}
	}
	r.order.Rows.Bind(b.Cols)
	r.order.Bind(b, nil)
	for k, slot := range r.slots {
		threshold := r.threshold(slot)
		if abbrevs[k] < threshold || (abbrevs[k] == threshold && (r.ties || r.admitTied(slot, rows[k]))) {
			dst = append(dst, rows[k])
		}
	}
	return dst
}

func (r *rankBounds) threshold(slot uint32) int64 {
	if !r.keys.Cached(slot) || r.bounds[slot].sorted < r.n {
		return math.MaxInt64
	}
	return r.bounds[slot].least[r.n-1]
}

// boundOf returns the bound of a key, which starts empty.
func (r *rankBounds) boundOf(slot uint32) *keyBound {
	if !r.keys.Cached(slot) {
		r.Forget(slot)
		r.keys.MarkCached(slot)
	}
	return operator.Element(&r.bounds, slot)
}

// add records an abbreviated key that is less than the threshold. Inserting each into a sorted list
// would take quadratic time for a large N, so the threshold falls only when the list has grown by a
// quarter.
func (r *rankBounds) add(slot uint32, abbrev int64) {
	x := r.boundOf(slot)
	held := cap(x.least)
	x.least = append(x.least, abbrev)
	r.bytes += 8 * int64(cap(x.least)-held)
	if len(x.least) < r.n || len(x.least) <= x.sorted+x.sorted/4 {
		return
	}
	slices.Sort(x.least)
	if r.dense {
		x.least = slices.Compact(x.least)
	}
	x.sorted = min(len(x.least), r.n)
	x.least = x.least[:x.sorted]
}

// admitTied reports whether a bound row whose abbreviated key equals the threshold may enter the
// result.
func (r *rankBounds) admitTied(slot uint32, row int32) bool {
	x := r.boundOf(slot)
	if x.tied < r.n {
		x.tied++
		return true
	}
	if x.cutoff == nil {
		x.cutoff = &cutoff{}
	}
	c := x.cutoff
	r.sortKey = r.order.AppendKey(r.sortKey[:0], rowstore.Ref{At: uint32(row)})
	if c.limit != nil && bytes.Compare(r.sortKey, c.limit) >= 0 {
		return false
	}
	r.bytes -= c.bytes()
	if bytes.Compare(r.sortKey, c.worst) > 0 {
		c.worst = append(c.worst[:0], r.sortKey...)
	}
	if x.tied++; x.tied%r.n == 0 {
		c.limit, c.worst = c.worst, c.limit[:0]
	}
	r.bytes += c.bytes()
	return true
}

func (c *cutoff) bytes() int64 {
	if c == nil {
		return 0
	}
	return int64(cap(c.limit) + cap(c.worst))
}

// Bytes implements objstate.Sidecar.
func (r *rankBounds) Bytes() int64 { return r.bytes }

// Forget implements objstate.Sidecar.
func (r *rankBounds) Forget(slot uint32) {
	if int(slot) < len(r.bounds) {
		x := &r.bounds[slot]
		r.bytes -= 8*int64(cap(x.least)) + x.cutoff.bytes()
		*x = keyBound{}
	}
}
