package algebra

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Identity is what a query computes. It is a hash tree over the bound query, before any optimization.
// Names, the order of the outputs and the order of conditions that cannot fail do not count.
type Identity struct {
	Rows    string // does not depend on which columns are selected
	Columns []plan.Value
}

// Identify returns the identity of some columns of a plan that is not correlated.
func (c *Columns) Identify(root *Node, columns []string) Identity {
	of := map[*Node]identified{}
	for _, n := range Postorder(root) {
		c.Spend(len(n.Columns()))
		of[n] = c.identify(n, of)
	}
	id := Identity{Rows: of[root].rows}
	for _, name := range columns {
		id.Columns = append(id.Columns, of[root].values[name])
	}
	return id
}

// identified is the identity of a node.
type identified struct {
	rows   string
	values values
}

// values holds the identities of columns, by name.
type values map[string]plan.Value

func (c *Columns) identify(n *Node, of map[*Node]identified) identified {
	switch n.Op {
	case ScanOp:
		return c.identifyScan(n)
	case UnionOp:
		return identifyUnion(n, of)
	case MatchOp:
		return identifyMatch(n, of[n.Inputs[0]])
	case ProcessOp:
		return identifyProcess(n, of[n.Inputs[0]])
	case FilterOp: // the binder adds one for each condition
		for n.Inputs[0].Op == FilterOp {
			n = n.Inputs[0].Inputs[0].Filter(slices.Concat(n.Inputs[0].Exprs, n.Exprs)...)
		}
	}
	in, out := of[n.Inputs[0]], identified{values: values{}}
	if len(n.Inputs) == 2 {
		in = sideBySide(in, of[n.Inputs[1]])
	}
	if n.Op == ProjectOp {
		out.rows = in.rows
		for _, e := range n.Exprs {
			out.values[e.Name] = in.values.of(e)
		}
		return out
	}
	// The operation describes the operator without the columns that it defines.
	operation := plan.Hash(in.rows, c.canonical(n, in.values))
	out.rows = operation
	if n.Op == WindowOp { // it only adds columns
		out.rows = in.rows
	}
	maps.Copy(out.values, in.values)
	for _, a := range n.Aggs {
		out.values[a.Name] = in.values.ofAggregate(operation, a)
	}
	var added []string
	for i := 0; n.Op == UnnestOp && i < len(n.Exprs); i++ {
		added = append(added, n.Exprs[i].Name)
	}
	added = append(added, n.Position)
	if n.Window != nil {
		added = append(added, n.Window.Start, n.Window.End)
	}
	for i, name := range added {
		if name != "" {
			out.values[name] = plan.Value{ID: plan.Hash(operation, i)}
		}
	}
	return out
}

func (c *Columns) identifyScan(n *Node) identified {
	out := identified{n.Table.ID, values{}}
	for _, e := range n.Exprs {
		id := cmp.Or(n.Table.StoredNames[e.Column], e.Column)
		if n.Table.ColumnID != nil {
			id = n.Table.ColumnID(e.Column)
		}
		out.values[e.Name] = plan.Value{ID: plan.Hash(id, types.ArrowName(c.Type(e.Name)))}
	}
	return out
}

func identifyUnion(n *Node, of map[*Node]identified) identified {
	out := identified{values: values{}}
	for _, in := range n.Inputs {
		out.rows = plan.Hash(out.rows, of[in].rows)
		for _, name := range n.Columns() {
			all, next := out.values[name], of[in].values[name]
			out.values[name] = plan.Value{ID: plan.Hash(all.ID, next.ID), MayFail: all.MayFail || next.MayFail}
		}
	}
	return out
}

// sideBySide combines the inputs of a join, whose columns differ even if they come from the same table.
func sideBySide(left, right identified) identified {
	both := identified{plan.Hash(left.rows, right.rows), values{}}
	for side, in := range []identified{left, right} {
		for name, v := range in.values {
			both.values[name] = plan.Value{ID: plan.Hash(side, v.ID), MayFail: v.MayFail}
		}
	}
	return both
}

