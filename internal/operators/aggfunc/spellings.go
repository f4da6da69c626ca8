package aggfunc

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// distinctSpellings implements DISTINCT in group aggregation if equal values may be written
// differently. The row that retracts 1 month from a set may be the equal 30 days, which a running
// sum could not subtract. The same goes for 1.0 and 1.00.
//
// It therefore counts the spellings of each value, and the first in byte order represents them. The
// inner aggregate reads a changelog of these representatives.
type distinctSpellings struct {
	aggregate // reads a single-column batch
	schema    *arrow.Schema
	verbatim  rowstore.KeyEncoder
	values    entrySet // has no table in a Reader
	retracts  bool     // the input is a changelog; otherwise only the representative is stored

	// Scratch space for update.
	input     selection
	spellings []spelling
	encoded   []byte
	keys      []string // the changelog of representatives
	slots     []uint32
	signs     []int8
}

// spelling is one way to write a value.
type spelling struct {
	key  string
	rows int64
}

// spellingsColumn holds the spellings of a value in order. Each is a count, a length and a key.
const spellingsColumn = "spellings"

func spellingsSchema() segment.Schema {
	return segment.Schema{{Name: spellingsColumn, Type: types.Binary}}
}

func newDistinctSpellings(c call, keys rowstore.KeyEncoder) (aggregate, error) {
	encoder, err := rowkey.NewEncoder(keys.Fields)
	if err != nil {
		return nil, err
	}
	a := &distinctSpellings{
		schema:   arrow.NewSchema(keys.Fields, nil),
		verbatim: keys,
		values:   entrySet{col: c.col, encoder: encoder},
		retracts: c.Changelog,
	}
	c.in, c.col, c.Context = a.schema, 0, Context{Changelog: true}
	a.aggregate, err = c.build(c)
	return a, err
}

func (a *distinctSpellings) Bind(b *batch.Batch) {
	a.verbatim.Bind(b)
	a.values.Bind(b)
}

func (a *distinctSpellings) overflowing() overflowing { return overflowingOf(a.aggregate) }

func (a *distinctSpellings) update(acc []objstate.Column, rows []int32, slots []uint32) {
	a.input.reset()
	for k, row := range rows {
		if a.verbatim.Of(row) != nil {
			a.input.add(row, slots[k])
		}
	}
	rows, slots = a.input.rows, a.input.slots
	if len(rows) == 0 {
		return
	}
	v := &a.values
	v.entries = v.table.EnsureAll(slots, v.keys, rows, v.entries)
	for k, row := range rows {
		a.apply(slots[k], v.entries[k], text.UnsafeString(a.verbatim.Of(row)), operator.SignAt(v.signs, row))
	}

	// Several rows may share an entry, so none can be deleted earlier.
	unused := slices.DeleteFunc(v.entries, func(x uint32) bool { return v.table.Cols[0].Strings[x] != "" })
	slices.Sort(unused)
	for _, x := range slices.Compact(unused) {
		v.table.Delete(x)
	}
	a.updateInner(acc)
}

// apply inserts or retracts a spelling of the value in an entry.
func (a *distinctSpellings) apply(slot, entry uint32, key string, sign int64) {
	stored := &a.values.table.Cols[0].Strings[entry]
	a.spellings = decodeSpellings(a.spellings[:0], *stored)
	was := representative(a.spellings)
	if !a.retracts {
		if was != "" && was <= key {
			return
		}
		a.spellings = a.spellings[:0]
	}
	i := 0
	for i < len(a.spellings) && a.spellings[i].key < key {
		i++
	}
	if i == len(a.spellings) || a.spellings[i].key != key {
		a.spellings = slices.Insert(a.spellings, i, spelling{key: key})
	}
	a.spellings[i].rows += sign
	a.values.table.TouchOf(slot, entry)
	a.encoded = encodeSpellings(a.encoded[:0], a.spellings)
	*stored = string(a.encoded)
	if now := representative(a.spellings); now != was {
		a.queue(slot, was, -1)
		a.queue(slot, now, 1)
	}
}

func (a *distinctSpellings) queue(slot uint32, key string, sign int8) {
	if key != "" {
		a.keys, a.slots, a.signs = append(a.keys, key), append(a.slots, slot), append(a.signs, sign)
	}
}

// updateInner passes the queued changes to the inner aggregate.
func (a *distinctSpellings) updateInner(acc []objstate.Column) {
	if len(a.keys) == 0 {
		return
	}
	b := batch.New(a.schema, []arrow.Array{a.verbatim.Last(a.keys)}, len(a.keys), nil)
	defer b.Release()
	b.Signs = a.signs
	a.aggregate.Bind(b)
	a.aggregate.update(acc, operator.Iota(b.N), a.slots)
	clear(a.keys) // so that they can be freed
	a.keys, a.slots, a.signs = a.keys[:0], a.slots[:0], a.signs[:0]
}

// representative returns the first spelling that has rows, or "".
func representative(all []spelling) string {
	for _, s := range all {
		if s.rows > 0 {
			return s.key
		}
	}
	return ""
}

func encodeSpellings(dst []byte, all []spelling) []byte {
	for _, s := range all {
		if s.rows != 0 {
			dst = append(binary.AppendUvarint(binary.AppendVarint(dst, s.rows), uint64(len(s.key))), s.key...)
		}
	}
	return dst
}

func decodeSpellings(dst []spelling, encoded string) []spelling {
	for encoded != "" {
		header := []byte(encoded[:min(len(encoded), 2*binary.MaxVarintLen64)])
		rows, i := binary.Varint(header)
		length, j := binary.Uvarint(header[i:])
		dst = append(dst, spelling{encoded[i+j:][:length], rows})
		encoded = encoded[i+j:][length:]
	}
	return dst
}
