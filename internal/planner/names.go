package planner

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
)

// scope lists the columns that a node's expressions can name.
type scope struct {
	fields []arrow.Field
	exact  map[string]arrow.Field // the first with each name
}

func newScope(fields []arrow.Field) scope {
	s := scope{fields: fields, exact: make(map[string]arrow.Field, len(fields))}
	for _, f := range slices.Backward(fields) {
		s.exact[f.Name] = f
	}
	return s
}

// fieldsInScope returns the input columns of n. A join has each both with and without a qualifier.
func fieldsInScope(n *Node) (s []arrow.Field) {
	var inputs [2]string
	switch {
	case n.Spec.Join != nil:
		inputs = n.Spec.Join.Names
	case n.Spec.Lookup != nil:
		inputs = n.Spec.Lookup.Names
	case len(n.In) == 0 || n.In[0].Columns == nil:
		return nil
	default:
		return n.In[0].Columns.Fields()
	}
	for i, in := range n.In {
		for _, f := range in.Columns.Fields() {
			s = append(s, f, arrow.Field{Name: inputs[i] + "." + f.Name, Type: f.Type})
		}
	}
	if n.Spec.Join != nil && n.Spec.Join.Window != nil {
		s = append(s, arrow.Field{Name: "window_start", Type: types.TimestampTZ},
			arrow.Field{Name: "window_end", Type: types.TimestampTZ})
	}
	return s
}

func (s scope) names() (names []string) {
	for _, f := range s.fields {
		names = append(names, f.Name)
	}
	return names
}

// find returns the column that a whole dotted name denotes. The exact spelling wins, then the
// lower-case one as in Postgres, and then any other if it is the only one.
func (s scope) find(parts []plan.Identifier) (arrow.Field, bool) {
	name := plan.ColumnPath(parts...).Column
	for _, spelling := range []string{name, strings.ToLower(name)} {
		if f, ok := s.exact[spelling]; ok && spells(parts, spelling) {
			return f, true
		}
	}
	var found []arrow.Field
	for _, f := range s.fields {
		if spells(parts, f.Name) && (found == nil || found[0].Name != f.Name) {
			found = append(found, f)
		}
	}
	if len(found) != 1 {
		return arrow.Field{}, false
	}
	return found[0], true
}

// spells reports whether a dotted name matches a column name, ignoring case in its unquoted parts.
func spells(parts []plan.Identifier, column string) bool {
	column += "."
	for _, id := range parts {
		want := id.Name + "."
		got := column[:min(len(want), len(column))]
		if got != want && (id.Quoted || !strings.EqualFold(got, want)) {
			return false
		}
		column = column[len(got):]
	}
	return column == ""
}

// column resolves a column reference. The longest prefix that names a column wins, and the
// remaining parts select fields. If there is no such prefix, it returns e and false.
func (s scope) column(e plan.Expr) (plan.Expr, bool) {
	parts := e.Identifiers()
	for n := len(parts); n > 0; n-- {
		f, ok := s.find(parts[:n])
		if !ok || (n < len(parts) && !types.IsNested(f.Type) && !types.IsJSON(f.Type)) {
			continue
		}
		out, t := plan.Col(f.Name), f.Type
		for _, id := range parts[n:] {
			// Exact field names make the plan independent of spelling and of field pruning.
			fields, _ := t.(*arrow.StructType)
			t = nil
			if fields != nil {
				if f, ok := newScope(fields.Fields()).find([]plan.Identifier{id}); ok {
					id, t = plan.Identifier{Name: f.Name, Quoted: true}, f.Type
				}
			}
			out = id.FieldOf(out)
		}
		return out, true
	}
	return e, false
}

// resolve rewrites the names in e to exact column names and field accesses. It leaves unknown
// names for the operator to report, unless they look like a misquoted string.
func (s scope) resolve(e plan.Expr) (plan.Expr, error) {
	if e.Op == plan.OpCol {
		out, ok := s.column(e)
		if !ok && len(e.Path) == 1 {
			names := plan.Visible(s.names())
			return e, fmt.Errorf("there is no column %q among %s%s; double quotes name a column, and string literals "+
				"use single quotes: '%[1]s'", e.Column, strings.Join(names, ", "), base.DidYouMean(e.Column, names))
		}
		return out.As(e.Name), nil
	}
	e.Args = slices.Clone(e.Args)
	bad := make([]error, len(e.Args))
	for i, a := range e.Args {
		e.Args[i], bad[i] = s.resolve(a)
	}
	// On strings the operator is json_text.
	if e.Func == "->>" && len(e.Args) == 2 && e.Args[1].Lit.Kind == "string" && types.IsString(s.typeOf(e.Args[0])) {
		e.Func = "json_text"
	}
	return e, errors.Join(bad...)
}

