package join

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// dynamicFilter is a join that compares the rows of one input with bounds that move, such as the result of
// a scalar subquery. RisingWave has an operator of the same name.
//
// It narrows the ranges of a rangePlan. A retraction and an insert of the moving input have
// opposite effects on every row outside the range between their bounds, so both probe only that
// range.
//
// An aggregate emits its retractions and its inserts in separate batches. The moving input is therefore
// held back until the next barrier, and the other input meanwhile meets the old bounds.
//
// It is a mode of the join rather than an operator of its own, so that outer joins, correlated
// subqueries and failing expressions behave as in any join.
type dynamicFilter struct {
	*join
	held []*batch.Batch
	rows int // in held
}

// maxHeldRows is the number of held rows at which a dynamicFilter does not wait for the barrier.
const maxHeldRows = 1 << 15

// Batch implements Operator.
func (f *dynamicFilter) Batch(in int, b *batch.Batch, out operator.Collector) error {
	if in != f.ranges.moving {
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
		f.finder.moves = nil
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
			f.finder.moves = ranges[i]
			if err := f.join.Batch(f.ranges.moving, batch.Select(b, rows), out); err != nil {
				return err
			}
		}
	}
	return nil
}

// boundsRow is a held row that has no partner yet.
type boundsRow struct {
	sign   int64
	bounds [][]byte    // sort keys
	ranges *[]keyRange // its element of the result of pairUp
}

// pairUp pairs retractions with inserts of the same key. For each row of each batch, it returns the ranges
// that the row must probe, or nil if the row has no partner.
func (f *dynamicFilter) pairUp(held []*batch.Batch) ([][][]keyRange, error) {
	ranges := make([][][]keyRange, len(held))
	bounds := f.state[f.ranges.moving].operands
	waiting := map[string][]boundsRow{} // by join key; all rows of a key have the same sign
	for i, b := range held {
		ranges[i] = make([][]keyRange, b.N)
		if err := bounds.bind(b); err != nil {
			return nil, err
		}
		for _, row := range operator.Selected(b, nil) {
			bounds.load(row)
			if bounds.hasNull || bounds.failed {
				continue // it has no position among the values
			}
			x := boundsRow{sign: operator.SignAt(b.Signs, row), ranges: &ranges[i][row]}
			for _, key := range bounds.keys {
				x.bounds = append(x.bounds, bytes.Clone(key))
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

// rangesBetween returns disjoint ranges with the rows that may compare differently with two sets of
// bounds.
func rangesBetween(a, b [][]byte) (merged []keyRange) {
	var all []keyRange
	for i := range a {
		switch bytes.Compare(a[i], b[i]) {
		case -1:
			all = append(all, keyRange{a[i], b[i]})
		case 1:
			all = append(all, keyRange{b[i], a[i]})
		}
	}
	slices.SortFunc(all, func(x, y keyRange) int { return bytes.Compare(x.lo, y.lo) })
	for _, r := range all {
		last := len(merged) - 1
		if last < 0 || !merged[last].contains(r.lo) {
			merged = append(merged, r)
		} else if !merged[last].contains(r.hi) {
			merged[last].hi = r.hi
		}
	}
	return append(merged, failedRows)
}
