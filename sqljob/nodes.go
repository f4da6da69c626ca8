package sqljob

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/lower"
)

// A new or changed statement is lowered. An unchanged one copies its nodes from the stored plan. Either way, its
// inputs are added first, and its own nodes follow in the same order, so that the next start arrives at the same plan.

// operators holds the nodes of a result that its plan.Query names.
type operators struct {
	root    *plan.Node
	inputs  []*plan.Node // by scan; nil if the result has its own node
	windows []*plan.Node // by late output
}

// own attributes the operators that are added to a result, until the returned function is called.
func (c *compiler) own(q *result) (leave func()) {
	label := operatorName(q.name)
	if q.IsRecomputed { // it is not a change of the view
		label = fmt.Sprint(label, ".", q.Revision)
	}
	return c.Enter(planner.Scope{Prefix: q.Prefix, Label: label, At: q.place(q.offset)})
}

// build adds the operators of a result. The returned node has the given outputs, under their names.
func (c *compiler) build(q *result, outputs []plan.Output) (_ *plan.Node, err error) {
	q.operators = operators{inputs: make([]*plan.Node, len(q.Scans))}
	for i, s := range q.Scans {
		switch {
		case s.Join != nil:
			q.inputs[i], err = c.sharedJoin(q, s.Join)
		case s.Index != nil:
			var index lower.Stream
			if index, err = c.arrange(q, s.Index); err == nil {
				q.inputs[i], err = index.Node()
			}
		case !s.IsOwn:
			q.inputs[i], err = c.connect(q, q.tables[s.Table])
		}
		if err != nil {
			return nil, err
		}
		q.Scans[i].Shuffled = !s.IsOwn && c.IsShuffled(q.inputs[i])
	}
	defer c.own(q)()
	if q.optimized != nil {
		err = c.lower(q)
	} else {
		err = c.copyNodes(q)
	}
	if err == nil {
		err = c.checkReplacedRows(q)
	}
	if err != nil {
		return nil, err
	}
	var selected plan.ProjectSpec
	for _, o := range outputs {
		selected.Columns = append(selected.Columns, plan.Col(o.Column).As(o.Name))
	}
	return c.Add(plan.Named{Name: q.Prefix + ".select", Spec: selected}, q.root)
}

// nameNodes completes the plan.Query of a result, once its nodes have their final names.
func (q *result) nameNodes() {
	q.Root = q.root.Name
	for i, n := range q.inputs {
		if n != nil {
			q.Scans[i].Node = n.Name
		}
	}
	for i, n := range q.windows {
		q.Late[i].Node = n.Name
	}
}

// lower adds the operators of a result's optimized plan.
func (c *compiler) lower(q *result) (err error) {
	if err := algebra.CheckClock(q.optimized); err != nil {
		return err
	}
	inputs := map[string]*plan.Node{}
	for i, s := range q.Scans {
		if !s.IsOwn {
			inputs[s.Table] = q.inputs[i]
		}
	}
	lowered := c.target.Lower(lower.Query{Columns: q.binder.Columns, Root: q.optimized, Prefix: q.Prefix, Inputs: inputs,
		Timing: q.timing(), TTL: q.ttl(), MaySpread: true})
	q.cause = lowered.Rows.Cause()
	if q.root, err = lowered.Rows.Node(); err != nil {
		return err
	}
	for n, t := range lowered.Connectors {
		if c.connectors[n], err = c.connectorOf(t); err != nil {
			return err
		}
	}
	for _, late := range lowered.Late {
		q.Late = append(q.Late, plan.LateRows{Table: late.Table, Columns: late.Columns})
		q.windows = append(q.windows, late.Window)
	}
	return nil
}

