package join

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/plan"
)

// scope resolves column names in expressions over two inputs. A column is named orders.id, or just
// id if that is unambiguous.
type scope struct {
	names    [2]string
	in       [2]operator.RowType
	optional [2]bool // the side may be padded with nulls
	bounds   bool    // the rows have the columns window_start and window_end
	leftOnly bool    // only the left input is visible, as in the output of a semi or anti join
}

// pairColumn is a column of either input, or a window bound.
type pairColumn struct {
	side int // 0, 1 or windowBound
	name string
}

// windowBound is the side of the columns window_start and window_end.
const windowBound = 2

const startColumn, endColumn = "window_start", "window_end"

// schema returns the columns of both inputs, with qualified names.
func (p scope) schema() *arrow.Schema {
	var fields []arrow.Field
	for i, in := range p.in {
		for _, f := range in.Columns.Fields() {
			f.Name, f.Nullable = p.qualified(pairColumn{i, f.Name}), f.Nullable || p.optional[i]
			fields = append(fields, f)
		}
	}
	if p.bounds {
		fields = append(fields, arrow.Field{Name: startColumn, Type: types.TimestampTZ},
			arrow.Field{Name: endColumn, Type: types.TimestampTZ})
	}
	return arrow.NewSchema(fields, nil)
}

func (p scope) qualified(c pairColumn) string {
	if c.side == windowBound {
		return c.name
	}
	return p.names[c.side] + "." + c.name
}

// find resolves a qualified or unqualified column name.
func (p scope) find(name string) (pairColumn, error) {
	for i, in := range p.in {
		if c, ok := strings.CutPrefix(name, p.names[i]+"."); ok && hasColumn(in, c) {
			return p.visible(pairColumn{i, c})
		}
	}
	if p.bounds && (name == startColumn || name == endColumn) {
		return pairColumn{windowBound, name}, nil
	}
	// As with SQL's USING, a key column that has the same name on both sides is not ambiguous.
	first, second := hasColumn(p.in[0], name), hasColumn(p.in[1], name)
	switch {
	case first && second && p.sameKey(name):
		if p.optional[0] && !p.optional[1] {
			return pairColumn{1, name}, nil
		}
		return pairColumn{0, name}, nil
	case first && second && !p.leftOnly:
		return pairColumn{}, fmt.Errorf("both inputs have a column %q: write %s.%s or %s.%s", name, p.names[0], name,
			p.names[1], name)
	case first:
		return pairColumn{0, name}, nil
	case second:
		return p.visible(pairColumn{1, name})
	}
	var all []string
	for i, in := range p.in {
		for _, c := range in.All {
			all = append(all, p.names[i]+"."+c)
		}
	}
	return pairColumn{}, fmt.Errorf("there is no column %q among %s%s", name, strings.Join(all, ", "),
		base.DidYouMean(name, all))
}

// hasColumn reports whether an input has a column, or had it before pruning. Only the schema has an index.
func hasColumn(in operator.RowType, name string) bool {
	return in.Columns.HasField(name) || slices.Contains(in.All, name)
}

// visible returns an error if c is out of scope.
func (p scope) visible(c pairColumn) (pairColumn, error) {
	if p.leftOnly && c.side == 1 {
		return c, fmt.Errorf("the result has only the rows of %s, and not the column %q of %s: use an inner or left join",
			p.names[0], c.name, p.names[1])
	}
	return c, nil
}

// sameKey reports whether the join equates the columns of this name on both sides.
func (p scope) sameKey(name string) bool {
	i := slices.Index(p.in[0].Key, name)
	return i >= 0 && i < len(p.in[1].Key) && p.in[1].Key[i] == name
}

// resolve qualifies the column names in e, and lists the columns.
func (p scope) resolve(e plan.Expr) (plan.Expr, []pairColumn, error) {
	if e.Op == plan.OpCol && p.optional[0] && p.optional[1] && p.sameKey(e.Column) { // either row may be missing
		left, right := pairColumn{0, e.Column}, pairColumn{1, e.Column}
		either := plan.Coalesce(plan.Col(p.qualified(left)), plan.Col(p.qualified(right)))
		return either.As(cmp.Or(e.Name, e.Column)), []pairColumn{left, right}, nil
	}
	if e.Op == plan.OpCol {
		c, err := p.find(e.Column)
		if err != nil {
			return e, nil, err
		}
		if e.Name == "" {
			e.Name = c.name
		}
		e.Column = p.qualified(c)
		return e, []pairColumn{c}, nil
	}
	var cols []pairColumn
	var bad []error
	e.Args = slices.Clone(e.Args)
	for i, a := range e.Args {
		r, of, err := p.resolve(a)
		if err != nil {
			bad = append(bad, err)
			continue
		}
		e.Args[i], cols = r, append(cols, of...)
	}
	return e, cols, errors.Join(bad...)
}

