package outline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// Connectors is the Impl of a deferred node, as far as Attach needs it.
type Connectors interface {
	// Connector returns the connector of a source or a lookup that SQL has added to a stored plan, or nil if it
	// knows none. It does no I/O.
	Connector(stored *plan.Plan, n *plan.Node) (any, error)
}

// Attach returns a copy of a stored plan that can run: its nodes have the connectors and functions that the
// job has under their names. It builds no deferred parts, and does no I/O. The error is of kind Invalid
// unless the same program has built the plan.
func (j *Job) Attach(stored *plan.Plan) (*plan.Plan, error) {
	outline, err := j.Plan()
	if err != nil {
		return nil, err
	}
	if outline.Digest() != stored.Program {
		return nil, base.WithKind(base.Invalid, errors.New("its operators or its script are not those of the stored plan"))
	}
	inMirror := map[string]func(*plan.Node) (any, error){}
	for _, n := range j.nodes {
		if n.IsMirrorCatalog() {
			inMirror[n.Name] = n.Impl.(*mirror.Mirror).Connectors(stored)
		}
	}
	p := *stored
	p.Nodes = make([]*plan.Node, len(stored.Nodes))
	for i, original := range stored.Nodes {
		n, _ := original.Editable()
		n.SetOrigin(stored.Origins[n.Name])
		p.Nodes[i] = n
		if own := j.named[cmp.Or(n.Written, n.Name)]; own != nil {
			attachCode(n, own)
		} else if n.Mirror != nil {
			if n.Impl, err = inMirror[n.Mirror.Name](n); err != nil {
				return nil, base.WithKind(base.Invalid, fmt.Errorf("%s %q: %w", n.Kind, n.Name, err))
			}
		} else if id := n.FunctionID(); id != "" {
			n.Impl = j.functions[id]
		} else if n.Source != nil || n.Lookup != nil {
			if n.Impl, err = ConnectorOf(j.nodes, stored, n); err != nil {
				return nil, base.WithKind(base.Invalid, fmt.Errorf("source %q: %w", n.Label(), err))
			}
		}
	}
	return &p, nil
}

// attachCode gives a stored node the connector or the functions of the node that the program has written.
func attachCode(n, written *plan.Node) {
	n.Impl = written.Impl
	aggs, own := n.Aggs(), written.Aggs()
	for i, a := range aggs {
		if k := slices.IndexFunc(own, func(other plan.Agg) bool { return other.Name == a.Name }); k >= 0 {
			aggs[i].Impl, aggs[i].Layout = own[k].Impl, own[k].Layout
		}
	}
}

// ConnectorOf asks the deferred parts among the nodes of an outline for the connector of a stored source or lookup. It
// returns an error if none has it at the stored location, which a parameter of the job may have changed.
func ConnectorOf(outline []*plan.Node, stored *plan.Plan, n *plan.Node) (any, error) {
	for _, part := range outline {
		script, ok := part.Impl.(Connectors)
		if !ok {
			continue
		}
		impl, err := script.Connector(stored, n)
		if err != nil {
			return nil, err
		}
		source, want := impl, ""
		if table, ok := impl.(connectors.WholeTable); ok {
			source, want = table.Source, n.Lookup.Identity
		} else if n.Source != nil {
			want = n.Source.Identity
		}
		if impl != nil && connectors.OfSource(source).Location == want {
			return impl, nil
		}
	}
	return nil, errors.New("it does not have the location of the stored plan")
}
