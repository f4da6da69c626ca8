package plan

import (
	"fmt"
	"slices"
	"strings"
)

// Bound is a kind of limit on a number of rows. A greater Bound is a weaker limit.
type Bound uint8

// The bounds. The zero value is none of them.
const (
	BoundedByEnd   Bound = iota + 1 // by an input that ends, or by a constant
	BoundedByTime                   // by the rows of a recent period
	BoundedByTable                  // by the current rows of a changing table
	Unbounded
)

// Retention describes a part of the state of a node.
type Retention struct {
	Rows  string `json:"rows"` // such as "one result for each key"
	Bound Bound  `json:"bound"`
	// Expirable is set if the rows are Unbounded, and Node.TTL would bound them.
	Expirable bool `json:"expirable,omitzero"`
	// HasDeadline is set if the key bounds the event time, so that the watermark could close each group.
	HasDeadline bool   `json:"has_deadline,omitzero"`
	Note        string `json:"note,omitzero"` // such as the size of a row
}

func (r Retention) String() string {
	text := r.Rows
	if r.Bound == Unbounded {
		text += ", forever"
	}
	if r.Note != "" {
		text += "; " + r.Note
	}
	return text
}

// StateWarning returns a sentence or two about the unbounded state of a node of a bound plan, in
// the terms of SQL. It returns "" if the node has none.
func (p *Plan) StateWarning(n *Node) string {
	var rows []string
	expirable := false
	for _, r := range n.Keeps {
		if r.Bound == Unbounded {
			rows, expirable = append(rows, r.Rows), expirable || r.Expirable
		}
	}
	if rows == nil {
		return ""
	}
	subject := p.statementOf(n)
	if n.Index != nil {
		subject = fmt.Sprintf("the index %q", n.Index.Name)
	} else if !n.IsResult() {
		subject = n.Clause() + " in " + subject
	}
	if n.Process != nil && n.Process.Call != nil {
		return fmt.Sprintf("the state of %s can grow forever: it keeps each key until the function clears the key's "+
			"state. To forget idle keys, add ttl = '30 days' to the function's options. "+
			"That changes the result: a forgotten key starts over if it returns", subject)
	}
	text := fmt.Sprintf("the state of %s can grow forever: it keeps %s", subject, strings.Join(rows, ", and "))
	switch period := p.groupedPeriod(n); {
	case period != "":
		return fmt.Sprintf("%s. To free each %s once the watermark has passed it, group by window_start of "+
			"tumble(TABLE, '1 %s')", text, period, period)
	case expirable:
		return text + ". To forget old keys, put SET state_ttl = '30 days' before the statement. " +
			"That changes the result: a forgotten key starts over if it returns"
	}
	return text
}

// StateWarningsOf returns the StateWarning of each node on which a result depends, including the
// result itself.
func (p *Plan) StateWarningsOf(result *Node) (warnings []string) {
	feeds := make([]bool, len(p.Nodes))
	feeds[result.ID] = true
	for _, n := range slices.Backward(p.Nodes[:result.ID+1]) {
		if !feeds[n.ID] {
			continue
		}
		for _, in := range n.Inputs {
			feeds[in] = true
		}
		if w := p.StateWarning(n); w != "" && !slices.Contains(warnings, w) {
			warnings = append(warnings, w)
		}
	}
	slices.Reverse(warnings)
	return warnings
}

// statementOf names the view or the INSERT to which a node belongs.
func (p *Plan) statementOf(n *Node) string {
	for _, result := range p.Nodes[n.ID:] {
		switch {
		case p.LabelOf(result) != p.LabelOf(n): // it belongs to another statement
		case result.View != nil:
			return fmt.Sprintf("the view %q", result.View.Name)
		case result.Sink != nil:
			return fmt.Sprintf("the INSERT into %q", p.LabelOf(result))
		}
	}
	return fmt.Sprintf("%q", p.LabelOf(n))
}

// Clause names the part of a SQL statement for which a stateful node stands.
func (n *Node) Clause() string {
	switch n.Kind {
	case KindAggregate:
		if n.Aggregate.Global {
			return "the aggregation"
		}
		if len(n.Aggregate.Aggs) == 0 {
			return "DISTINCT"
		}
		return "GROUP BY"
	case KindTop:
		if n.Top.N == 1 && !n.Top.Ties {
			return "the deduplication"
		}
		return "the top-N"
	case KindOver:
		return "OVER"
	case KindMatch:
		return "MATCH_RECOGNIZE"
	case KindJoin, KindArrange:
		return "the join"
	case KindAsOf:
		return "the as-of join"
	case KindRecall:
		return "the lookup"
	case KindDuring:
		return "now()"
	case KindMemo:
		return "the function call"
	case KindProcess:
		return "the process function"
	case KindFinal:
		return "final = true"
	}
	return "the " + string(n.Kind)
}

// groupedPeriod returns a unit such as "day" if n groups rows with event times by the start of such
// periods, and otherwise "".
func (p *Plan) groupedPeriod(n *Node) string {
	if n.Aggregate == nil || !n.Keeps[0].HasDeadline {
		return ""
	}
	keyBy := p.Nodes[n.Inputs[0]]
	for _, column := range keyBy.Key {
		e := p.definition(keyBy, column)
		if e.Op == OpCast && e.Type == "date32" {
			return "day"
		}
		if e.Op == OpCall && e.Func == "date_trunc" && e.Args[0].Op == OpLit {
			return strings.ToLower(e.Args[0].Lit.Str)
		}
	}
	return ""
}

// definition follows a column of n through the stateless nodes before it, to the expression that
// computes it. It returns a column reference if there is none.
func (p *Plan) definition(n *Node, column string) Expr {
	for ; len(n.Inputs) == 1 && n.Keeps == nil; n = p.Nodes[n.Inputs[0]] {
		i := IndexOfName(n.Project, column)
		if i < 0 {
			continue
		}
		if n.Project[i].Op != OpCol {
			return n.Project[i]
		}
		column = n.Project[i].Column
	}
	return Col(column)
}
