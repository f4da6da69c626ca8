package operator

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Kind describes one kind of operator to the planner, the lanes and state queries. Its methods may
// be called from any goroutine.
//
// A Kind holds everything that is specific to its operator. Its tables declare their columns and
// terms as data, so edits and state queries need no case for it, and cannot overlook its state.
type Kind interface {
	// Bind checks a node against its input types and returns its output type. It reports several
	// mistakes with errors.Join.
	Bind(n *plan.Node, in []RowType) (RowType, error)
	// Tables describes the operator's keyed state, or returns nil if it has none. The engine
	// fills in the stage.
	Tables(n *Node) ([]*pb.Table, error)
	// Open returns the instance for one lane, which must use exactly the tables that Tables
	// describes.
	Open(n *Node, lane Lane) (Operator, error)
	// View returns the decoder for a table of a checkpoint. n comes from the stored plan, so it has
	// no Go functions.
	View(n *plan.Node, t *pb.Table) (*View, error)
}

// Positional is a Kind whose operators can break ties by the positions of rows in the input.
type Positional interface {
	// Positions reports whether a bound node uses positions if Node.Positioned is set, and whether
	// its output rows then keep them.
	Positions(n *Node) (uses, forwards bool)
}

// Stateless is embedded by kinds without keyed state.
type Stateless struct{}

// IsStateless marks the kind.
func (Stateless) IsStateless() {}

// Tables implements Kind.
func (Stateless) Tables(*Node) ([]*pb.Table, error) { return nil, nil }

// View implements Kind.
func (Stateless) View(n *plan.Node, t *pb.Table) (*View, error) { return nil, UnknownTable(n, t) }

// UnknownTable returns the error of Kind.View for a table that a newer version has written.
func UnknownTable(n *plan.Node, t *pb.Table) error {
	return base.WithKind(base.Invalid, fmt.Errorf("this version of sabot cannot read table %q, of kind %q, of the %s %q",
		t.Name, t.Kind, n.Kind, n.Name))
}

// Boundary is embedded by sources, sinks and shuffles, whose rows the lane moves itself.
type Boundary struct{ Stateless }

// IsBoundary marks the kind.
func (Boundary) IsBoundary() {}

// Open implements Kind.
func (Boundary) Open(n *Node, _ Lane) (Operator, error) {
	return nil, fmt.Errorf("the %s %q is a boundary of its lane, not an operator in it", n.Spec.Kind, n.Spec.Name)
}

// Scannable is a Kind whose operators may be a Replayer.
type Scannable interface {
	// CanScan reports whether the operator of a node of a bound plan is one.
	CanScan(n *plan.Node) bool
}

// TimeDependent is a Kind whose operators may depend on the event times of their input rows, other
// than to break ties or to pass them on.
type TimeDependent interface {
	// UsesEventTime reports whether a bound node does. Some input of it has an event time.
	UsesEventTime(n *Node) bool
}