// canCopy reports whether the stored plan has the nodes of a query as they were lowered, and whether they still fit
// their inputs.
func (c *compiler) canCopy(earlier *plan.Query, q *query) bool {
	if earlier.Root == "" {
		return false
	}
	streams := map[string]*plan.Node{} // of the Go program, by the node that the query has read
	for _, s := range earlier.Scans {
		if s.IsOwn {
			continue
		}
		if c.isPlainCopy(s) {
			return false
		}
		if v := c.viewTables[q.tables[s.Table]]; v != nil && v.optimized != nil { // it has lost its hidden columns
			return false
		}
		// An edit of the program may have shuffled a stream, or separated two tables that were the same stream.
		if rows := c.streams[q.tables[s.Table]]; rows != nil {
			if c.IsShuffled(rows) != s.Shuffled || cmp.Or(streams[s.Node], rows) != rows {
				return false
			}
			streams[s.Node] = rows
		}
	}
	return true
}

// isPlainCopy reports whether a scan of the stored plan reads a captured table that has no state. The planner has then
// changed the projections, so that they pass upserts.
func (c *compiler) isPlainCopy(s plan.Scan) bool {
	n := c.stored[s.Node]
	if n == nil { // it was the operator that normalizes the table
		return true
	}
	for n.Kind == plan.KindProject {
		n = c.Earlier.Nodes[n.Inputs[0]]
	}
	return n.Source != nil && n.Source.Capture != nil
}

// copyNodes adds the operators that the stored plan has for a result.
func (c *compiler) copyNodes(q *result) (err error) {
	copies := map[*plan.Node]*plan.Node{}
	for i, s := range q.Scans {
		if !s.IsOwn {
			copies[c.stored[s.Node]] = q.inputs[i]
		}
	}
	for _, n := range c.storedNodes(c.stored[q.Root], copies) {
		var inputs []*plan.Node
		for _, id := range n.Inputs {
			inputs = append(inputs, copies[c.Earlier.Nodes[id]])
		}
		spec := plan.Named{Name: n.Name, Spec: n}
		if n.Window != nil && n.Window.TimeZone != "" { // the rules of the zone may have changed
			windows, err := n.Window.Normalized()
			if err != nil {
				return err
			}
			spec.Spec = windows
		}
		if n.KeysReturn {
			spec.TTL = q.ttl()
		}
		if spec.Impl, err = c.implOf(n); err != nil {
			return err
		}
		if copies[n], err = c.Add(spec, inputs...); err != nil {
			return err
		}
		// An edit may have given this result a node of another one, whose names return when it is lowered again.
		// The merge finds the state without them.
		if n.Source == nil {
			c.AllowRename(copies[n])
		}
		if n.Source != nil || n.Lookup != nil {
			c.connectors[copies[n]] = c.Earlier.Connectors[n.Name]
		}
	}
	q.root = copies[c.stored[q.Root]]
	for _, late := range q.Late {
		q.windows = append(q.windows, copies[c.stored[late.Node]])
	}
	return nil
}

// storedNodes returns a node of the stored plan and those upstream, up to some inputs, in the order of that plan.
func (c *compiler) storedNodes(root *plan.Node, inputs map[*plan.Node]*plan.Node) []*plan.Node {
	own := map[*plan.Node]bool{}
	for queue := []*plan.Node{root}; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		if own[n] || inputs[n] != nil {
			continue
		}
		own[n] = true
		for _, id := range n.Inputs {
			queue = append(queue, c.Earlier.Nodes[id])
		}
	}
	return slices.SortedFunc(maps.Keys(own), func(a, b *plan.Node) int { return a.ID - b.ID })
}

// implOf returns the connector or the function of a node of the stored plan, or nil if it needs none.
func (c *compiler) implOf(n *plan.Node) (impl any, err error) {
	switch {
	case n.FunctionID() != "":
		impl = c.target.Function(n.FunctionID()).Impl
	case n.Source != nil, n.Lookup != nil:
		impl, err = c.script.connector(c.Earlier, n)
	default:
		return nil, nil
	}
	if impl == nil && err == nil { // the identity of a statement covers its functions and tables
		err = fmt.Errorf("the script lacks the %s of the stored operator %q", n.Kind, n.Name)
	}
	return impl, err
}
