package yamljob

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/plan"
)

// from returns the union of a sink's inputs, or nil after an error.
func (r *reader) from(e entry, es []entry) *sabot.Stream {
	all := r.inputs(e, es)
	if len(all) == 0 {
		return nil
	}
	return unionOf(all)
}

func unionOf(all []*sabot.Stream) *sabot.Stream {
	if len(all) == 1 {
		return all[0]
	}
	return all[0].Union(all[1:]...)
}

// inputs resolves the names in "from". It returns nil after an error.
func (r *reader) inputs(e entry, es []entry) []*sabot.Stream {
	n := find(es, "from")
	if n == nil {
		r.problem(e.at, "%q has no input: add from: NAME", e.key)
		return nil
	}
	var all []*sabot.Stream
	for _, name := range r.list(n, "from") {
		s := r.stream(n, name)
		if s == nil {
			return nil
		}
		all = append(all, s)
	}
	if len(all) == 0 {
		r.problem(n, "from is empty")
	}
	return all
}

// operator adds the stateless steps of an entry, followed by at most one stateful operator.
func (r *reader) operator(e entry) {
	if find(mapped(e.value), "join") != nil {
		r.join(e)
		return
	}
	es := r.entries(e.value, "operator "+e.key, slices.Concat([]string{"from", "filter", "select", "add", "drop", "key_by",
		"unnest", "position", "keep_empty", "event_time", "window", "aggregate", "map", "process"}, rankKeys, []string{"join"})...)
	for _, key := range []string{"map", "process"} {
		if n := find(es, key); n != nil {
			r.problem(n, "%s needs a Go function: write the job as a Go program instead, see docs/write/go.md", key)
			return
		}
	}
	in := r.inputs(e, es)
	if len(in) == 0 {
		return
	}
	window, aggregate := find(es, "window"), find(es, "aggregate")
	choice, key := r.rankEntry(e, es)
	// Inputs from the same stage are merged at once. Inputs from different stages can only merge at
	// this operator's shuffle, so each needs its own copy of the stateless steps.
	stage := r.keyed[in[0]]
	if key == nil || !slices.ContainsFunc(in, func(s *sabot.Stream) bool { return r.keyed[s] != stage }) {
		in = []*sabot.Stream{unionOf(in)}
	}
	aggs := r.aggregates(aggregate)
	var columns []string
	if key != nil {
		columns, aggs.key = r.keyColumns(key)
	}
	for i, s := range in {
		in[i] = aggs.addTo(r.stateless(s, es))
	}
	s := in[0]
	defer func() { r.streams[e.key], r.keyed[s] = s, stage }()
	// Without a key, the stateful operator covers the whole stream.
	switch {
	case key == nil && choice != nil:
		if choice.key != "dedupe" { // a dedupe without a key was already reported
			s, stage = r.topOrOver(in[0], e.key, *choice, aggs), e.key
		}
		return
	case key == nil && window == nil && aggregate == nil:
		return
	case choice == nil && aggregate == nil:
		if find(es, "over") == nil { // an over without aggregates was already reported
			r.problem(e.at, "operator %q: key_by and window need an aggregate: add aggregate: {rows: count()}", e.key)
		}
		return
	case key == nil:
		s, stage = r.globalAggregate(in[0], e.key, window, aggs), e.key
		return
	}
	k := in[0].KeyBy(columns...)
	for _, s := range in[1:] {
		k = k.Union(s.KeyBy(columns...))
	}
	if choice != nil {
		s, stage = r.keyedRank(k, e.key, *choice, aggs), e.key
		return
	}
	if window == nil {
		s, stage = k.Aggregate(e.key, aggs.all...), e.key
		return
	}
	w := k.Window(r.window(window)).Aggregate(e.key, aggs.all...)
	s, stage, r.late[e.key] = w.Stream, e.key, lateRows{w.Stream, aggs}
}

