package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/operators/window"
	"github.com/sabot-stream/sabot/internal/plan"
)

// rule is an optimization. It must change neither the results nor the stored state of a job, so that any
// run may disable it.
//
// Optimizations that involve several operators are named rules, so that users can inspect and
// disable them. Column pruning and shuffle elision determine the layout of state, and are therefore
// phases of the planner instead.
type rule struct {
	name string
	// apply sets the hints of n and describes the effect, or returns "" if the rule does not match.
	apply func(n *Node) string
}

// rules lists all optimizations. They are independent of each other.
// docs/reference/optimizer.md explains each.
var rules = []rule{
	{"predicate-pushdown", pushPredicate},
	{"limit-pushdown", pushLimit},
	{"runtime-filter", pushRuntimeFilter},
	{"partial-aggregation", preAggregate},
	{"dictionary-scan", scanDictionaries},
	{"lazy-join-index", func(n *Node) string {
		return n.enable(operator.IndexLazily, "indexes short-lived rows only when they are probed")
	}},
	{"window-slicing", func(n *Node) string {
		return n.enable(operator.SliceWindows, "aggregates each row into one pane that its windows share")
	}},
}

// Rules returns the names of all rules.
func Rules() (names []string) {
	for _, r := range rules {
		names = append(names, r.name)
	}
	return names
}

// optimize applies every rule that is not disabled to every node.
func (g *Graph) optimize(disabled []string) error {
	known := append(Rules(), plan.SQLRules()...) // SQL has applied its own before
	for _, name := range disabled {
		if !slices.Contains(known, name) {
			return fmt.Errorf("cannot disable the unknown rule %q: the rules are %s%s", name, strings.Join(known, ", "),
				base.DidYouMean(name, known))
		}
	}
	for _, n := range g.Nodes {
		for _, r := range rules {
			if slices.Contains(disabled, r.name) {
				continue
			}
			if effect := r.apply(n); effect != "" {
				n.Applied = append(n.Applied, AppliedRule{Name: r.name, Effect: effect})
			}
		}
	}
	return nil
}

// pushPredicate lets a source skip decoding the other columns of rows that all of its consumers filter
// out. The filters stay in the plan, because a source may ignore the predicate.
func pushPredicate(n *Node) string {
	if n.Spec.Source == nil || len(n.Consumers) == 0 ||
		slices.ContainsFunc(n.Consumers, func(c *Node) bool { return c.Spec.Filter == nil }) {
		return ""
	}
	where, names := *n.Consumers[0].Spec.Filter, n.Consumers[0].Spec.Label()
	for _, c := range n.Consumers[1:] {
		where, names = where.Or(*c.Spec.Filter), names+" and "+c.Spec.Label()
	}
	n.Where = &where
	return "may skip rows rejected by " + names
}

// pushLimit matches window -> projections -> key-by -> top-N, and lets the window drop results that cannot be
// in the top N.
func pushLimit(n *Node) string {
	if n.Spec.Kind != plan.KindWindow {
		return ""
	}
	origins := map[string]string{}
	for _, name := range n.Out.Names() {
		origins[name] = name
	}
	next := n.onlyConsumer()
	for ; next != nil && next.Spec.Kind == plan.KindProject; next = next.onlyConsumer() {
		if origins = traceColumns(next, origins); origins == nil {
			return ""
		}
	}
	top := next.onlyConsumer()
	if top == nil || next.Spec.Key == nil || top.Spec.Top == nil {
		return ""
	}
	if n.Limit = window.LimitOf(&n.Node, next.Spec.Key, top.Spec.Top, origins); n.Limit == nil {
		return ""
	}
	return "returns only " + n.Limit.String()
}

// traceColumns maps the output columns of a projection to the columns of a window, given that map for its input.
// It returns nil if the projection computes a value. That could fail for one of the top N rows, whose successor
// the window would have dropped.
func traceColumns(project *Node, origins map[string]string) map[string]string {
	traced := map[string]string{}
	for _, e := range stateless.ColumnsOfProject(project.Spec, project.In[0]) {
		switch {
		case e.Op == plan.OpCol:
			traced[e.Name] = origins[e.Column]
		case e.KeepsTime && slices.Contains([]string{"window_start", "window_end"}, origins[e.Args[0].Column]):
			// SQL gives the bounds the type of the time column, which may lack a time zone.
			traced[e.Name] = origins[e.Args[0].Column]
		default:
			return nil
		}
	}
	return traced
}

// pushRuntimeFilter lets a join apply its consumer's runtime filter. The filter may read the consumer's
// state, so there must be no shuffle between them.
func pushRuntimeFilter(n *Node) string {
	next := n.onlyConsumer()
	for next != nil && next.Out.Local {
		next = next.onlyConsumer()
	}
	// Even a row that the consumer discards restarts the TTL of its key.
	if next == nil || !next.supports(operator.Prefilters) || next.Out.ForgetsKeys {
		return ""
	}
	return n.enable(operator.MaterializeLate, "builds only the rows that "+next.Spec.Name+" keeps")
}

// preAggregate splits an aggregation in two phases around an exchange.
func preAggregate(n *Node) string {
	if n.NewPreAggregator() == nil {
		return ""
	}
	n.Enabled |= operator.PreAggregate
	return "sends partial aggregates"
}

// scanDictionaries lets a source keep the dictionary encoding of its files.
//
// A Parquet file stores a repeated string once per row group. Decoding would copy it into every
// row, although a top-N or a join keeps few of them. State still holds plain strings: a dictionary
// would save memory, but each checkpoint would have to decode it.
func scanDictionaries(n *Node) string {
	if n.Spec.Source == nil || !hasStrings(n.Out.Columns.Fields()) {
		return ""
	}
	eventTime, timed := n.Spec.Source.EventTime()
	for _, name := range eventTime.Columns() {
		if fields, _ := n.Out.Columns.FieldsByName(name); timed && hasStrings(fields) {
			return "" // the lane computes event times from plain columns
		}
	}
	if !acceptDictionaries(n.Consumers) {
		return ""
	}
	n.Enabled |= operator.EmitDictionaries
	return "may keep strings dictionary-encoded"
}

// acceptDictionaries reports whether the nodes, and all nodes that they forward to, accept dictionaries.
func acceptDictionaries(nodes []*Node) bool {
	for _, n := range nodes {
		var ok bool
		switch {
		case n.Spec.Publishes():
			ok = !n.In[0].Upserts && connectors.OfSink(n.Spec.Impl).Dictionaries
		case n.Shuffles(): // only single-column keys can be encoded from a dictionary
			key := n.Out.KeyFields()
			ok = (len(key) == 1 || !hasStrings(key)) && acceptDictionaries(n.Consumers)
		case n.supports(operator.ForwardsDictionaries):
			ok = acceptDictionaries(n.Consumers)
		default: // a late output would forward the input rows
			ok = n.supports(operator.ConsumesDictionaries) && !n.hasLateOutput()
		}
		if !ok {
			return false
		}
	}
	return len(nodes) > 0
}

func hasStrings(fields []arrow.Field) bool {
	return slices.ContainsFunc(fields, func(f arrow.Field) bool { return operator.IsBytes(f.Type) })
}
