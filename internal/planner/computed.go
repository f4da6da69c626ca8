package planner

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
)

// If an operator uses a nested field or an expression where it needs a column, the builder adds projections
// around it:
//
//	input -> add temporary columns -> key-by -> operator -> drop temporary columns
//
// The KeyBy exists already, and may have other consumers. So the operator gets a copy of it, and the original
// disappears from the plan if nothing else reads it.

// resolveAndBind adds a node whose names may be inexact, with the projections that it needs.
func (b *Builder) resolveAndBind(spec *plan.Node, inputs []*typedNode) (*typedNode, error) {
	n, err := b.connect(spec, inputs)
	if err != nil {
		return nil, err
	}
	missing, err := resolveNames(&n.Node)
	if err != nil {
		return nil, mistake(spec, err)
	}
	if missing != nil {
		if inputs, err = b.compute(n, missing); err != nil {
			return nil, err
		}
		return b.resolveAndBind(n.Spec, inputs)
	}
	if n.Spec.Notes.NeedsArrival {
		n.Spec.Notes.NeedsArrival = false
		in, err := b.withArrival(n)
		if err != nil {
			return nil, err
		}
		return b.resolveAndBind(n.Spec, []*typedNode{in})
	}
	restoreFirstAndLast(n)
	if err := b.bind(n); err != nil {
		return nil, err
	}
	return b.dropTemporary(n)
}

// compute returns the inputs of a connected node with some more columns.
func (b *Builder) compute(n *typedNode, columns []plan.Expr) (inputs []*typedNode, err error) {
	for i, e := range columns {
		if _, _, err := n.In[0].TypeOf(e); err != nil {
			return nil, mistake(n.Spec, err)
		}
		// A grouping key appears in the result, so it is named like a selected field.
		if k := slices.Index(n.Spec.Key, e.Name); k >= 0 && n.Spec.Notes.Groups {
			leaf := leafName(e)
			hasSameLeaf := func(other plan.Expr) bool { return other.Name != e.Name && leafName(other) == leaf }
			if !slices.ContainsFunc(columns, hasSameLeaf) && !n.In[0].Columns.HasField(leaf) {
				n.Spec.Key[k], columns[i].Name = leaf, leaf
			}
		}
	}
	project := func(rows *typedNode, consumer *plan.Node) (*typedNode, error) {
		all := columns
		if rows.Spec.Notes.Temporary { // one projection adds all temporary columns
			all, rows = slices.Concat(rows.Spec.Project, columns), rows.inputs[0]
		}
		step, err := b.addStep(consumer, ".fields", plan.AddColumns(all...), rows)
		if err == nil {
			step.Spec.Notes.Temporary = true
		}
		return step, err
	}
	inputs = slices.Clone(n.inputs)
	for i, in := range inputs {
		if inputs[i], err = b.beforeShuffle(in, n.Spec, project); err != nil {
			return nil, err
		}
	}
	return inputs, nil
}

// beforeShuffle returns an input of a node with another step. If the input is partitioned by a KeyBy, which must
// directly precede its operator, the step comes before that KeyBy.
func (b *Builder) beforeShuffle(in *typedNode, consumer *plan.Node,
	step func(rows *typedNode, consumer *plan.Node) (*typedNode, error)) (_ *typedNode, err error) {
	if !in.partitions() {
		return step(in, consumer)
	}
	inputs := slices.Clone(in.inputs)
	for i := range inputs {
		if inputs[i], err = b.beforeShuffle(inputs[i], in.Spec, step); err != nil {
			return nil, err
		}
	}
	copied, err := b.addExact(plan.NewNode(in.Spec), inputs...)
	copied.generated = true
	return copied, err
}

// partitions reports whether n is a KeyBy or a union of them.
func (n *typedNode) partitions() bool {
	return n.Spec.Kind == plan.KindKeyBy || (n.Spec.Kind == plan.KindUnion && n.inputs[0].partitions())
}

// dropTemporary returns the result of an operator without the temporary columns that it passes on.
func (b *Builder) dropTemporary(n *typedNode) (*typedNode, error) {
	if !passesColumns(n.Spec) {
		return n, nil
	}
	var drop []string
	for _, name := range n.temporaryInputs() {
		spellings := []string{name}
		if n.Spec.Join != nil {
			spellings = append(spellings, n.Spec.Join.Names[1]+"_"+name)
		}
		for _, name := range spellings {
			if n.Out.Columns.HasField(name) && !slices.Contains(drop, name) {
				drop = append(drop, name)
			}
		}
	}
	if drop == nil {
		return n, nil
	}
	result, err := b.addStep(n.Spec, ".result", plan.DropColumns(drop...), n)
	if err == nil {
		result.Spec.Notes.DropsTemporary = true
	}
	return result, err
}

// passesColumns reports whether n returns input columns that the user has not asked for by name.
func passesColumns(n *plan.Node) bool {
	joinsAll := n.Join != nil && n.Join.Select == nil
	looksUpAll := n.Lookup != nil && n.Lookup.Select == nil
	return n.Top != nil || n.Over != nil || n.Kind == plan.KindLateRows || joinsAll || looksUpAll
}

// temporaryInputs returns the temporary columns that reach n.
func (n *typedNode) temporaryInputs() (names []string) {
	for _, in := range n.inputs {
		for i := 0; in.Spec.Notes.Temporary && i < len(in.Spec.Project); i++ {
			names = append(names, in.Spec.Project[i].Name)
		}
		isArrival := in.Spec.Notes.Temporary && in.Spec.Arrival != nil // it follows the projection
		if isArrival {
			names = append(names, in.Spec.Arrival.Position)
		}
		if isArrival || in.partitions() || n.Spec.Kind == plan.KindLateRows {
			names = append(names, in.temporaryInputs()...)
		}
	}
	return names
}

// checkLifted returns an error if an operator would have to call an external function itself.
func checkLifted(exprs []*plan.Expr) error {
	if slices.ContainsFunc(exprs, (*plan.Expr).CallsExternal) {
		return kernel.ErrExternalCall
	}
	return nil
}
