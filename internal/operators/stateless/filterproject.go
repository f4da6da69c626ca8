package stateless

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// filter keeps the rows for which an expression is true.
type filter struct {
	operator.Forward
	program *kernel.Program
	reads   []int // columns
	all     operator.Selection

	condition plan.Expr
	in        *arrow.Schema
	limit     kernel.Limit
	conjuncts []conjunct // nil until Discards needs them
}

// conjunct is an operand of the top-level ANDs of a filter.
type conjunct struct {
	program *kernel.Program
	columns []string
}

// NewFilter returns a filter by an expression. Rows for which the expression fails go to the dead
// letters.
func NewFilter(e plan.Expr, in *arrow.Schema, limit kernel.Limit) (operator.Operator, error) {
	p, err := kernel.CompileWithin(limit, e, in)
	if err != nil {
		return nil, fmt.Errorf("compile filter: %w", err)
	}
	return &filter{program: p, reads: operator.ColumnsAt(in, e.Columns()), condition: e, in: in, limit: limit}, nil
}

// Discards implements operator.Screen. It evaluates the conjuncts that read only valid values.
func (f *filter) Discards(b *batch.Batch) bool {
	if f.conjuncts == nil {
		for _, e := range f.condition.Conjuncts() {
			// A conjunct that has no type of its own, such as a null, is left to the whole condition.
			if p, err := kernel.CompileWithin(f.limit, e, f.in); err == nil && p.Type().ID() == arrow.BOOL {
				f.conjuncts = append(f.conjuncts, conjunct{p, e.Columns()})
			}
		}
	}
	return slices.ContainsFunc(f.conjuncts, func(c conjunct) bool {
		if b.Unusable(c.columns) != nil {
			return false
		}
		passing, err := c.program.Select(b.Cols, b.N, b.Sel, nil)
		return err == nil && len(passing) == 0
	})
}

func (f *filter) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	sel, err := f.program.Select(b.Cols, b.N, b.Sel, make([]int32, 0, b.Len()))
	if _, err = operator.DeadLetters(err, b, nil, out); err != nil {
		return err
	}
	return emitSelected(b, sel, out)
}

// FilterColumns implements operator.RuntimeFilter.
func (f *filter) FilterColumns() []int { return f.reads }

// Prefilter implements operator.RuntimeFilter. Rows for which the expression fails must reach Batch, which reports them.
func (f *filter) Prefilter(b *batch.Batch, dst []int32) []int32 {
	n := len(dst)
	dst, err := f.program.Select(b.Cols, b.N, b.Sel, dst)
	if err != nil {
		return append(dst[:n], f.all.Of(b)...)
	}
	return dst
}

// emitSelected emits the rows sel of b, if there are any. It takes ownership of b.
func emitSelected(b *batch.Batch, sel []int32, out operator.Collector) error {
	if len(sel) == 0 {
		b.Release()
		return nil
	}
	return out.Emit(batch.Select(b, sel))
}

// project computes new columns from expressions.
type project struct {
	operator.Forward
	out      *arrow.Schema
	programs []*kernel.Program
	lenient  bool  // a failed expression is null instead of a dead letter
	reads    []int // columns
}

// ComputedType returns the column type for an expression of type t. An untyped null becomes a
// string.
func ComputedType(t arrow.DataType) arrow.DataType {
	if t != nil && t.ID() == arrow.NULL { // t is nil after an error
		return arrow.BinaryTypes.String
	}
	return t
}

// NewProject returns a projection to schema out, with one expression for each column. A row for
// which any expression fails goes to the dead letters.
func NewProject(exprs []plan.Expr, in, out *arrow.Schema, limit kernel.Limit) (operator.Operator, error) {
	programs, err := kernel.CompileAll(limit, exprs, in)
	if err != nil {
		return nil, fmt.Errorf("compile column %q: %w", exprs[len(programs)].Name, err)
	}
	p := &project{out: out, programs: programs}
	for i, e := range exprs {
		if programs[i].Type().ID() == arrow.NULL {
			if programs[i], err = kernel.CompileWithin(limit, plan.Cast(e, arrow.BinaryTypes.String), in); err != nil {
				return nil, fmt.Errorf("compile column %q: %w", e.Name, err)
			}
		}
		p.reads = append(p.reads, operator.ColumnsAt(in, e.Columns())...)
	}
	slices.Sort(p.reads)
	p.reads = slices.Compact(p.reads)
	return p, nil
}

func (p *project) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if b.Len() < b.N/2 {
		return p.sparse(b, out)
	}
	cols, bad, err := p.columns(b, b.Cols, nil, out)
	if err != nil {
		return err
	}
	d := batch.Derive(b, batch.SchemaOf(p.out, cols), cols)
	d.Sel = operator.Without(b, bad)
	return emitSome(d, out)
}

// sparse is Batch for a mostly filtered batch. Programs evaluate every row, so it first compacts
// the columns that they read.
func (p *project) sparse(b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	picked := make([]arrow.Array, len(b.Cols))
	for _, i := range p.reads {
		picked[i] = batch.Take(b.Cols[i], b.Sel)
		defer picked[i].Release()
	}
	cols, bad, err := p.columns(b, picked, b.Sel, out)
	if err != nil {
		return err
	}
	d := batch.New(batch.SchemaOf(p.out, cols), cols, len(b.Sel), nil)
	d.Rows = b.Rows.Take(b.Sel)
	if len(bad) > 0 {
		d.Sel = make([]int32, 0, len(b.Sel))
		for i, row := range b.Sel {
			if _, failed := slices.BinarySearch(bad, row); !failed {
				d.Sel = append(d.Sel, int32(i))
			}
		}
	}
	return emitSome(d, out)
}

// columns evaluates the expressions over from, which holds b's columns or their rows sel. It also
// returns the rows of b that failed.
func (p *project) columns(b *batch.Batch, from []arrow.Array, sel []int32,
	out operator.Collector) (cols []arrow.Array, bad []int32, err error) {
	in, held := &kernel.Input{Cols: from, N: b.N}, int64(0)
	if sel != nil {
		in.N = len(sel)
	}
	for _, prog := range p.programs {
		c, err := prog.EvalInput(in)
		if p.lenient && errors.As(err, new(*kernel.RowErrors)) {
			err = nil
		}
		if sel != nil {
			kernel.Renumber(err, sel)
		}
		if bad, err = operator.DeadLetters(err, b, bad, out); err != nil {
			return nil, nil, err
		}
		cols = append(cols, c)
		if prog.Limit != nil {
			held += batch.Bytes(cols[len(cols)-1:])
			if err := prog.Limit(held); err != nil {
				return nil, nil, err
			}
		}
	}
	return cols, bad, nil
}

// emitSome emits b unless no row of it is selected.
func emitSome(b *batch.Batch, out operator.Collector) error {
	if b.Len() == 0 {
		b.Release()
		return nil
	}
	return out.Emit(b)
}
