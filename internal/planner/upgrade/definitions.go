package upgrade

import (
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// This file is value numbering across two plans. The rows of each node, and each of its columns,
// get a digest of how they are computed from the sources. Projections are inlined and filters are
// sorted, so the names and the order of stateless steps have no effect, and neither have the
// columns that are not read. The digests of two columns are comparable only if those of their rows
// are equal.
//
// No other equivalences are recognized. Missing one costs a needless rebuild, never a wrong view.

// define returns the definition of an operation, which is any value with a JSON form.
func define(operation any, operands ...definition) (out definition) {
	text, _ := json.Marshal(operation) // plans always have a JSON form
	for _, o := range operands {
		text, out = append(text, o.digest...), out.needing(o.needs...)
	}
	sum := sha256.Sum256(text)
	out.digest = string(sum[:])
	return out
}

func (x definition) needing(state ...storedColumn) definition {
	x.needs = slices.Clip(x.needs)
	for _, s := range state {
		if !slices.Contains(x.needs, s) {
			x.needs = append(x.needs, s)
		}
	}
	return x
}

func byDigest(a, b definition) int { return strings.Compare(a.digest, b.digest) }

func (d *decider) definitionsOf(p *plan.Plan, sources []*pb.Source) *definitions {
	return &definitions{d, p, sources, map[*plan.Node]relation{}, map[storedColumn]definition{}}
}

func (f *definitions) input(n *plan.Node, i int) *plan.Node { return f.plan.Nodes[n.Inputs[i]] }

// rows defines which rows a node emits.
func (f *definitions) rows(n *plan.Node) definition {
	r := f.relation(n)
	conditions := slices.SortedFunc(slices.Values(r.conditions), byDigest)
	return define("where", slices.Insert(conditions, 0, r.operator)...)
}

func (f *definitions) relation(n *plan.Node) relation {
	r, ok := f.relations[n]
	if ok {
		return r
	}
	switch {
	case n.Source != nil:
		r.operator = define([]string{n.Name, n.Source.Identity})
	case n.Kind == plan.KindUnion:
		r = f.union(n)
	case n.Kind == plan.KindFilter, n.Kind == plan.KindProject, n.Kind == plan.KindKeyBy:
		r = f.relation(f.input(n, 0))
		r.conditions = slices.Concat(r.conditions, f.conditions(n))
	case n.Kind == plan.KindBackfill: // it reads the stored rows, whatever they were computed from
		r.operator.digest = f.rows(f.input(n, 0)).digest
	default:
		r.operator = f.operator(n).needing(storedColumn{operator: n.Name})
	}
	f.relations[n] = r
	return r
}

// conditions returns the predicates that a row must satisfy to pass a stateless step.
func (f *definitions) conditions(n *plan.Node) (all []definition) {
	if n.Filter != nil {
		for todo := []plan.Expr{*n.Filter}; len(todo) > 0; todo = todo[1:] {
			if todo[0].Op == plan.OpAnd {
				todo = append(todo, todo[0].Args...)
			} else {
				all = append(all, f.expression(n, todo[0]))
			}
		}
	}
	// A row for which an expression has failed is missing, even if nothing reads that column.
	if checkpoint.OperatorOf(f.d.manifest, n.Name).GetDead() > 0 {
		for _, e := range n.Project {
			if e.Op != plan.OpCol {
				all = append(all, define("succeeds", f.expression(n, e)))
			}
		}
	}
	return all
}

func (f *definitions) union(n *plan.Node) relation {
	branches := f.branches(n)
	if len(branches) == 1 {
		return f.relation(branches[0])
	}
	var rows []definition
	for _, in := range branches {
		rows = append(rows, f.rows(in))
	}
	return relation{operator: define(n.Kind, rows...)}
}

// branches returns the inputs of a union in canonical order. It leaves out those that the edit adds
// and that will deliver all their rows. With an event time, these rows could be late.
func (f *definitions) branches(n *plan.Node) (branches []*plan.Node) {
	for i := range n.Inputs {
		in := f.input(n, i)
		if f.plan != f.d.now.Plan || !f.d.starts[in.Name] || f.d.now.Nodes[in.Name].Out.Timed {
			branches = append(branches, in)
		}
	}
	slices.SortStableFunc(branches, func(a, b *plan.Node) int { return byDigest(f.rows(a), f.rows(b)) })
	return branches
}

// operator defines a node by its input rows, its options and the columns that these refer to.
// Options that only add columns are part of these columns.
func (f *definitions) operator(n *plan.Node) definition {
	var operands []definition
	for i := range n.Inputs {
		operands = append(operands, f.rows(f.input(n, i)))
		if n.GroupsByKey() {
			for _, name := range f.key(f.input(n, i)) {
				operands = append(operands, f.column(f.input(n, i), name))
			}
		}
	}
	options, refs := rowOptions(n).Editable()
	for _, e := range refs.Exprs {
		operands, *e = append(operands, f.expression(n, *e)), plan.Expr{Name: e.Name}
	}
	for _, o := range refs.Orders {
		refs.Columns = append(refs.Columns, &o.Column)
	}
	for _, name := range refs.Columns {
		operands, *name = append(operands, f.operand(n, *name)), ""
	}
	if n.Match != nil {
		for _, name := range n.Match.Reads() {
			operands = append(operands, f.operand(n, name))
		}
	}
	for _, name := range f.d.readByCode(n) {
		operands = append(operands, f.operand(n, name))
	}
	return define(options, operands...)
}

// rowOptions returns a copy of n with only the options that determine which rows it emits.
func rowOptions(n *plan.Node) *plan.Node {
	name := codeName(n)
	n, _ = withoutTableVersion(n).Editable()
	n = plan.NewNode(plan.Named{Name: name, Spec: n})
	n.View, n.Carry = nil, nil
	switch {
	case n.Aggregate != nil:
		n.Aggregate.Aggs = nil
	case n.Window != nil:
		n.Window.Aggs = nil
	case n.Over != nil:
		n.Over.Aggs = nil
	case n.Join != nil:
		n.Join.Names, n.Join.Select = [2]string{}, nil
	case n.Lookup != nil:
		n.Lookup.Names, n.Lookup.Select = [2]string{}, nil
	case n.Time != nil: // the other options tune watermarks
		e, _ := n.Time.EventTime()
		n.Time = &plan.TimeSpec{TimeExpr: &e}
	case n.Process != nil:
		byName := func(a, b plan.StateDecl) int { return strings.Compare(a.Name, b.Name) }
		state := slices.SortedFunc(slices.Values(n.Process.State), byName)
		n.Process = &plan.ProcessSpec{State: state, InTimeOrder: n.Process.InTimeOrder}
	}
	return n
}

func runsCode(n *plan.Node) bool { return n.Func != nil || n.Process != nil }

// codeName returns the name that the user has given to a Go function, or "". A plan lacks the code,
// so the name stands for it.
func codeName(n *plan.Node) string {
	if !runsCode(n) || n.HasGeneratedName() {
		return ""
	}
	return n.Name
}

// readByCode returns the columns that the Go function of a node of either plan reads. Only binding
// shows them, so they are those of the new plan's functions with the same codeName.
func (d *decider) readByCode(n *plan.Node) (columns []string) {
	for _, other := range d.now.Plan.Nodes {
		if runsCode(n) && other.Kind == n.Kind && codeName(other) == codeName(n) {
			columns = append(columns, slices.Concat(d.now.Nodes[other.Name].Out.Reads...)...)
		}
	}
	slices.Sort(columns)
	return slices.Compact(columns)
}

// key returns the columns by which the rows of a node are partitioned.
func (f *definitions) key(n *plan.Node) []string {
	for n.Kind != plan.KindKeyBy && len(n.Inputs) > 0 {
		n = f.input(n, 0)
	}
	return n.Key
}

// column defines an output column of a node.
func (f *definitions) column(n *plan.Node, name string) definition {
	id := storedColumn{operator: n.Name, path: name}
	if _, ok := f.columns[id]; !ok {
		f.columns[id] = f.deriveColumn(n, name)
	}
	return f.columns[id]
}

func (f *definitions) deriveColumn(n *plan.Node, name string) definition {
	selection := slices.Concat(n.Project, selected(n))
	if n.Lookup != nil {
		selection = n.Lookup.Select
	}
	for _, e := range selection {
		if e.Name == name || (e.Name == "" && strings.HasSuffix("."+e.Column, "."+name)) {
			return f.expression(n, e)
		}
	}
	if k := aggregateNamed(n.Aggs(), name); k >= 0 {
		a := n.Aggs()[k]
		result := plan.Agg{Quantile: a.Quantile, N: a.N, Exact: a.Exact}
		return define(result, f.relation(n).operator, f.aggregate(n, a))
	}
	switch {
	case n.Source != nil:
		return define([]string{n.Name, name, f.typeClass(n, name)})
	case n.Kind == plan.KindUnion:
		return f.unionColumn(n, name)
	case n.Kind == plan.KindBackfill:
		return definition{digest: f.column(f.input(n, 0), name).digest}
	case n.Kind == plan.KindLateRows:
		return f.column(f.input(f.input(n, 0), 0), name)
	case runsCode(n): // a filter passes the column on, and any other function computes it
		return define(name, f.relation(n).operator, f.operand(n, name))
	case addsColumn(n, name), aggregates(n) && !slices.Contains(f.key(n), name):
		return define(name, f.relation(n).operator)
	}
	return f.operand(n, name)
}

func aggregates(n *plan.Node) bool { return n.Aggregate != nil || n.Window != nil || n.Match != nil }

// addsColumn reports whether the options of n name a column that it computes.
func addsColumn(n *plan.Node, name string) bool {
	if n.Call != nil {
		return n.Call.Column == name
	}
	if n.Unnest != nil {
		isElement := func(e plan.Expr) bool { return e.Name == name }
		return n.Unnest.Position == name || slices.ContainsFunc(n.Unnest.Lists, isElement)
	}
	return (n.Top != nil && n.Top.Rank == name) || (n.Changes != nil && n.Changes.Op == name)
}

func (f *definitions) unionColumn(n *plan.Node, name string) definition {
	var columns []definition
	for _, in := range f.branches(n) {
		columns = append(columns, f.column(in, name))
	}
	if len(columns) == 1 {
		return columns[0]
	}
	return define(n.Kind, columns...)
}

// typeClass returns a string that changes if a source would read other values for a column. Integers
// keep their values in another width, nested columns may gain fields, and a captured table converts
// its rows.
func (f *definitions) typeClass(source *plan.Node, column string) string {
	schema := schemaOf(sourceOf(f.sources, source.Name).GetSchema())
	if schema == nil || !schema.HasField(column) || mirrors(source) {
		return ""
	}
	switch t := schema.Field(schema.FieldIndices(column)[0]).Type; {
	case types.IsInteger(t):
		return "integer"
	case types.IsNested(t):
		return "nested"
	default:
		return types.ArrowName(t)
	}
}

// aggregate defines the accumulator of an aggregate of n.
func (f *definitions) aggregate(n *plan.Node, a plan.Agg) definition {
	call := f.expression(n, callOf(a))
	if n.Over != nil { // it is computed from stored rows
		return call
	}
	return call.needing(storedColumn{n.Name, 0, a.Name})
}

// expression defines an expression over the input of n.
func (f *definitions) expression(n *plan.Node, e plan.Expr) definition {
	if e.Op == plan.OpCol {
		return f.operand(n, e.Column)
	}
	var operands []definition
	for _, arg := range e.Args {
		operands = append(operands, f.expression(n, arg))
	}
	e.Args, e.Name = nil, ""
	return define(e, operands...)
}

// operand defines a column of the input of n, which n may store.
func (f *definitions) operand(n *plan.Node, name string) definition {
	side, name := f.resolve(n, name)
	if side < 0 {
		return define(name)
	}
	x := f.column(f.input(n, side), name)
	if n.Join != nil { // both sides may read the same source
		x = define(side, x)
	}
	if aggregates(n) || runsCode(n) {
		return x
	}
	return x.needing(storedColumn{n.Name, side, name})
}

// resolve returns the input and the column that a name in the options of n refers to. The input is
// -1 for the columns of a lookup table, and for the bounds of a join's window.
func (f *definitions) resolve(n *plan.Node, name string) (side int, column string) {
	var names [2]string
	switch {
	case n.Join != nil:
		names = n.Join.Names
	case n.Lookup != nil:
		names = n.Lookup.Names
	default:
		return 0, name
	}
	for _, separator := range []string{".", "", "_"} {
		for i := range n.Inputs {
			column, ok := name, true
			if separator != "" {
				column, ok = strings.CutPrefix(name, names[i]+separator)
			}
			if ok && f.input(n, i).ColumnIndex(column) >= 0 {
				return i, column
			}
		}
	}
	return -1, strings.TrimPrefix(name, names[1]+".")
}
