package join

import (
	"errors"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/plan"
)

// dynamicFilter is a join that compares the rows of one input with bounds that move, such as the result of
// a scalar subquery. RisingWave has an operator of the same name.
//
// The filtered side is sorted by the compared value. A retraction and an insert of the moving input have
// opposite effects on every row outside the range between their bounds, so both probe only that range. The
// join's condition still decides each pair, and reports its failures.
//
// An aggregate emits its retractions and its inserts in separate batches. The moving input is therefore
// held back until the next barrier, and the other input meanwhile meets the old bounds.
type dynamicFilter struct {
	*join
	bounds []*sortKeys
	held   []*batch.Batch
	rows   int // in held
}

// maxHeldRows is the number of held rows at which a dynamicFilter does not wait for the barrier.
const maxHeldRows = 1 << 15

// The sort keys of rows without a value. A null matches nothing. A row whose value cannot be computed
// fails together with the bounds that it meets, so it belongs to every range.
const (
	nullValue   = "\x00"
	failedValue = "\xff"
)

// keyRange is the inclusive range of the rows whose sort keys lie between lo and hi.
type keyRange struct{ lo, hi string }

// contains reports whether a suffix that is at least r.lo belongs to the range.
func (r keyRange) contains(suffix []byte) bool {
	return string(suffix[:min(len(suffix), len(r.hi))]) <= r.hi
}

// wholeKey is the ranges of a probe that is not restricted.
var wholeKey = []keyRange{{}}

func newDynamicFilter(j *join) (_ *dynamicFilter, err error) {
	f := &dynamicFilter{join: j}
	if j.state[1-j.dynamic.moving].sortKeys, err = newSortKeys(j, j.dynamic.value); err != nil {
		return nil, err
	}
	for _, e := range j.dynamic.bounds {
		keys, err := newSortKeys(j, e)
		if err != nil {
			return nil, err
		}
		f.bounds = append(f.bounds, keys)
	}
	return f, nil
}

// Batch implements Operator.
func (f *dynamicFilter) Batch(in int, b *batch.Batch, out operator.Collector) error {
	if in != f.dynamic.moving {
		return f.join.Batch(in, b, out)
	}
	f.held, f.rows = append(f.held, b), f.rows+b.Len()
	// The inserts that belong to retractions usually follow them, so wait for a batch without any.
	if f.rows >= 2*maxHeldRows || (f.rows >= maxHeldRows && !b.Retracts()) {
		return f.Flush(out)
	}
	return nil
}

// FlushSome implements operator.Flusher. A part of the held rows could not be paired.
func (f *dynamicFilter) FlushSome(operator.Collector) (more bool, err error) { return false, nil }

// FlushEarly implements operator.EarlyFlusher. Held rows do not refer to the state.
func (f *dynamicFilter) FlushEarly(operator.Collector) error { return nil }

// Flush implements operator.Flusher.
func (f *dynamicFilter) Flush(out operator.Collector) error {
	held := f.held
	f.held, f.rows = nil, 0
	defer func() {
		f.ranges = nil
		for _, b := range held {
			b.Release()
		}
	}()
	ranges, err := f.pairUp(held)
	if err != nil {
		return err
	}
	// Inserts come first, so that no degree is ever negative.
	for _, sign := range []int64{1, -1} {
		for i, b := range held {
			rows := slices.DeleteFunc(slices.Clone(operator.Selected(b, nil)), func(row int32) bool {
				return operator.SignAt(b.Signs, row) != sign
			})
			if len(rows) == 0 {
				continue
			}
			b.Retain()
			f.ranges = ranges[i]
			if err := f.join.Batch(f.dynamic.moving, batch.Select(b, rows), out); err != nil {
				return err
			}
		}
	}
	return nil
}

// boundsRow is a held row that has no partner yet.
type boundsRow struct {
	sign   int64
	bounds []string    // sort keys
	ranges *[]keyRange // its element of the result of pairUp
}

