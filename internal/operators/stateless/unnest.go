package stateless

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// UnnestKind emits one row for each element of a list, like a lateral join with UNNEST in SQL.
type UnnestKind struct{ operator.Stateless }

// Bind implements Kind.
func (UnnestKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	spec := n.Unnest
	out := operator.RowType{Timed: in[0].Timed, Reads: [][]string{nil}}
	var added []arrow.Field
	var consumed []string
	for _, e := range spec.Lists {
		p, err := compileList(e, in[0])
		if err != nil {
			return out, err
		}
		added = append(added, arrow.Field{Name: e.Name, Type: vector.ElementType(p.Type()), Nullable: true})
		out.Reads[0], consumed = append(out.Reads[0], e.Columns()...), append(consumed, e.Column)
	}
	if spec.Position != "" {
		added = append(added, arrow.Field{Name: spec.Position, Type: types.Int64, Nullable: true})
	}
	fields := slices.DeleteFunc(in[0].Columns.Fields(), func(f arrow.Field) bool { return slices.Contains(consumed, f.Name) })
	names := map[string][]string{}
	for _, f := range fields {
		out.Copies, names[f.Name] = append(out.Copies, operator.Copy{Name: f.Name, Column: f.Name}), []string{f.Name}
	}
	out.Columns = arrow.NewSchema(append(fields, added...), nil)
	for _, f := range added {
		if len(out.Columns.FieldIndices(f.Name)) > 1 {
			return out, fmt.Errorf("there already is a column %q: choose another name", f.Name)
		}
	}
	out.Traits = in[0].Project(func(c string) []string { return names[c] })
	for _, list := range spec.Lists {
		if c, ok := in[0].TimeScope().DescribeElement(list); ok && len(spec.Lists) == 1 && !spec.KeepEmpty {
			out.EventTime = out.EventTime.With(list.Name, c)
		}
	}
	// A key of the input identifies an output row only together with the position.
	if spec.Position == "" {
		out.Unique = nil
	}
	for i := range out.Unique {
		out.Unique[i] = append(out.Unique[i], spec.Position)
	}
	return out, nil
}

// compileList returns a program whose result is a list or a map.
func compileList(e plan.Expr, in operator.RowType) (*kernel.Program, error) {
	t, _, err := in.TypeOf(e)
	switch {
	case err != nil:
		return nil, err
	case types.IsJSON(t) || types.IsText(t):
		e = plan.Call("jsonb_array_elements", plan.Call("nullif", plan.Cast(e, types.JSON), plan.Cast("null", types.JSON)))
	case vector.ElementType(t) == nil:
		return nil, fmt.Errorf("cannot take the elements %q of a value of type %s: it must be an array, a map or JSON",
			e.Name, types.Name(t))
	}
	return kernel.Compile(e, in.Columns)
}

// Open implements Kind. The planner may have removed unused columns and fields from the output.
func (UnnestKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	u := &unnest{spec: n.Spec.Unnest, in: n.In[0].Columns, out: n.Out.Columns}
	for _, e := range u.spec.Lists {
		p, err := compileList(e, n.In[0])
		if err != nil {
			return nil, err
		}
		p.Limit = lane.Limit
		u.lists.programs = append(u.lists.programs, p)
		if e.Func == "generate_series" {
			u.step = 1
		}
	}
	return u, nil
}

type unnest struct {
	operator.Forward
	spec    *plan.UnnestSpec
	in, out *arrow.Schema
	lists   project
	// step is the number of rows whose lists are computed at once, or 0 for all. Unlike the lists of the
	// input, the series of one batch may take gigabytes.
	step int
}

// expansion is an input batch that is being unnested.
type expansion struct {
	*unnest
	input   *batch.Batch
	extents []extents         // by list
	values  []arrow.Array     // by output column: the input column or the elements; nil for the position
	listOf  []int             // by output column: its list, or -1
	sizes   []func(int) int64 // prefix sizes of the columns that are repeated

	// The pending output rows: the input row and zero-based position of each. The position is -1
	// for a row that is kept without elements.
	rows, positions []int32
	bytes           int64
}

// extents locates the elements of each input row.
type extents struct {
	offsets []int32
	nulls   []bool
}

func (e extents) length(row int32) int32 {
	if e.nulls != nil && e.nulls[row] {
		return 0
	}
	return e.offsets[row+1] - e.offsets[row]
}

