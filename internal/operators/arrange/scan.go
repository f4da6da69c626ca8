package arrange

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// These are the values of plan.CauseColumn, besides the positions of the dimensions.
const (
	causeReplay = -1 // a backfill has emitted the row, which joins the old rows of all dimensions
	causeChange = 0  // the row is a change: a retraction joins the old rows of the remaining dimensions, an insert the new
)

var causeField = arrow.Field{Name: plan.CauseColumn, Type: types.Int32}

// The rows of a delta join begin with these columns.
const causeAt, carriedAt, ownColumns = 0, 1, 2

func causesOf(b *batch.Batch) []int32 { return b.Cols[causeAt].(*array.Int32).Int32Values() }

// bindScan returns the result of an operator that emits the columns plan.Node.Project of its first input, an
// import. Its other inputs have only keys and causes.
func bindScan(n *plan.Node, in []operator.RowType) (out operator.RowType, err error) {
	fields, names, err := selectFields(n.Project, in[0])
	if err != nil {
		return out, err
	}
	out.Columns = arrow.NewSchema(slices.Concat([]arrow.Field{causeField, carriedField}, fields), nil)
	out.Reads = [][]string{names}
	for _, keys := range in[1:] {
		if keys.Columns.Field(causeAt).Name != plan.CauseColumn {
			return out, errors.New("its inputs must belong to a delta join")
		}
		out.Reads = append(out.Reads, keys.Names())
	}
	if key, ok := operator.ProjectKey(in[0].Key, func(column string) []string { return namesOf(n.Project, column) }); ok {
		out.Partitioning = operator.PartitionedBy(key)
	}
	return out, nil
}

// scanner is the common part of the operators that emit rows of their index.
type scanner struct {
	operator.Forward
	*index
	out      *rowstore.ChangeBuilder
	ranges   []rowkey.Range
	selected []int32
}

func newScanner(n *operator.Node, lane operator.Lane) (s scanner, err error) {
	s = scanner{out: rowstore.NewChangeBuilder(n.Out), ranges: lane.Store.Ranges()}
	s.index, err = newIndex(n, lane)
	return s, err
}

// emit emits copies of a stored row, or retracts them if their number is negative. The stored row has the key of
// a row of the last prefetch.
func (s *scanner) emit(hash uint64, row int32, stored objstate.StoredRow, copies int64, cause int32,
	out operator.Collector) error {
	for range max(copies, -copies) {
		invalid, err := s.appendRow(s.out.Builder, ownColumns, row, stored)
		if err != nil {
			return err
		}
		s.out.AppendInt(causeAt, int64(cause))
		appendCarried(s.out.Builder, carriedAt, invalid)
		if err := s.out.Add(signOf(copies), 0, hash, s.keys.At(int(row)), out); err != nil {
			return err
		}
	}
	return nil
}

func signOf(copies int64) int8 { return int8(max(-1, min(1, copies))) }

// emitRows emits a version of the rows of some keys. causeOf gets their index among the keys.
func (s *scanner) emitRows(hashes []uint64, keys rowkey.Column, rows []int32, v version, causeOf func(row int32) int32,
	isDistinct bool, out operator.Collector) (err error) {
	for _, row := range rows {
		s.wantRows(row, v)
	}
	s.prefetch(hashes, keys, true)
	var row int32
	visit := func(stored objstate.StoredRow, copies int64) error {
		if isDistinct {
			copies = 1
		}
		return s.emit(hashes[row], row, stored, copies, causeOf(row), out)
	}
	for _, row = range rows {
		if err := s.each(row, v, visit); err != nil {
			return err
		}
	}
	return nil
}

// answer emits a version of the rows for the keys in b, with their causes. It releases b.
func (s *scanner) answer(b *batch.Batch, v version, isDistinct bool, out operator.Collector) error {
	defer b.Release()
	if err := s.open(v != oldRows); err != nil {
		return err
	}
	causes := causesOf(b)
	causeOf := func(row int32) int32 { return causes[row] }
	s.selected = operator.Selected(b, s.selected)
	for rows := range s.versions.Steps(s.selected) {
		if err := s.emitRows(b.Hashes, b.Keys, rows, v, causeOf, isDistinct, out); err != nil {
			return err
		}
	}
	return s.out.Flush(out)
}

// ChangedKeysKind emits, at each barrier, the keys of a dimension whose rows have changed in a way that concerns
// its join. Its input is an import. plan.Node.Project has the key, and the other columns that the join reads.
type ChangedKeysKind struct{ operator.Stateless }

// Bind implements Kind.
func (ChangedKeysKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	return bindScan(n, in)
}

