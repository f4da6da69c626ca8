package lower

import (
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Target is the plan to which statements are lowered.
type Target struct {
	Builder *planner.Builder
	// Function returns the external function with an ID, or the zero value.
	Function func(id string) plan.Function
	// Admit may refuse an operator before it is added. It may be nil.
	Admit func(plan.Spec) error

	ttl       time.Duration // of the Query that is being lowered
	maySpread bool          // likewise
}

// Stream is a node of the target, or the first error on the way to it. A step after an error adds nothing.
type Stream struct {
	target Target
	node   *plan.Node
	err    error
	// usesTime is set if the rows have passed a construct of event time, which has asked for the watermark.
	usesTime bool
	// shuffles counts the KeyBys since the rows got their processing time.
	shuffles int
	// isReordered is set if an operator has held back some rows since then, and so has let others overtake them.
	isReordered bool
	// cause explains why the rows can change. It is empty if they cannot, or if no clause of the statement is known.
	cause string
}

// Of returns the stream of a node that the builder has created.
func (t Target) Of(n *plan.Node) Stream { return Stream{target: t, node: n} }

// Add adds an operator whose expressions call no external function.
func (t Target) Add(spec plan.Spec, inputs ...Stream) Stream {
	nodes := make([]*plan.Node, len(inputs))
	for i, in := range inputs {
		if in.err != nil {
			return in
		}
		nodes[i] = in.node
	}
	if t.Admit != nil {
		if err := t.Admit(spec); err != nil {
			return Stream{target: t, err: err}
		}
	}
	n, err := t.add(spec, nodes)
	out := Stream{target: t, node: n, err: err}
	for _, in := range inputs {
		out.usesTime, out.shuffles = out.usesTime || in.usesTime, max(out.shuffles, in.shuffles)
		out.isReordered = out.isReordered || in.isReordered
		if out.cause == "" && out.rowType().Changelog {
			out.cause = in.cause
		}
	}
	if t := out.rowType(); t.ProcTime == nil {
		out.shuffles, out.isReordered = 0, false
	} else if n.Kind == plan.KindKeyBy && !t.Local {
		out.shuffles++
	} else if reorders(n) {
		out.isReordered = true
	}
	return out
}

// reorders reports whether an operator may emit the rows of a key in another order than they have arrived.
func reorders(n *plan.Node) bool {
	return (n.Over != nil && !n.Over.ByArrival) || (n.Top != nil && !n.Top.ByArrival) || (n.Join != nil && !n.Join.Current)
}

// rowType returns the columns and traits of s. After an error, it returns the zero value.
func (s Stream) rowType() operator.RowType {
	if s.err != nil {
		return operator.RowType{}
	}
	return s.target.Builder.TypeOf(s.node)
}

// Cause names the clause that lets the rows change, and the nearest spelling that does not. It may be empty.
func (s Stream) Cause() string { return s.cause }

// Node returns the node that has the rows of s.
func (s Stream) Node() (*plan.Node, error) { return s.node, s.err }

// Then adds operators one after the other, and those for the external functions that they call.
func (s Stream) Then(specs ...plan.Spec) Stream {
	for _, spec := range specs {
		steps, err := plan.LiftCalls(spec, s.target.Function)
		s = s.failing(err)
		for _, step := range steps {
			s = s.target.Add(step, s.spreadFor(step))
		}
	}
	return s
}

// spreadFor shuffles the rows of a source if the next step calls a function that asks for that.
func (s Stream) spreadFor(step plan.Spec) Stream {
	n, _ := step.(plan.Named)
	call, isCall := n.Spec.(plan.CallSpec)
	if !isCall || s.err != nil || !s.target.maySpread || !s.target.Function(call.Function).Spreads {
		return s
	}
	if s.rowType().Changelog || s.target.Builder.IsShuffled(s.node) { // their key spreads these rows
		return s
	}
	return s.Then(plan.Spread()...)
}

// failing returns s with an error, unless it has one already. err may be nil.
func (s Stream) failing(err error) Stream {
	if s.err == nil && err != nil {
		return Stream{target: s.target, err: base.WithKind(base.Invalid, err)}
	}
	return s
}

// Select projects s to some named expressions.
func (s Stream) Select(columns ...plan.Expr) Stream {
	return s.Then(plan.ProjectSpec{Columns: columns})
}

// extend appends named expressions, if there are any.
func (s Stream) extend(columns ...plan.Expr) Stream {
	if len(columns) == 0 {
		return s
	}
	return s.Then(plan.AddColumns(columns...))
}

func (s Stream) keyBy(columns ...string) Stream { return s.Then(plan.KeyBySpec{Columns: columns}) }

func named(name string, spec plan.Spec) plan.Spec { return plan.Named{Name: name, Spec: spec} }
