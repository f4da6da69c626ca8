package planner

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/outline"
)

// Part is the Impl of a deferred node of an outline: a SQL statement, whose operators depend on the columns of its
// tables.
type Part interface {
	// Build adds the operators to c, and returns the node with their result. It returns nil if the part has no
	// consumers, or has reported a problem. It is called once for each compilation, after the inputs of its node.
	Build(c *Compilation) *plan.Node
}

// Start holds the facts from which a job is compiled.
type Start struct {
	// Earlier is the plan of the last checkpoint. It is empty for a new run. Any choice that the
	// program does not determine, such as one of the facts below, must be taken from there if
	// possible, and be stored in Compilation.Plan.
	Earlier  *plan.Plan
	Describe DescribeFunc
	// DescribeUnread is like Describe for a source that no operator will read, and so may skip the
	// checks of its setup. It may be nil.
	DescribeUnread DescribeFunc
	// SourceBytes has the size of each source that Describe has been called for, by name. It is 0 if unknown.
	SourceBytes map[string]int64
	// Resnapshot names the sources that this start reads again. Their columns may take new types.
	Resnapshot []string
	// Dropped has the columns that captured tables have lost, by table name. They are removed from
	// the recorded columns.
	Dropped map[string][]string
	// Rebuild names the views that are planned and built again, although they have not changed.
	Rebuild []string
	// Stored has the captured tables whose rows a backfill can scan, by source.
	Stored        map[string]plan.StoredTable
	DisabledRules []string // of the SQL optimizer
	Mirrors       []plan.Mirror
	Types         *TypeCache // may be nil
}

// Compilation is one pass over an outline.
type Compilation struct {
	Start
	*Builder
	Outline *plan.Plan
	Plan    *plan.Plan  // the result; it gets its nodes when all parts are built
	Shared  map[any]any // for the parts of one script

	built    []*plan.Node // by node of the outline; nil after a problem
	sinks    map[*plan.Node]plan.SinkSpec
	atEnd    []func()
	problems []error
	building *plan.Node           // of the outline
	mistakes map[*plan.Node]error // the first problem of each node of the outline
	rejected ClientErrors
	inputs   inputs
}

// IsDeferred reports whether an outline needs Compile before Bind.
func IsDeferred(outline *plan.Plan) bool {
	return slices.ContainsFunc(outline.Nodes, func(n *plan.Node) bool { return n.Kind == plan.KindDeferred || n.IsMirrorCatalog() })
}

// Compile returns the logical plan of an outline, with the operators of its deferred parts. It modifies neither the
// outline nor the earlier plan. An error of kind Invalid lists the mistakes of all parts. It wraps
// *ProgramErrors, or ClientErrors if only the statements of clients have mistakes.
//
// It describes only the sources that the parts read, and uses the columns that the earlier plan records for them. The
// operators of the outline that no part reads stay as they are written. Bind then adds all nodes to another builder,
// which checks them against the columns that the sources really have.
func Compile(outline *plan.Plan, start Start) (*plan.Plan, error) {
	c := &Compilation{
		Start:   start,
		Outline: outline,
		Plan:    &plan.Plan{Job: outline.Job, Script: outline.Script, Undos: outline.Undos},
		Shared:  map[any]any{},
		built:   make([]*plan.Node, len(outline.Nodes)),
		sinks:   map[*plan.Node]plan.SinkSpec{},
		inputs:  newInputs(),

		mistakes: map[*plan.Node]error{},
	}
	c.Plan.Connectors = map[string]plan.Connector{}
	c.Builder = NewBuilder(c.knownColumns)
	c.types = start.Types
	// An operator that has emitted a changelog keeps doing so, which the statements that read it must know.
	c.Earlier = c.Earlier.KeepChangelogs(c.Earlier)
	isRead := make([]bool, len(outline.Nodes))
	for id, n := range slices.Backward(outline.Nodes) {
		for _, in := range n.Inputs {
			isRead[in] = isRead[in] || isRead[id] || n.Kind == plan.KindDeferred
		}
	}
	for id, n := range outline.Nodes {
		c.building = n
		c.built[id] = c.build(n, isRead[id])
	}
	if len(c.problems) > 0 {
		return nil, base.WithKind(base.Invalid, &ProgramErrors{errors.Join(c.problems...), c.failedResults()})
	}
	if len(c.rejected) > 0 {
		return nil, base.WithKind(base.Invalid, c.rejected)
	}
	var err error
	if c.Plan.Nodes, err = c.finish(); err != nil {
		return nil, err
	}
	for _, f := range c.atEnd {
		f()
	}
	c.Plan.Inputs = c.inputs.inUse(c.Plan)
	return c.Plan, nil
}

// build returns the counterpart of a node of the outline, or nil after a problem.
func (c *Compilation) build(n *plan.Node, needsType bool) *plan.Node {
	var inputs []*plan.Node
	for _, in := range n.Inputs {
		if c.built[in] == nil {
			return nil
		}
		inputs = append(inputs, c.built[in])
	}
	if part, ok := n.Impl.(Part); ok {
		return part.Build(c)
	}
	if needsType {
		added, err := c.Add(n, inputs...)
		c.Report(err)
		return added
	}
	added := c.appendUntyped(n, inputs...)
	if n.Sink != nil {
		spec := c.sinks[inputs[0]]
		spec.Identity = n.Sink.Identity
		added.Sink = &spec
	}
	return added
}

// Built returns the typed counterpart of an input of a deferred node. It returns nil if that has yet to be built.
func (c *Compilation) Built(n *plan.Node) *plan.Node { return c.built[n.ID] }

// DescribeSink sets the options, except for the identity, of the sink that reads the result of a part.
func (c *Compilation) DescribeSink(result *plan.Node, spec plan.SinkSpec) { c.sinks[result] = spec }

// AddSink adds a sink that the outline lacks, because a part has found the need for it.
func (c *Compilation) AddSink(sink, rows *plan.Node) { c.appendUntyped(sink, rows) }

// AtEnd adds a function that is called if all parts have been built. The nodes of Plan have their final names then.
func (c *Compilation) AtEnd(f func()) { c.atEnd = append(c.atEnd, f) }

// Report records an error of the builder, which has a location. It ignores nil, and the repetition of an error that
// several parts have met.
func (c *Compilation) Report(err error) {
	if err == nil {
		return
	}
	if c.mistakes[c.building] == nil {
		c.mistakes[c.building] = err
	}
	isKnown := func(other error) bool { return other.Error() == err.Error() }
	if !slices.ContainsFunc(c.problems, isKnown) {
		c.problems = append(c.problems, err)
	}
}

// Problem records a mistake at a location of the user's program.
func (c *Compilation) Problem(location string, err error) {
	c.Report(outline.Locate(location, err))
}

// knownColumns is the DescribeFunc of the builder.
func (c *Compilation) knownColumns(n *plan.Node) (*arrow.Schema, error) {
	if n.Source != nil && n.Source.Constant { // they are part of the statement
		return c.Describe(n)
	}
	schema, err := c.ColumnsOf(n, "")
	if err != nil {
		return nil, err
	}
	return withFields(schema, c.inputs.gained[n.Name]), nil
}
