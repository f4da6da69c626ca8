package planner

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/operators/join"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/plan"
)

// binder binds all nodes in one pass.
type binder struct {
	plan    *plan.Plan
	schemas map[string]*arrow.Schema
	nodes   []*Node
	before  []*Node // the nodes with all columns; nil while they are being bound
	bound   []bool  // by node: there was no mistake
	bad     []error
}

func (b *binder) problem(n *plan.Node, format string, args ...any) {
	kind := n.Kind
	if kind == plan.KindSinkNow {
		kind = plan.KindSink // the name of this kind appears in no job file
	}
	what := fmt.Sprintf("%s %q", kind, n.Name)
	if kind == plan.KindKeyBy { // it has no name of its own
		what = fmt.Sprintf("the key of %q", b.plan.Nodes[n.Inputs[0]].Name)
	}
	b.bad = append(b.bad, fmt.Errorf("%s: %s: %s", n.At, what, fmt.Sprintf(format, args...)))
}

// problems reports each error that err joins separately.
func (b *binder) problems(n *plan.Node, err error) {
	if all, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range all.Unwrap() {
			b.problems(n, err)
		}
		return
	}
	b.problem(n, "%v", err)
}

// run binds the nodes in the order of the plan, in which inputs come first. It skips nodes with an
// input that could not be bound.
func (b *binder) run() {
	for _, spec := range b.plan.Nodes {
		n := &Node{Node: operator.Node{Spec: spec}}
		b.nodes = append(b.nodes, n)
		b.bound = append(b.bound, b.bind(n))
	}
}

// bind sets the types of a node's rows, and reports whether there was no mistake.
func (b *binder) bind(n *Node) bool {
	spec := n.Spec
	kind, err := operators.KindOf(spec)
	if err != nil {
		b.problem(spec, "%v", err)
		return false
	}
	for _, in := range spec.Inputs {
		if !b.bound[in] {
			return false
		}
		n.In = append(n.In, b.nodes[in].Out)
		b.nodes[in].Consumers = append(b.nodes[in].Consumers, n)
	}
	if spec.Source != nil {
		columns, ok := b.schemas[spec.Name]
		if !ok {
			b.problem(spec, "its columns are unknown")
			return false
		}
		in := operator.RowType{Columns: columns}
		if in.All = in.Names(); b.before != nil {
			in.All = b.before[spec.ID].In[0].All
		}
		n.In = []operator.RowType{in}
	}
	if spec.Kind == plan.KindKeyBy && spec.Key == nil { // before a union, any column will do
		spec.Key = n.In[0].Names()[:1]
	}
	if spec.Lookup != nil {
		table, err := join.TableOf(spec.Lookup)
		if err != nil {
			b.problem(spec, "%v", err)
			return false
		}
		if b.before != nil {
			table.Columns = b.schemas[spec.Name]
		}
		n.In = append(n.In, table)
	}
	if n.Out, err = kind.Bind(spec, n.In); err != nil {
		b.problems(spec, err)
		return false
	}
	if n.Out.From = spec.Name; spec.Normalize != nil {
		n.Out.From = spec.Normalize.Source // messages use the name that the user knows
	} else if spec.Kind == plan.KindKeyBy {
		n.Out.From = n.In[0].From
	}
	if n.Out.Columns != nil {
		n.Out.All = n.Out.Names()
		if b.before != nil {
			n.Out.All = b.before[spec.ID].Out.All
		}
	}
	return true
}

// Bind binds a plan. schemas holds all columns of each source, by the source's name. The plan holds those
// of tables. An error of kind Invalid lists all mistakes. The plan of the result also has the operators
// that captured tables need.
func Bind(plan *plan.Plan, schemas map[string]*arrow.Schema, disabledRules ...string) (*Graph, error) {
	plan, err := planCaptures(plan, schemas)
	if err != nil {
		return nil, base.WithKind(base.Invalid, err)
	}
	first := &binder{plan: plan, schemas: schemas}
	first.run()
	if len(first.bad) > 0 {
		return nil, base.WithKind(base.Invalid, errors.Join(first.bad...))
	}
	first.checkTextual()
	// Bind again with only the columns in use. Any problem now is a mistake in this package.
	projected := first.projected()
	if len(first.bad) > 0 {
		return nil, base.WithKind(base.Invalid, errors.Join(first.bad...))
	}
	keyByWholeRows(plan, schemas, projected)
	again := &binder{plan: plan, schemas: projected, before: first.nodes}
	again.run()
	if len(again.bad) > 0 {
		return nil, base.WithKind(base.Internal, fmt.Errorf("bind the columns in use: %w", errors.Join(again.bad...)))
	}
	g := &Graph{Plan: plan, Nodes: again.nodes}
	if err := g.divide(); err != nil {
		return nil, base.WithKind(base.Invalid, err)
	}
	if err := g.optimize(disabledRules); err != nil {
		return nil, base.WithKind(base.Invalid, err)
	}
	return g, nil
}