// Open implements Kind.
func (ChangedKeysKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	s, err := newScanner(n, lane)
	return &changedKeys{scanner: s, spec: n.Spec.Delta}, err
}

// changedKeys is the operator of ChangedKeysKind.
type changedKeys struct {
	scanner
	spec *plan.DeltaSpec
}

// Batch implements Operator. An import sends no rows.
func (*changedKeys) Batch(_ int, b *batch.Batch, _ operator.Collector) error {
	b.Release()
	return nil
}

// EmitStep implements operator.Stepper. One row stands for each key.
func (c *changedKeys) EmitStep(out operator.Collector) error {
	err := c.visitChanges(c.ranges, func(hashes []uint64, keys rowkey.Column, rows []int32) error {
		for _, row := range rows {
			if emitsPairs(c.spec.How) {
				c.wantRows(row, changedRows)
			} else {
				c.wantPresence(row, changedRows)
			}
		}
		c.prefetch(hashes, keys, false)
		for _, row := range rows {
			stored, hasChanged := c.changeOf(row)
			if !hasChanged || c.hasNull(keys.At(int(row))) {
				continue
			}
			if err := c.emit(hashes[row], row, stored, 1, int32(c.spec.Position), out); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.out.Flush(out)
}

var errFound = errors.New("found")

// changeOf reports whether the rows of a key have changed for the join, and returns one of them.
func (c *changedKeys) changeOf(row int32) (found objstate.StoredRow, ok bool) {
	if emitsPairs(c.spec.How) {
		err := c.each(row, changedRows, func(stored objstate.StoredRow, _ int64) error {
			found = stored
			return errFound
		})
		return found, err != nil
	}
	was, hadRows := c.first(row, oldRows)
	now, hasRows := c.first(row, newRows)
	if hadRows {
		return was, !hasRows
	}
	return now, hasRows
}

// ReferrersKind finds the rows that refer to changed keys. Its first input is an import by the referring columns,
// and the others have such keys. It emits the columns plan.Node.Project of each distinct row.
//
// It reads the old rows. Those include all rows that are kept, and a row that is new joins the new dimensions anyway.
type ReferrersKind struct{ operator.Stateless }

// Bind implements Kind.
func (ReferrersKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	return bindScan(n, in)
}

// Open implements Kind.
func (ReferrersKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	s, err := newScanner(n, lane)
	return &referrers{s}, err
}

// referrers is the operator of ReferrersKind.
type referrers struct{ scanner }

// Batch implements Operator.
func (r *referrers) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	return r.answer(b, oldRows, true, out)
}

// AddReads implements operator.KeyReader.
func (r *referrers) AddReads(_ int, p *objstate.Prefetch) { p.AddImport(r.table.Old(), true) }

// FactsKind begins a delta join. Its first input is an import of the facts, whose columns plan.Node.Project it
// emits: their changes at each barrier, and before that the kept rows of the keys on its other inputs.
type FactsKind struct{ operator.Stateless }

// Bind implements Kind.
func (FactsKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	out, err := bindScan(n, in)
	if err != nil {
		return out, err
	}
	partitioning := out.Partitioning
	out.Traits = selectTraits(n.Project, in[0])
	out.Partitioning, out.BeginsStage = partitioning, true
	return out, nil
}

// Open implements Kind.
func (FactsKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	s, err := newScanner(n, lane)
	return &facts{s}, err
}

// CanScan implements operator.Scannable.
func (FactsKind) CanScan(*plan.Node) bool { return true }

// facts is the operator of FactsKind.
type facts struct{ scanner }

// Batch implements Operator.
func (f *facts) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	return f.answer(b, keptRows, false, out)
}

// EmitStep implements operator.Stepper.
func (f *facts) EmitStep(out operator.Collector) error {
	err := f.visitChanges(f.ranges, func(hashes []uint64, keys rowkey.Column, rows []int32) error {
		return f.emitRows(hashes, keys, rows, changedRows, func(int32) int32 { return causeChange }, false, out)
	})
	if err != nil {
		return err
	}
	return f.out.Flush(out)
}

// Replay implements operator.Replayer. The lane must not call it between the first key of a step and its
// barrier, because a backfill would have dropped the kept rows of that key.
func (f *facts) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	if err := f.open(false); err != nil {
		return lo, err
	}
	end, err = f.visitKeys(f.versions.Old, lo, hi, func(hashes []uint64, keys rowkey.Column, rows []int32) error {
		return f.emitRows(hashes, keys, rows, oldRows, func(int32) int32 { return causeReplay }, false, out)
	})
	if err != nil {
		return lo, err
	}
	return end, f.out.Flush(out)
}
