package algebra

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/plan"
)

// matchInputs returns the columns that a MatchOp stores, in the order in which they break ties.
func matchInputs(n *Node) []string {
	reads := setOf(n.reads())
	columns, _ := partition(n.Inputs[0].Columns(), func(c string) bool { return reads[c] })
	return columns
}

func (b *builder) match(in *sabot.Stream, n *Node) *sabot.Stream {
	columns, keys := Refs(matchInputs(n)), n.Keys
	if len(keys) == 0 { // errors do not mention this key
		columns, keys = append(columns, plan.Lit(0).As(plan.GlobalKey)), []string{plan.GlobalKey}
	}
	return b.project(b.project(in, columns).KeyBy(keys...).Match(b.name("match"), *n.Match), Refs(n.Columns()))
}

// match lets a MatchOp emit each match once, if its rows are in order of event time.
func (p *timePlanner) match(n *Node) *Node {
	in, first := p.traits[p.derive(n.Inputs[0])], n.Match.By[0]
	if first.Descending || !in.determinesTime(first.Column) {
		return p.derive(n)
	}
	n.Match = new(*n.Match)
	n.Match.FollowsTime = true
	var out traits
	if n.Match.Within > 0 { // otherwise a match may be decided any time after its last row
		out.offsets = map[string]span{}
		for _, m := range n.Match.Measures {
			if offset, ok := in.offsets[m.Column]; ok && m.IsOfLastRow() {
				out.offsets[m.Name] = offset
			}
		}
	}
	p.traits[n] = out
	return n
}

// identifyMatch returns the identity of a MatchOp. Its rows depend on its measures, because these may
// fail, and their columns break ties.
func identifyMatch(n *Node, in identified) identified {
	spec, known := n.Match, maps.Clone(in.values)
	parts := []any{in.rows, known.ofOrder(spec.By), spec.Pattern, spec.Within, spec.Skip, spec.SkipVariable}
	for _, c := range slices.Concat(n.Keys, []string{""}, matchInputs(n)) {
		parts = append(parts, known.id(c))
	}
	for _, v := range slices.Concat(spec.Operands, spec.Measures) {
		for _, arg := range v.Args {
			known[arg.Name] = known.of(arg)
		}
		known[v.Name] = known.ofAggregate(Hash(v.Variable, v.Prev), v.Agg)
	}
	var unordered []string
	for _, e := range spec.Define {
		unordered = append(unordered, Hash(e.Name, known.of(e).ID))
	}
	for _, m := range spec.Measures {
		unordered = append(unordered, known.id(m.Name))
	}
	slices.Sort(unordered)
	out := identified{Hash(parts, unordered), values{}}
	for _, c := range n.Columns() {
		out.values[c] = Value{ID: Hash(out.rows, known.id(c))}
	}
	return out
}

// selectsPartitions returns a predicate for the conditions that keep or remove whole partitions of a
// MatchOp. Removing any other row would make its neighbors adjacent.
func (c *Columns) selectsPartitions(n *Node) func(plan.Expr) bool {
	// A condition can tell some equal keys apart, such as 1.0 and 1.00.
	exact, _ := partition(n.Keys, func(key string) bool { return c.bindingOf(key).Op == plan.OpCol })
	// A condition on the clock would turn the input into a changelog.
	return func(e plan.Expr) bool { return over(exact)(e) && !slices.Contains(e.Columns(), Now) }
}
