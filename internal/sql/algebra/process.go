package algebra

import (
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Process describes a ProcessOp. Its expressions are renamed columns.
type Process struct {
	Function string // its name
	ID       string // as in udf.External
	TTL      time.Duration
	Rows     string // the Identity.Rows of the node as it was bound

	// These give columns of the input the names that the function knows. Time is zero without ORDER BY.
	Inputs, Keys []plan.Expr
	Time         plan.Expr
	// Results gives the declared columns the names that the node defines.
	Results []plan.Expr
	// ResultTime is the one of Results that has the time of its call, or zero.
	ResultTime plan.Expr
}

// identifyProcess returns the identity of a ProcessOp.
func identifyProcess(n *Node, in identified) identified {
	p := n.Process
	parts := []any{in.rows, p.ID, p.TTL, p.Time.Name}
	for _, e := range p.Inputs {
		parts = append(parts, e.Name, in.values.id(e.Column))
	}
	for _, e := range p.Keys {
		parts = append(parts, e.Name)
	}
	out := identified{plan.Hash(parts), values{}}
	for _, e := range p.Keys {
		out.values[e.Column] = plan.Value{ID: plan.Hash(out.rows, e.Name)}
	}
	for _, e := range p.Results {
		out.values[e.Name] = plan.Value{ID: plan.Hash(out.rows, e.Column)}
	}
	return out
}