// canonical returns the fields of n that decide which rows it has, with identities in place of names.
func (c *Columns) canonical(n *Node, in values) *Node {
	own := n.with()
	own.Exprs, own.Aggs, own.Keys, own.Order, own.Position = nil, nil, nil, in.ofOrder(n.Order), ""
	own.Preferred, own.Change = in[n.Preferred].ID, in[n.Change].ID
	for _, key := range n.Keys {
		own.Keys = append(own.Keys, in.id(key))
	}
	if n.Op == AggregateOp {
		slices.Sort(own.Keys)
	}
	for _, e := range n.Exprs {
		own.Exprs = append(own.Exprs, plan.Col(in.of(e).ID))
	}
	// A condition may protect a later one from the rows on which that fails.
	isCondition := n.Op == FilterOp || n.Op == JoinOp
	if isCondition && !slices.ContainsFunc(n.Exprs, c.mayFailAnywhere) {
		slices.SortFunc(own.Exprs, func(a, b plan.Expr) int { return cmp.Compare(a.Column, b.Column) })
	}
	if n.Window != nil {
		own.Window = &TimeWindow{WindowSpec: n.Window.WindowSpec, Time: in.id(n.Window.Time)}
		own.Window.Late.Table = n.Window.Late.Table
		for _, e := range n.Window.Late.Columns {
			own.Window.Late.Columns = append(own.Window.Late.Columns, plan.Col(in.id(e.Column)).As(e.Name))
		}
	}
	return own
}

func (c *Columns) mayFailAnywhere(e plan.Expr) bool {
	return c.Checker().MayFail(e) || slices.ContainsFunc(e.Args, c.mayFailAnywhere)
}

// id returns the identity of a column. The clock stands for itself.
func (in values) id(column string) string { return cmp.Or(in[column].ID, column) }

func (in values) of(e plan.Expr) plan.Value {
	if e.Op == plan.OpCol {
		return plan.Value{ID: in.id(e.Column), MayFail: in[e.Column].MayFail}
	}
	var args []string
	for _, a := range e.Args {
		args = append(args, in.of(a).ID)
	}
	if e.Op == plan.OpEq || e.Op == plan.OpNe {
		slices.Sort(args)
	}
	e.Args, e.Name = nil, ""
	return plan.Value{ID: plan.Hash(e, args), MayFail: e.Op != plan.OpLit}
}

func (in values) ofOrder(order []plan.Order) []plan.Order {
	order = slices.Clone(order)
	for i := range order {
		order[i].Column = in.id(order[i].Column)
	}
	return order
}

func (in values) ofAggregate(operation string, a plan.Agg) plan.Value {
	mayFail := slices.ContainsFunc(a.Columns(), func(column string) bool { return in[column].MayFail })
	a.Name, a.Column, a.By, a.OrderBy = "", in.id(a.Column), in.id(a.By), in.ofOrder(a.OrderBy)
	if a.Filter != nil {
		a.Filter = new(plan.Col(in.of(*a.Filter).ID))
	}
	return plan.Value{ID: plan.Hash(operation, a), MayFail: mayFail}
}

// identifyMatch returns the identity of a MatchOp. Its rows depend on its measures, because these may
// fail, and their columns break ties.
func identifyMatch(n *Node, in identified) identified {
	spec, known := n.Match, maps.Clone(in.values)
	parts := []any{in.rows, known.ofOrder(spec.By), spec.Pattern, spec.Within, spec.Skip, spec.SkipVariable}
	if spec.AllRows {
		parts = append(parts, "all rows")
	}
	for _, c := range slices.Concat(n.Keys, []string{""}, n.MatchInputs()) {
		parts = append(parts, known.id(c))
	}
	for _, v := range slices.Concat(spec.Operands, spec.Measures) {
		for _, arg := range v.Args {
			known[arg.Name] = known.of(arg)
		}
		rows := plan.Hash(v.Variable, v.Prev)
		if v.Final {
			rows = plan.Hash(rows, "final")
		}
		known[v.Name] = known.ofAggregate(rows, v.Agg)
	}
	var unordered []string
	for _, e := range spec.Define {
		unordered = append(unordered, plan.Hash(e.Name, known.of(e).ID))
	}
	for _, m := range spec.Measures {
		unordered = append(unordered, known.id(m.Name))
	}
	slices.Sort(unordered)
	out := identified{plan.Hash(parts, unordered), values{}}
	for _, c := range n.Columns() {
		out.values[c] = plan.Value{ID: plan.Hash(out.rows, known.id(c))}
	}
	return out
}
