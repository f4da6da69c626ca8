package algebra

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// hoisted is a node that lacks the columns which change all the time. It has their operands instead.
type hoisted struct {
	node        *Node
	definitions map[string]plan.Expr
}

// hoistClock inlines the columns that change all the time, such as a cutoff in a WITH clause, into the
// expressions that read them. It also makes the joins inner whose pairs must be filtered by the clock.
func (c *Columns) hoistClock(root *Node) *Node {
	if !root.Free()[Now] {
		return root
	}
	results := map[*Node]hoisted{}
	for _, n := range Postorder(root) {
		var inputs []hoisted
		for _, in := range n.Inputs {
			inputs = append(inputs, results[in])
		}
		results[n] = hoisted{node: n}
		if n.Free()[Now] {
			results[n] = c.hoistThrough(n, inputs)
		}
	}
	return results[root].with(root.Columns())
}

// with returns the node with exactly the given columns, unless it lacks none.
func (h hoisted) with(columns []string) *Node {
	if h.definitions == nil {
		return h.node
	}
	return h.node.Project(Substitute(Refs(columns), h.definitions)...)
}

func (c *Columns) hoistThrough(original *Node, inputs []hoisted) hoisted {
	in := inputs[0]
	n := original.with(in.node)
	switch n.Op {
	case ProjectOp:
		return c.hoistProjection(in.node, Substitute(n.Exprs, in.definitions))
	case FilterOp, UnnestOp:
		n.Exprs = Substitute(n.Exprs, in.definitions)
		return hoisted{n, in.definitions}
	case JoinOp:
		return c.hoistJoin(original, inputs[0], inputs[1])
	case AggregateOp, WindowOp, TopOp:
		n.Aggs = slices.Clone(n.Aggs)
		for i, a := range n.Aggs {
			if a.Filter != nil {
				n.Aggs[i].Filter = &Substitute([]plan.Expr{*a.Filter}, in.definitions)[0]
			}
		}
		isHoisted := func(column string) bool { _, ok := in.definitions[column]; return ok }
		if n.Op != AggregateOp && !slices.ContainsFunc(n.reads(), isHoisted) {
			return hoisted{n, in.definitions}
		}
		// Keys and arguments must be columns. That is harmless if they are pruned.
		needed := slices.Sorted(maps.Keys(in.definitions))
		n.Inputs[0] = in.node.Extend(Substitute(Refs(needed), in.definitions)...)
		return hoisted{node: n}
	}
	n.Inputs = nil
	for i, in := range inputs {
		n.Inputs = append(n.Inputs, in.with(original.Inputs[i].Columns()))
	}
	return hoisted{node: n}
}

// hoistProjection passes the operands on under new names, because two readers of one node may be joined.
func (c *Columns) hoistProjection(in *Node, exprs []plan.Expr) hoisted {
	kept, moving := partition(exprs, func(e plan.Expr) bool { _, ok := c.watchesOf(in, e); return ok })
	if moving == nil {
		return hoisted{node: in.Project(kept...)}
	}
	copies, definitions := map[string]plan.Expr{Now: plan.Col(Now)}, map[string]plan.Expr{}
	for _, column := range ColumnsOf(moving...) {
		if _, copied := copies[column]; !copied {
			kept = append(kept, c.Define(column, plan.Col(column)))
			copies[column] = plan.Col(kept[len(kept)-1].Name)
		}
	}
	for _, e := range Substitute(moving, copies) {
		definitions[e.Name] = e
	}
	if kept == nil && in.Table == unit { // a join then drops this input
		return hoisted{in, definitions}
	}
	return hoisted{in.Project(kept...), definitions}
}

func (c *Columns) hoistJoin(original *Node, left, right hoisted) hoisted {
	on := Substitute(Substitute(original.Exprs, left.definitions), right.definitions)
	switch original.Kind {
	case plan.FullJoin:
		left, right = c.nullIfPadded(left), c.nullIfPadded(right)
	case plan.LeftJoin:
		right = c.nullIfPadded(right)
	case plan.SemiJoin, plan.AntiJoin:
		right.definitions = nil
	}
	n := left.node.Join(original.Kind, right.node, on...)
	needsPairs := slices.ContainsFunc(n.Exprs, func(e plan.Expr) bool { return c.needsPairs(n, e) })
	if needsPairs && n.Kind != plan.InnerJoin && n.Kind != plan.FullJoin {
		// As a correlated subquery, the right input has the left values that the condition reads.
		d := &decorrelator{Columns: c, left: left.node, outer: setOf(left.node.Columns())}
		matches := d.push(right.node.Filter(on...))
		n = left.node.Join(n.Kind, matches.node, d.matchesOuter(matches)...).Project(Refs(n.Columns())...)
	}
	if right.definitions == nil {
		return hoisted{n, left.definitions}
	}
	definitions := maps.Clone(right.definitions)
	maps.Copy(definitions, left.definitions)
	return hoisted{n, definitions}
}

// nullIfPadded prepares an input that an outer join may pad with nulls.
func (c *Columns) nullIfPadded(h hoisted) hoisted {
	if h.definitions == nil {
		return h
	}
	present := c.Define("present", plan.Lit(true))
	definitions := map[string]plan.Expr{}
	for name, e := range h.definitions {
		definitions[name] = plan.If(plan.Col(present.Name), e.As(""), nil)
	}
	return hoisted{h.node.Extend(present), definitions}
}
