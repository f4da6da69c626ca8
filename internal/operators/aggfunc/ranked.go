package aggfunc

import (
	"bytes"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// ranked returns a value of the first or last row in an order: it is arg_min and arg_max, and over a
// changelog also min, max, first and last. The values that decide, and the one to return, are encoded
// as a key whose bytes sort like them.
//
// Over a changelog, all values are kept with their number, since the best one may be retracted. The next
// one is then searched among them when the result is emitted.
type ranked struct {
	rowstore.KeyEncoder // of the columns that decide, and of the value to return
	greatest            bool
	keepAll             bool               // the rows are a changelog
	value               operator.KeyFields // passes on the last field of a code
	signs               []int8
	values              *objstate.Entries // nil unless keepAll
}

// newRanked returns the implementation of a function for input with the given schema.
func newRanked(a plan.Agg, in *arrow.Schema, changelog bool) (*ranked, error) {
	r := &ranked{
		keepAll:  changelog,
		greatest: a.Func == plan.MaxAgg || a.Func == plan.LastAgg || a.Func == plan.ArgMaxAgg,
	}
	var cols []int
	if a.Func == plan.ArgMinAgg || a.Func == plan.ArgMaxAgg {
		cols = append(cols, in.FieldIndices(a.By)[0])
	}
	cols = append(cols, in.FieldIndices(a.Column)[0])
	var err error
	r.KeyEncoder, err = rowstore.NewKeyEncoder(in, a.Func == plan.FirstAgg || a.Func == plan.LastAgg, cols...)
	r.value.First = len(r.Fields) - 1
	return r, err
}

// The best value is null if there is none, and between flushes also if it must be searched.
func (a *ranked) accumulators() []arrow.Field {
	return []arrow.Field{{Name: "best", Type: arrow.BinaryTypes.Binary, Nullable: true}}
}

func (a *ranked) Bind(b *batch.Batch) {
	a.KeyEncoder.Bind(b)
	a.signs = b.Signs
}

// better reports whether a value replaces another one.
func (a *ranked) better(code []byte, old string) bool {
	if a.greatest {
		return string(code) > old
	}
	return string(code) < old
}

func (a *ranked) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	best, valid := acc[0].Strings, acc[0].Valid
	for k, s := range slots {
		code := a.KeyEncoder.Of(rows[k])
		if code == nil {
			continue
		}
		if a.keepAll {
			a.count(acc, s, code, operator.SignAt(a.signs, rows[k]))
		} else if !valid[s] || a.better(code, best[s]) {
			best[s], valid[s] = string(code), true
		}
	}
}

// count changes the number of rows with a value.
func (a *ranked) count(acc []objstate.Column, slot uint32, code []byte, sign int64) {
	best, valid := acc[0].Strings, acc[0].Valid
	first := a.values.Count(slot) == 0
	x := a.values.Put(slot, code)
	n := &a.values.Cols[0].Ints[x]
	*n += sign
	switch {
	case *n == 0:
		a.values.Delete(x)
		if valid[slot] && best[slot] == string(code) {
			best[slot], valid[slot] = "", false
		}
	case *n > 0 && (first || valid[slot] && a.better(code, best[slot])):
		best[slot], valid[slot] = string(code), true
	}
}

func (a *ranked) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	best, valid := acc[0].Strings, acc[0].Valid
	if other := from[0].Strings[j]; from[0].Valid[j] && (!valid[i] || a.better([]byte(other), best[i])) {
		best[i], valid[i] = other, true
	}
	return true
}

func (a *ranked) Small() bool { return true }

func (a *ranked) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if !acc[0].Valid[slot] && a.keepAll {
		a.search(acc, slot)
	}
	if !acc[0].Valid[slot] {
		out.AppendNull(col)
		return
	}
	a.value.Out, a.value.At = out, col-a.value.First
	if err := a.Decoder.AppendTo([]byte(acc[0].Strings[slot]), &a.value); err != nil {
		panic(err) // impossible in a segment with a valid checksum
	}
}

// search finds the best of a key's values.
func (a *ranked) search(acc []objstate.Column, slot uint32) {
	var best []byte
	for x := range a.values.Of(slot) {
		code := a.values.Suffix(x)
		if a.values.Cols[0].Ints[x] > 0 && (best == nil || bytes.Compare(code, best) > 0 == a.greatest) {
			best = code
		}
	}
	if best != nil {
		acc[0].Strings[slot], acc[0].Valid[slot] = string(best), true
	}
}