// keyColumns parses key_by: a list of names, or {name: expression} for computed columns.
func (r *reader) keyColumns(n *yaml.Node) (names []string, computed []plan.Expr) {
	if target(n).Kind != yaml.MappingNode {
		return r.columnNames(n, "key_by"), nil
	}
	for _, c := range r.selected(n, "key_by") {
		if c.Op == plan.OpCol && (c.Name == "" || c.Name == c.Column) {
			names = append(names, c.Column)
			continue
		}
		names, computed = append(names, c.Name), append(computed, c)
	}
	return names, computed
}

// globalAggregate adds an aggregate without a key.
func (r *reader) globalAggregate(s *sabot.Stream, name string, window *yaml.Node, aggs aggregates) *sabot.Stream {
	if window == nil {
		return s.Aggregate(name, aggs.all...)
	}
	w := s.Window(r.window(window)).Aggregate(name, aggs.all...)
	r.late[name] = lateRows{w.Stream, aggs}
	return w.Stream
}

// added parses the {name: expression} mapping of "add".
func (r *reader) added(n *yaml.Node) (columns []plan.Expr) {
	for _, c := range r.entries(n, "add") {
		columns = append(columns, r.expr(c.value).As(c.key))
	}
	return columns
}

// selected parses a projection: {name: expression}, or a list of column names. YAML reads {a, b} as
// a mapping without values, which counts as a list.
func (r *reader) selected(n *yaml.Node, key string) (columns []plan.Expr) {
	switch list := target(n); {
	case list.Kind == yaml.SequenceNode:
		for _, c := range list.Content {
			columns = append(columns, r.column(c, key))
		}
		return columns
	case list.Kind == yaml.ScalarNode && list.Tag != "!!null":
		return []plan.Expr{r.column(list, key)}
	}
	for _, c := range r.entries(n, key) {
		if v := target(c.value); v.Tag == "!!null" && v.Value == "" {
			columns = append(columns, r.column(c.at, key))
		} else {
			columns = append(columns, r.expr(c.value).As(c.key))
		}
	}
	return columns
}

// column parses an unnamed projection, which must be a column reference.
func (r *reader) column(n *yaml.Node, key string) plan.Expr {
	e := r.expr(n)
	if e.Op != plan.OpCol {
		r.problem(n, "%q needs a name: write %s: {name: %s}", n.Value, key, n.Value)
		return e.As(n.Value)
	}
	return e
}

// unnest applies "unnest" with its options.
func (r *reader) unnest(s *sabot.Stream, es []entry) *sabot.Stream {
	lists, position, keep := find(es, "unnest"), find(es, "position"), find(es, "keep_empty")
	if lists == nil {
		if n := cmp.Or(position, keep); n != nil {
			r.problem(n, "position and keep_empty are options of unnest: add unnest: {item: items}")
		}
		return s
	}
	var opts []sabot.UnnestOption
	if position != nil {
		opts = append(opts, sabot.Position(r.scalar(position, "position")))
	}
	if keep != nil && r.value(keep, "keep_empty").Bool() {
		opts = append(opts, sabot.KeepEmpty())
	}
	all := r.selected(lists, "unnest")
	if len(all) == 0 {
		r.problem(lists, "unnest is empty: write unnest: {item: items}")
		return s
	}
	for _, e := range all[1:] {
		opts = append(opts, sabot.Zip(e))
	}
	return s.Unnest(all[0], opts...)
}

// stateless applies unnest, filter, select, add, event_time and drop, in that order.
func (r *reader) stateless(s *sabot.Stream, es []entry) *sabot.Stream {
	s = r.unnest(s, es)
	if n := find(es, "filter"); n != nil {
		s = s.Filter(r.expr(n))
	}
	if n := find(es, "select"); n != nil {
		s = s.Select(r.selected(n, "select")...)
	}
	if n := find(es, "add"); n != nil {
		s = s.Add(r.added(n)...)
	}
	if n := find(es, "event_time"); n != nil {
		t := r.eventTime(n)
		t.IsColumn = false // only a source resolves the name of a column itself
		s = s.EventTime(t.Expr, func(_ *sabot.Job, n *plan.Node) { n.Time = new(t.Spec()) })
	}
	if n := find(es, "drop"); n != nil {
		s = s.Drop(r.list(n, "drop")...)
	}
	return s
}
