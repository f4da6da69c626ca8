package exchange

import (
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// newScatter returns a range partitioner on the key hash, given the start of each range.
func newScatter(starts []uint64) *batch.Scatter {
	var bounds []uint32
	for i := 1; i < len(starts); i++ {
		bounds = append(bounds, uint32(starts[i]))
	}
	return batch.NewScatter(bounds)
}

// router sorts rows by the group that owns their key. Only one goroutine may use it.
type router struct {
	ends   []uint64                // of the hash ranges, ascending
	owners []uint16                // of each range, as an index into groups
	groups []uint32                // ascending
	first  [1 << routerBits]uint16 // the first range that has hashes with these leading bits

	owner  []uint16 // of each row
	rows   []int32
	starts []int32
}

const routerBits = 10

func newRouter(st *pb.Stage) *router {
	r := &router{}
	for _, p := range st.Partitions {
		r.groups = append(r.groups, p.Group)
	}
	slices.Sort(r.groups)
	r.groups = slices.Compact(r.groups)
	for _, p := range st.Partitions {
		r.ends, r.owners = append(r.ends, p.Hi), append(r.owners, uint16(slices.Index(r.groups, p.Group)))
	}
	for top := range r.first {
		i, _ := slices.BinarySearch(r.ends, uint64(top)<<(32-routerBits)+1)
		r.first[top] = uint16(i)
	}
	r.starts = make([]int32, len(r.groups)+2)
	return r
}

// sort runs a counting sort, which is stable and so keeps the rows of a key in order.
func (r *router) sort(hashes []uint64) {
	r.owner, r.rows = slices.Grow(r.owner[:0], len(hashes))[:len(hashes)], slices.Grow(r.rows[:0], len(hashes))[:len(hashes)]
	clear(r.starts)
	for row, h := range hashes {
		x := rowkey.Hash32(h)
		i := r.first[x>>(32-routerBits)]
		for uint64(x) >= r.ends[i] {
			i++
		}
		r.owner[row] = r.owners[i]
		r.starts[r.owners[i]+2]++
	}
	for i := 2; i < len(r.starts); i++ {
		r.starts[i] += r.starts[i-1]
	}
	next := r.starts[1:] // each advances from the start of its group to the end
	for row, owner := range r.owner {
		r.rows[next[owner]] = int32(row)
		next[owner]++
	}
}

// rowsOf returns the rows of groups[i]. They are valid until the next sort.
func (r *router) rowsOf(i int) []int32 { return r.rows[r.starts[i]:r.starts[i+1]] }

// Keyer encodes and hashes the keys of rows. Only one goroutine may use it.
type Keyer struct {
	columns    []int
	encoder    *rowkey.Encoder
	dictionary rowkey.DictionaryEncoder // for a key that is a single dictionary column
	buffers    sync.Pool                // of *keyBuffer; the receiving lane returns them
}

type keyBuffer struct {
	keys   rowkey.Column
	hashes []uint64
}

// NewKeyer returns a keyer for rows with a schema, of which key lists the key columns.
func NewKeyer(schema *arrow.Schema, key []arrow.Field) (*Keyer, error) {
	encoder, err := rowkey.NewEncoder(key)
	k := &Keyer{encoder: encoder, buffers: sync.Pool{New: func() any { return new(keyBuffer) }}}
	for _, f := range key {
		k.columns = append(k.columns, schema.FieldIndices(f.Name)[0])
	}
	return k, err
}

// Keyed attaches keys and hashes to a batch without a selection. It takes ownership of b.
func (k *Keyer) Keyed(b *batch.Batch) *batch.Batch {
	buf := k.buffers.Get().(*keyBuffer)
	cols := make([]arrow.Array, len(k.columns))
	for i, c := range k.columns {
		cols[i] = b.Cols[c]
	}
	if len(cols) == 1 && cols[0].DataType().ID() == arrow.DICTIONARY {
		buf.hashes = k.dictionary.Encode(k.encoder, cols[0].(*array.Dictionary), &buf.keys, buf.hashes)
	} else {
		k.encoder.Encode(cols, b.N, &buf.keys)
		buf.hashes = rowkey.Hash(buf.keys, buf.hashes[:0])
	}
	return batch.Keyed(b, buf.keys, buf.hashes, func() { k.buffers.Put(buf) })
}
