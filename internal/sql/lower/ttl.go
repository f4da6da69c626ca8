package lower

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// add adds an operator to the builder, with the TTL of the statement if that bounds its state. The
// retention of the typed node decides, so an operator that needs the TTL is added twice. The
// builder drops the first node, because nothing reads it.
func (t Target) add(spec plan.Spec, inputs []*plan.Node) (*plan.Node, error) {
	n, err := t.Builder.Add(spec, inputs...)
	if err != nil || t.ttl == 0 || n.TTL > 0 || !n.GroupsByKey() {
		return n, err
	}
	keeps := t.Builder.TypeOf(n).Keeps
	if slices.ContainsFunc(keeps, func(r plan.Retention) bool { return r.Bound >= plan.BoundedByTable }) {
		if err := t.checkRetractions(n, inputs); err != nil {
			return nil, err
		}
	}
	if !slices.ContainsFunc(keeps, func(r plan.Retention) bool { return r.Expirable }) {
		return n, nil
	}
	expiring := plan.NewNode(spec)
	expiring.TTL, expiring.KeysReturn = t.ttl, true
	return t.Builder.Add(expiring, inputs...)
}

// checkRetractions refuses a TTL for an operator that stores rows in order to retract their results.
func (t Target) checkRetractions(n *plan.Node, inputs []*plan.Node) error {
	if n.JoinsCurrentRows() || n.Kind == plan.KindAsOf { // a change of their table retracts no result
		return nil
	}
	for _, in := range inputs {
		if t.Builder.TypeOf(in).Changelog {
			return fmt.Errorf("state_ttl cannot apply to %s, because its input rows can be updated or deleted, even "+
				"after they have been forgotten: turn the TTL off for this statement with state_ttl = 'off'", n.Clause())
		}
	}
	return nil
}
