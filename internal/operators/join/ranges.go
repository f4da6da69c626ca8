package join

import (
	"bytes"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The first byte of the suffix of a row that has no interval. A null matches nothing. A row with an
// operand that cannot be computed fails together with the rows that it meets, so every probe reads
// it.
const (
	nullRow   = 0x00
	failedRow = 0xff
)

// keyRange is the rows from the suffix lo up to the last suffix that begins with hi. An empty hi is
// no limit.
type keyRange struct{ lo, hi []byte }

// contains reports whether a suffix that is at least r.lo belongs to the range.
func (r keyRange) contains(suffix []byte) bool {
	return bytes.Compare(suffix[:min(len(suffix), len(r.hi))], r.hi) <= 0
}

var (
	wholeKey   = []keyRange{{}}
	failedRows = keyRange{lo: []byte{failedRow}}
	// valuedRows has the rows between those with a null and those with a failure.
	valuedRows = keyRange{lo: []byte{nullRow + 1}, hi: []byte{failedRow - 1}}
)

// operands evaluates the operands of a rangeSide, and encodes their values as sort keys.
type operands struct {
	*rangeSide
	values []*operand

	// These describe the row of the last call of load.
	keys            [][]byte // by operand
	hasNull, failed bool
}

// operand is an expression over one input, with its values for the bound batch.
type operand struct {
	columns pairColumns
	program *kernel.Program
	values  *rowstore.Rows
	result  []arrow.Array // what values is bound to
	failed  []int32       // ascending
}

func newOperands(j *joinPlan, side int, limit kernel.Limit) (*operands, error) {
	o := &operands{rangeSide: &j.ranges.sides[side]}
	for _, e := range o.operands {
		v, err := newOperand(j, e, limit)
		if err != nil {
			return nil, err
		}
		o.values, o.keys = append(o.values, v), append(o.keys, nil)
	}
	return o, nil
}

func newOperand(j *joinPlan, e plan.Expr, limit kernel.Limit) (_ *operand, err error) {
	v := &operand{columns: j.columnsFor(e)}
	if v.program, err = kernel.CompileWithin(limit, e, v.columns.schema); err != nil {
		return nil, err
	}
	v.values = rowstore.NewColumnar([]arrow.Field{{Type: v.program.Type(), Nullable: true}}, 0)
	return v, nil
}

// bind evaluates the operands for the rows of a batch. o may be nil.
func (o *operands) bind(b *batch.Batch) error {
	for i := 0; o != nil && i < len(o.values); i++ {
		if err := o.values[i].bind(b); err != nil {
			return err
		}
	}
	return nil
}

func (v *operand) bind(b *batch.Batch) error {
	cols := make([]arrow.Array, len(v.columns.from))
	for i, from := range v.columns.from {
		cols[i] = b.Cols[from.column]
	}
	values, err := v.program.Eval(cols, b.N)
	v.failed = nil
	if failures, ok := errors.AsType[*kernel.RowErrors](err); ok {
		v.failed = failures.Rows
	} else if err != nil {
		return err
	}
	release(v.result)
	v.result = append(v.result[:0], operator.Plain(values))
	v.values.Bind(v.result)
	return nil
}

// load encodes the operands of a row of the bound batch.
func (o *operands) load(row int32) {
	o.hasNull, o.failed = false, false
	for i, v := range o.values {
		if _, failed := slices.BinarySearch(v.failed, row); failed {
			o.failed = true
			return
		}
		value := v.values.Value(rowstore.Ref{At: uint32(row)}, 0)
		o.keys[i] = rowstore.AppendSortKey(o.keys[i][:0], v.program.Type(), value, false, true)
		o.hasNull = o.hasNull || o.keys[i][0] == nullRow
	}
}

// appendPosition appends the part of a row's suffix that precedes its fingerprint.
func (o *operands) appendPosition(dst []byte, row int32) []byte {
	o.load(row)
	switch {
	case o.failed:
		return append(dst, failedRow)
	case o.hasNull:
		return append(dst, nullRow)
	case o.hasIntervals():
		return appendInterval(dst, o.keys[o.low], o.keys[o.high])
	}
	return append(dst, o.keys[0]...)
}

// rangeFinder finds the ranges that the probes of a join read.
type rangeFinder struct {
	// moves has the ranges of each row of the batch while a dynamicFilter flushes. They are nil for
	// a row that is not half of an update.
	moves [][]keyRange

	// The levels of an interval index, for one key during one batch.
	levels                 []int
	levelSlot, levelSerial uint32

	found  []keyRange // scratch
	bounds []byte     // likewise
}

// readsRanges reports whether the build side of the current batch is sorted.
func (j *join) readsRanges() bool { return j.isSorted(1 - j.in) }

// rangesFor returns the ranges of the build side that a row of the current batch must probe. They
// are disjoint, and valid until the next call.
func (j *join) rangesFor(row int32, slot uint32) []keyRange {
	if !j.readsRanges() {
		return wholeKey
	}
	f, probe, build := &j.finder, j.state[j.in].operands, j.state[1-j.in].operands
	if f.moves != nil && f.moves[row] != nil {
		return f.moves[row]
	}
	f.found = f.found[:0]
	probe.load(row)
	switch {
	case probe.failed:
		return wholeKey
	case probe.hasNull:
		// Only a failure is possible.
	case build.hasIntervals():
		j.findOverlaps(slot, probe.keys[probe.low], probe.keys[probe.high])
	default:
		r := valuedRows
		if probe.low != unbounded {
			r.lo = probe.keys[probe.low]
		}
		if probe.high != unbounded {
			r.hi = probe.keys[probe.high]
		}
		f.found = append(f.found, r)
	}
	if build.mayFail {
		f.found = append(f.found, failedRows)
	}
	return f.found
}

// findOverlaps adds a range for each level of the build side's interval index.
func (j *join) findOverlaps(slot uint32, low, high []byte) {
	f := &j.finder
	if f.levelSlot != slot || f.levelSerial != j.serial {
		f.levels = appendLevels(f.levels[:0], j.state[1-j.in].ordered, slot)
		f.levelSlot, f.levelSerial = slot, j.serial
	}
	f.bounds = f.bounds[:0]
	for _, level := range f.levels {
		start := len(f.bounds)
		f.bounds = appendEarliestLow(append(f.bounds, byte(1+level)), level, low)
		middle := len(f.bounds)
		f.bounds = append(append(f.bounds, byte(1+level)), high...)
		f.found = append(f.found, keyRange{f.bounds[start:middle], f.bounds[middle:]})
	}
}

// prefetchRanges loads the start of each range that the batch will probe.
func (j *join) prefetchRanges() {
	build := j.state[1-j.in]
	if build.ordered.IsResident() { // small keys are read as a whole, and cursors search the others
		build.ordered.Prefetch(j.slots, nil)
		return
	}
	if build.operands.hasIntervals() { // the ranges depend on the rows
		build.ordered.PrefetchAll(j.slots)
		return
	}
	var slots []uint32
	var starts [][]byte
	for k, row := range operator.Selected(j.b, nil) {
		for _, r := range j.rangesFor(row, j.slots[k]) {
			slots, starts = append(slots, j.slots[k]), append(starts, bytes.Clone(r.lo))
		}
	}
	build.ordered.Prefetch(slots, func(i int) []byte { return starts[i] })
}