// typeOf returns the type of a resolved expression, or the null type if it is invalid.
func (s scope) typeOf(e plan.Expr) arrow.DataType {
	p, err := kernel.Compile(e, arrow.NewSchema(s.fields, nil))
	if err != nil {
		return arrow.Null
	}
	return p.Type()
}

// leafName returns the name of the last field that a resolved path selects.
func leafName(path plan.Expr) string { return path.Args[1].Lit.Str }

// resolveExprs resolves the expressions of one node in place. As in Postgres, a field that is
// selected without an alias is named after its last part. If that name is taken, it keeps its path.
func (s scope) resolveExprs(exprs []*plan.Expr) error {
	taken := map[string]int{}
	for _, e := range exprs {
		taken[strings.ToLower(e.Name[strings.LastIndexByte(e.Name, '.')+1:])]++
		if e.Name == "" && e.Op == plan.OpCol {
			taken[strings.ToLower(e.Column[strings.LastIndexByte(e.Column, '.')+1:])]++
		}
	}
	var bad []error
	for _, e := range exprs {
		out, err := s.resolve(*e)
		unnamed := !e.KeepName && (e.Name == "" || e.Name == e.Column)
		if e.Op == plan.OpCol && out.Op != plan.OpCol && unnamed {
			if out.Name = leafName(out); taken[strings.ToLower(out.Name)] > 1 {
				out.Name = e.Column
			}
		}
		*e, bad = out, append(bad, err)
	}
	return errors.Join(bad...)
}

// areExact reports whether resolving the names of some expressions would not change them.
func areExact(exprs []plan.Expr, in *arrow.Schema) bool {
	for i := range exprs {
		e := &exprs[i]
		isPlain := e.Path == nil && !e.KeepName && !e.IsTime && !e.KeepsTime
		isExact := e.Op != plan.OpCol || (isPlain && in.HasField(e.Column))
		if !isExact || e.Func == "->>" || !areExact(e.Args, in) {
			return false
		}
	}
	return true
}

// resolveNames replaces the spec of n with a copy whose names are exact. Keys, sort keys and the
// arguments of aggregates must be columns, so it returns the arguments that have yet to be
// computed.
func resolveNames(n *Node) (missing []plan.Expr, err error) {
	// The projections of SQL are exact, and too large to be copied at each start.
	if n.Spec.Kind == plan.KindProject && areExact(n.Spec.Project, n.In[0].Columns) &&
		!slices.ContainsFunc(n.Spec.Project, plan.Expr.CallsExternal) {
		n.Spec = new(*n.Spec)
		return nil, nil
	}
	spec, refs := n.Spec.Editable()
	if err := checkLifted(refs.Exprs); err != nil {
		return nil, err
	}
	if len(refs.Exprs)+len(refs.Columns)+len(refs.Orders) == 0 && spec.Source == nil {
		n.Spec = spec
		return nil, nil
	}
	s := newScope(fieldsInScope(n))
	n.Spec, err = spec, s.resolveExprs(refs.Exprs)
	if spec.Lookup != nil {
		s = newScope(n.In[0].Columns.Fields())
	}
	bind := func(name *string, e plan.Expr) {
		if _, isExact := s.exact[*name]; isExact || *name == "" {
			return
		}
		e, bad := s.resolve(e)
		err = errors.Join(err, bad)
		if e.Op == plan.OpCol {
			*name = e.Column
		} else if !slices.ContainsFunc(missing, func(m plan.Expr) bool { return m.Name == *name }) {
			missing = append(missing, e.As(*name))
		}
	}
	for _, name := range refs.Columns {
		bind(name, plan.Col(*name))
	}
	for _, o := range refs.Orders {
		if o.Expr != nil {
			bind(&o.Column, *o.Expr)
		} else {
			bind(&o.Column, plan.Col(o.Column))
		}
		// Without nulls both placements are the same order, and should share their state.
		if f, ok := s.exact[o.Column]; ok && !f.Nullable {
			o.NullsFirst = false
		}
	}
	if source := spec.Source; source != nil {
		bind(&source.TimeCol, plan.Col(source.TimeCol))
		if missing != nil {
			source.TimeCol, source.TimeExpr, missing = "", &missing[0], nil
		}
	}
	return missing, err
}