// pairUp pairs retractions with inserts of the same key. For each row of each batch, it returns the ranges
// that the row must probe, or nil if the row has no partner.
func (f *dynamicFilter) pairUp(held []*batch.Batch) ([][][]keyRange, error) {
	ranges := make([][][]keyRange, len(held))
	waiting := map[string][]boundsRow{} // by join key; all rows of a key have the same sign
	for i, b := range held {
		ranges[i] = make([][]keyRange, b.N)
		for _, keys := range f.bounds {
			if err := keys.bind(b); err != nil {
				return nil, err
			}
		}
		for _, row := range operator.Selected(b, nil) {
			x := boundsRow{sign: operator.SignAt(b.Signs, row), ranges: &ranges[i][row]}
			for _, keys := range f.bounds {
				x.bounds = append(x.bounds, string(keys.append(nil, row)))
			}
			if slices.Contains(x.bounds, nullValue) || slices.Contains(x.bounds, failedValue) {
				continue // it has no position among the values
			}
			key := string(b.Keys.At(int(row)))
			others := waiting[key]
			if len(others) == 0 || others[0].sign == x.sign {
				waiting[key] = append(others, x)
				continue
			}
			*x.ranges = rangesBetween(others[0].bounds, x.bounds)
			*others[0].ranges, waiting[key] = *x.ranges, others[1:]
		}
	}
	return ranges, nil
}

// rangesBetween returns disjoint ranges with the rows that may compare differently with two sets of bounds.
func rangesBetween(a, b []string) []keyRange {
	all := []keyRange{{failedValue, failedValue}}
	for i := range a {
		if a[i] != b[i] {
			all = append(all, keyRange{min(a[i], b[i]), max(a[i], b[i])})
		}
	}
	slices.SortFunc(all, func(x, y keyRange) int { return strings.Compare(x.lo, y.lo) })
	merged := all[:1]
	for _, r := range all[1:] {
		if last := &merged[len(merged)-1]; r.lo <= last.hi {
			last.hi = max(last.hi, r.hi)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

// rangesOf returns the ranges of the build side that a row of the current batch must probe.
func (j *join) rangesOf(row int32) []keyRange {
	if j.ranges == nil || j.ranges[row] == nil {
		return wholeKey
	}
	return j.ranges[row]
}

// prefetchRanges loads the start of each range that the batch will probe.
func (j *join) prefetchRanges() {
	var slots []uint32
	var starts []string
	for k, row := range operator.Selected(j.b, nil) {
		for _, r := range j.rangesOf(row) {
			slots, starts = append(slots, j.slots[k]), append(starts, r.lo)
		}
	}
	j.state[1-j.in].ordered.Prefetch(slots, func(i int) []byte { return []byte(starts[i]) })
}

// sortKeys evaluates an expression over one input, and encodes its values as sort keys.
type sortKeys struct {
	columns pairColumns
	program *kernel.Program
	values  *rowstore.Rows
	result  []arrow.Array // what values is bound to
	failed  []int32       // ascending
}

func newSortKeys(j *join, e plan.Expr) (_ *sortKeys, err error) {
	k := &sortKeys{columns: j.columnsFor(e)}
	if k.program, err = kernel.CompileWithin(j.limit, e, k.columns.schema); err != nil {
		return nil, err
	}
	k.values = rowstore.NewColumnar([]arrow.Field{{Type: k.program.Type(), Nullable: true}}, 0)
	return k, nil
}

// bind evaluates the expression for the rows of a batch.
func (k *sortKeys) bind(b *batch.Batch) error {
	cols := make([]arrow.Array, len(k.columns.from))
	for i, from := range k.columns.from {
		cols[i] = b.Cols[from.column]
	}
	values, err := k.program.Eval(cols, b.N)
	k.failed = nil
	if failures, ok := errors.AsType[*kernel.RowErrors](err); ok {
		k.failed = failures.Rows
	} else if err != nil {
		return err
	}
	release(k.result)
	k.result = append(k.result[:0], operator.Plain(values))
	k.values.Bind(k.result)
	return nil
}

// append appends the sort key of a row of the bound batch.
func (k *sortKeys) append(dst []byte, row int32) []byte {
	if _, failed := slices.BinarySearch(k.failed, row); failed {
		return append(dst, failedValue...)
	}
	value := k.values.Value(rowstore.Ref{At: uint32(row)}, 0)
	return rowstore.AppendSortKey(dst, k.program.Type(), value, false, true)
}
