package upgrade

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/plan"
)

func (d *decider) stateless(was, n *plan.Node) {
	if was == nil {
		d.report(n.Name, "", New, "")
		return
	}
	if how := d.differs(was, n); how != "" {
		d.report(n.Name, "", Changed, "%s", how)
		return
	}
	d.report(n.Name, "", Kept, "")
}

// differs describes how a node has changed, or returns "". Connector identities are compared
// elsewhere.
func (d *decider) differs(was, n *plan.Node) string {
	from, to := inputs(&d.was, was), inputs(d.now.Plan, n)
	if !slices.Equal(from, to) {
		from = upstream(&d.was, was, func(n *plan.Node) string { return checkpoint.LabelOf(d.manifest, n.Name) })
		if to = upstream(d.now.Plan, n, (*plan.Node).Label); slices.Equal(from, to) || len(from) == 0 {
			return stepsChanged
		}
		return fmt.Sprintf("its input was %s and is %s", strings.Join(from, ", "), strings.Join(to, ", "))
	}
	if sameOptions(was, n) {
		return ""
	}
	return "its options have changed"
}

// sameOptions compares two nodes, ignoring their names, ids and inputs.
func sameOptions(was, n *plan.Node) bool {
	x, y := *was, *n
	if x.Process != nil && y.Process != nil { // decider.values compares the state handles
		p, q := *x.Process, *y.Process
		p.State, q.State = nil, nil
		x.Process, y.Process = &p, &q
	}
	if x.View != nil && y.View != nil { // its history and the names that readers see do not affect its rows
		x.View, y.View = &plan.ViewSpec{Columns: x.View.Columns}, &plan.ViewSpec{Columns: y.View.Columns}
	}
	x.ID, y.ID, x.Name, y.Name, x.Inputs, y.Inputs, x.Sink, y.Sink = 0, 0, "", "", nil, nil, nil, nil
	x.Columns, y.Columns = nil, nil
	if x.Source != nil && y.Source != nil {
		s := *x.Source
		s.Identity = y.Source.Identity
		x.Source = &s
	}
	a, err1 := json.Marshal(x)
	b, err2 := json.Marshal(y)
	return err1 != nil || err2 != nil || string(a) == string(b)
}

func inputs(p *plan.Plan, n *plan.Node) []string {
	out := make([]string, len(n.Inputs))
	for i, in := range n.Inputs {
		out[i] = p.Nodes[in].Name
	}
	return out
}