// Batch emits the elements in order. Each inherits the event time, key and sign of its row.
func (u *unnest) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if u.step == 0 || u.step >= b.N {
		return u.expandAll(b, out)
	}
	defer b.Release()
	for rows := operator.Selected(b, nil); len(rows) > 0; {
		n := min(u.step, len(rows))
		b.Retain()
		if err := u.expandAll(batch.Compact(batch.Select(b, rows[:n])), out); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

func (u *unnest) expandAll(b *batch.Batch, out operator.Collector) error {
	lists, bad, err := u.lists.columns(b, b.Cols, nil, out)
	b = batch.Select(b, operator.Without(b, bad))
	defer b.Release()
	if err != nil {
		return err
	}
	defer vector.Release(lists)
	if u.step > 0 {
		u.step = max(1, min(8*u.step, operator.EmitRows, int(batch.MaxBytes*int64(b.N)/(1+batch.Bytes(lists)))))
	}
	x := &expansion{unnest: u, input: b}
	defer func() { vector.Release(x.values) }()
	if err := x.bind(lists); err != nil {
		return err
	}
	if err := operator.Each(b, func(row int32) error { return x.expand(row, out) }); err != nil {
		return err
	}
	return x.flush(out)
}

// bind finds the source of each output column.
func (x *expansion) bind(lists []arrow.Array) error {
	elements := make([]arrow.Array, len(lists))
	defer vector.Release(elements)
	x.extents = make([]extents, len(lists))
	for i, list := range lists {
		x.extents[i].nulls = vector.Nulls(list)
		x.extents[i].offsets, elements[i] = vector.Elements(list)
	}
	for _, f := range x.out.Fields() {
		var c arrow.Array
		var err error
		list := plan.IndexOfName(x.spec.Lists, f.Name)
		if list >= 0 {
			c, err = batch.Project(elements[list], f.Type)
		} else if f.Name != x.spec.Position || f.Name == "" {
			if c, err = batch.Project(x.input.Cols[x.in.FieldIndices(f.Name)[0]], f.Type); err == nil {
				x.sizes = append(x.sizes, batch.PrefixSizes(c))
			}
		}
		if err != nil {
			return fmt.Errorf("column %q: %w", f.Name, err)
		}
		x.values, x.listOf = append(x.values, c), append(x.listOf, list)
	}
	return nil
}

// expand adds the output of one row. It flushes full batches, because a wide row with a long list
// may expand to gigabytes.
func (x *expansion) expand(row int32, out operator.Collector) error {
	first, n, width := int32(0), int32(0), int64(0)
	for _, e := range x.extents {
		n = max(n, e.length(row))
	}
	if n == 0 && x.spec.KeepEmpty {
		first = -1
	}
	for _, size := range x.sizes {
		width += size(int(row)+1) - size(int(row))
	}
	for position := first; position < n; position++ {
		x.rows, x.positions = append(x.rows, row), append(x.positions, position)
		if x.bytes += width; operator.BatchFull(len(x.rows), int(x.bytes)) {
			if err := x.flush(out); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *expansion) flush(out operator.Collector) error {
	if len(x.rows) == 0 {
		return nil
	}
	cols := make([]arrow.Array, len(x.values))
	for i, c := range x.values {
		switch {
		case c == nil:
			cols[i] = x.takePositions()
		case x.listOf[i] >= 0:
			cols[i] = x.takeElements(c, x.extents[x.listOf[i]])
		default:
			cols[i] = batch.Take(c, x.rows)
		}
	}
	b := batch.New(x.out, cols, len(x.rows), nil)
	b.Rows = x.input.Rows.Take(x.rows) // retains x.rows
	x.rows, x.positions, x.bytes = nil, x.positions[:0], 0
	return out.Emit(b)
}

func (x *expansion) takePositions() arrow.Array {
	n := len(x.positions)
	v := vector.Vector{Type: types.Int64, Len: n, Ints: make([]int64, n), Nulls: make([]bool, n)}
	for k, position := range x.positions {
		v.Ints[k], v.Nulls[k] = int64(position)+1, position < 0
	}
	return v.Array()
}

// takeElements gathers the pending elements of one list, with nulls beyond its end.
func (x *expansion) takeElements(elements arrow.Array, e extents) arrow.Array {
	idx := make([]int32, len(x.rows))
	for k, row := range x.rows {
		idx[k] = -1
		if x.positions[k] >= 0 && x.positions[k] < e.length(row) {
			idx[k] = e.offsets[row] + x.positions[k]
		}
	}
	if slices.Min(idx) >= 0 {
		return batch.Take(elements, idx)
	}
	return batch.TakeOrNull(elements, idx)
}
