package aggfunc

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// ranked selects the smallest or largest row by a key, whose last field is the
// result. It implements arg_min and arg_max, and is the general path for min, max, first and last.
//
// Over a changelog, the best row may be retracted, so ranked keeps a multiset of all keys.
type ranked struct {
	rowstore.KeyEncoder
	greatest bool
	value    operator.KeyFields // decodes the last field of a key
	signs    []int8
	values   *multiset // nil unless the input is a changelog of groups

	// With positioned, the position of a row ranks between its event time and its value.
	positioned bool
	rows       batch.Rows
	ends       []int // scratch for replaces
}

func newRanked(c call) (aggregate, error) {
	cols := []int{c.col}
	if c.By != "" {
		cols = []int{c.in.FieldIndices(c.By)[0], c.col}
	}
	keys, err := rowstore.NewKeyEncoder(c.in, c.byTime, cols...)
	keys.Verbatim = true
	r := &ranked{KeyEncoder: keys, greatest: c.greatest, positioned: c.usesPositions()}
	r.value.First = len(keys.Fields) - 1
	if c.AnyRowLeaves && c.Changelog {
		return &objectAgg{f: heapExtreme{r}}, err
	}
	if c.InFrames && c.Changelog {
		return &objectAgg{f: slidingExtreme{r}}, err
	}
	if c.Changelog {
		r.values = &multiset{keys: &r.KeyEncoder}
	}
	return r, err
}

// The accumulator is null if the group has no values, or if a change since the last emit may
// have replaced its best key.
func (a *ranked) accumulators() []arrow.Field {
	fields := []arrow.Field{{Name: "best", Type: arrow.BinaryTypes.Binary, Nullable: true}}
	if a.positioned {
		fields = append(fields, positionField())
	}
	return fields
}

func (a *ranked) Bind(b *batch.Batch) {
	a.KeyEncoder.Bind(b)
	a.signs, a.rows.Positions = b.Signs, b.Positions
}

// better reports whether key ranks before old.
func (a *ranked) better(key []byte, old string) bool {
	order := a.Compare(text.UnsafeString(key), old)
	if a.greatest {
		return order > 0
	}
	return order < 0
}

// offer stores the key of an append-only row in a slot, if it ranks before the best one.
func (a *ranked) offer(acc []objstate.Column, slot uint32, key []byte, position int64) {
	if acc[0].Valid[slot] && !a.replaces(acc, slot, key, position) {
		return
	}
	acc[0].Strings[slot], acc[0].Valid[slot] = string(key), true
	if a.positioned {
		operator.SetPosition(&acc[1], slot, position)
	}
}

func (a *ranked) replaces(acc []objstate.Column, slot uint32, key []byte, position int64) bool {
	best := acc[0].Strings[slot]
	if a.positioned && position != operator.PositionAt(&acc[1], slot) {
		a.ends, _ = a.Decoder.Split(key, a.ends[:0]) // it is a valid key
		if time := key[:a.ends[0]]; strings.HasPrefix(best, text.UnsafeString(time)) {
			return position > operator.PositionAt(&acc[1], slot) == a.greatest
		}
	}
	return a.better(key, best)
}

func (a *ranked) update(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		key := a.KeyEncoder.Of(rows[k])
		if key == nil {
			continue
		}
		if a.values != nil {
			a.count(acc, s, key, operator.SignAt(a.signs, rows[k]))
		} else {
			a.offer(acc, s, key, a.rows.Position(int(rows[k])))
		}
	}
}

// count inserts or retracts a key. The best key stays valid only if it ranks before this one.
func (a *ranked) count(acc []objstate.Column, slot uint32, key []byte, sign int64) {
	a.values.add(slot, key, sign)
	if best := acc[0].Strings[slot]; acc[0].Valid[slot] && (best == string(key) || a.better(key, best)) {
		acc[0].Clear(slot)
	}
}

func (a *ranked) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	if !from[0].Valid[j] {
		return true
	}
	position := int64(0)
	if a.positioned {
		position = operator.PositionAt(&from[1], j)
	}
	a.offer(acc, i, []byte(from[0].Strings[j]), position)
	return true
}

func (a *ranked) small() bool { return true }

// emit appends the stored result. Unlike emitAll, it does not read the multiset.
func (a *ranked) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if !acc[0].Valid[slot] {
		out.AppendNull(col)
		return
	}
	a.emitKey(acc[0].Strings[slot], out, col)
}

func (a *ranked) emitAll(acc []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	if a.values != nil {
		end := endOfValues(a.greatest)
		isStale := func(slot uint32) bool { return !acc[0].Valid[slot] }
		a.values.refreshAll(slots, isStale, func(uint32) []byte { return end }, func(slot uint32) { a.refresh(acc, slot) })
	}
	for _, slot := range slots {
		a.emit(acc, slot, out, col)
	}
}

// emitKey appends the last field of a key.
func (a *ranked) emitKey(key string, out *batch.Builder, col int) {
	a.value.Out, a.value.At = out, col-a.value.First
	if err := a.Decoder.AppendTo([]byte(key), &a.value); err != nil {
		panic(err) // impossible in a segment with a valid checksum
	}
}

// refresh reads the best key from the multiset.
func (a *ranked) refresh(acc []objstate.Column, slot uint32) {
	if c := a.values.end(slot, a.greatest); c.Valid() {
		acc[0].Strings[slot], acc[0].Valid[slot] = a.values.keyAt(&c), true
	}
}
