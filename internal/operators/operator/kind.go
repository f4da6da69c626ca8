package operator

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// Kind is everything Sabot knows about one kind of operator. Its methods may be called from any
// goroutine.
type Kind interface {
	// Bind checks a node against the rows of its inputs, and returns those that it produces. An
	// error may join several, one for each mistake.
	Bind(n *plan.Node, in []RowType) (RowType, error)
	// Tables describes the operator's keyed state, or returns nil if it has none. The engine
	// fills in the stage.
	Tables(n *Node) ([]*pb.Table, error)
	// Open returns the instance of one lane, which works on the tables that Tables describes.
	Open(n *Node, lane Lane) (Operator, error)
	// View returns the reader of one of the tables in a checkpoint. The plan of the checkpoint
	// contains n, without its function.
	View(n *plan.Node, t *pb.Table) (*View, error)
}

// Stateless implements the methods that concern state for kinds without any.
type Stateless struct{}

func (Stateless) IsStateless() {}

// Tables implements Kind.
func (Stateless) Tables(*Node) ([]*pb.Table, error) { return nil, nil }

// View implements Kind.
func (Stateless) View(n *plan.Node, t *pb.Table) (*View, error) { return nil, UnknownTable(n, t) }

func UnknownTable(n *plan.Node, t *pb.Table) error {
	return base.WithKind(base.Invalid, fmt.Errorf("this version of sabot cannot read table %q, of kind %q, of the %s %q",
		t.Name, t.Kind, n.Kind, n.Name))
}

// Boundary is the part of kinds whose rows enter or leave a lane. The engine moves these rows
// itself, so there is no operator to open.
type Boundary struct{ Stateless }

func (Boundary) IsBoundary() {}

// Open implements Kind.
func (Boundary) Open(n *Node, _ Lane) (Operator, error) {
	return nil, fmt.Errorf("the %s %q is a boundary of its lane, not an operator in it", n.Spec.Kind, n.Spec.Name)
}