// all expands an empty select list. A shared key column appears once, and any other right column
// whose name is taken gets its input's name as a prefix. If only is 0 or 1, the other side is
// omitted.
func (p scope) all(only int) (out []plan.Expr) {
	for i, in := range p.in {
		if only >= 0 && i != only {
			continue
		}
		for _, name := range in.All {
			c := pairColumn{i, name}
			e := plan.Col(p.qualified(c)).As(name)
			if only < 0 && slices.Contains(p.in[1-i].All, name) {
				switch same := p.sameKey(name); {
				case same && i == 1:
					continue
				case same:
					e = plan.Col(name) // resolve picks the side that is not padded
				case i == 1:
					e.Name = p.names[1] + "_" + name
				}
			}
			out = append(out, e)
		}
	}
	if p.bounds {
		out = append(out, plan.Col(startColumn).As(startColumn), plan.Col(endColumn).As(endColumn))
	}
	return out
}

// pairOutput is the bound select list of a join.
type pairOutput struct {
	exprs  []plan.Expr // with qualified names
	fields []arrow.Field
	reads  [2][]string     // inputs of computed columns
	copies []operator.Copy // columns that pass through unchanged
}

// namesOf returns a function that maps a column of one side to the output columns that copy it.
func (o *pairOutput) namesOf(side int) func(column string) []string {
	return func(column string) (names []string) {
		for _, c := range o.copies {
			if c.Input == side && c.Column == column {
				names = append(names, c.Name)
			}
		}
		return names
	}
}

// copiesFrom reports whether the output has a column of a side.
func (o *pairOutput) copiesFrom(side int) bool {
	return slices.ContainsFunc(o.copies, func(c operator.Copy) bool { return c.Input == side })
}

// output binds the select list.
func (p scope) output(columns []plan.Expr, only int) (out pairOutput, err error) {
	if columns == nil {
		columns = p.all(only)
	}
	p.leftOnly = only == 0
	schema := p.schema()
	var bad []error
	seen := map[string]bool{}
	for _, e := range columns {
		r, cols, err := p.resolve(e)
		if err != nil {
			bad = append(bad, err)
			continue
		}
		if seen[r.Name] {
			bad = append(bad, fmt.Errorf("its output has two columns %q: rename one", r.Name))
		}
		seen[r.Name] = true
		// A plain column is a copy, which column pruning may remove. A computed one always reads
		// its inputs.
		if r.Op == plan.OpCol {
			c := cols[0]
			if c.side != windowBound {
				if !p.in[c.side].Columns.HasField(c.name) {
					continue // pruned
				}
				out.copies = append(out.copies, operator.Copy{Name: r.Name, Input: c.side, Column: c.name})
			}
		} else {
			for _, c := range cols {
				if c.side != windowBound {
					out.reads[c.side] = append(out.reads[c.side], c.name)
				}
			}
		}
		f, err := outputField(r, schema)
		if err != nil {
			bad = append(bad, err)
			continue
		}
		out.exprs, out.fields = append(out.exprs, r), append(out.fields, f)
	}
	return out, errors.Join(bad...)
}

// outputField returns the column that a resolved expression yields.
func outputField(e plan.Expr, schema *arrow.Schema) (arrow.Field, error) {
	if e.Op != plan.OpCol {
		prog, err := kernel.Compile(e, schema)
		if err != nil {
			return arrow.Field{}, err
		}
		return arrow.Field{Name: e.Name, Type: stateless.ComputedType(prog.Type()), Nullable: true}, nil
	}
	of, _ := schema.FieldsByName(e.Column) // the caller has skipped pruned columns
	f := arrow.Field{Name: e.Name, Type: stateless.ComputedType(of[0].Type), Nullable: of[0].Nullable}
	if !batch.Supported(f.Type) {
		return f, fmt.Errorf("column %q has type %s, which jobs do not support", e.Name, types.Name(f.Type))
	}
	return f, nil
}

// read returns the distinct columns that resolved expressions read.
func (p scope) read(exprs []plan.Expr) (*arrow.Schema, []pairColumn) {
	var fields []arrow.Field
	var columns []pairColumn
	seen := map[string]bool{}
	for _, e := range exprs {
		for _, name := range e.Columns() {
			if seen[name] {
				continue
			}
			seen[name] = true
			c, _ := p.find(name) // resolved before
			fields, columns = append(fields, p.field(c)), append(columns, c)
		}
	}
	return arrow.NewSchema(fields, nil), columns
}

// field returns one field of p.schema().
func (p scope) field(c pairColumn) arrow.Field {
	if c.side == windowBound {
		return arrow.Field{Name: c.name, Type: types.TimestampTZ}
	}
	columns := p.in[c.side].Columns
	f := columns.Field(columns.FieldIndices(c.name)[0])
	f.Name, f.Nullable = p.qualified(c), f.Nullable || p.optional[c.side]
	return f
}
