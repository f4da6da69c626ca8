package yamljob

import (
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/plan"
)

type joinMethod func(k *sabot.Keyed, name string, other *sabot.Keyed, opts ...sabot.JoinOption) *sabot.Stream

var joins = map[string]joinMethod{
	"inner": (*sabot.Keyed).Join,
	"left":  (*sabot.Keyed).LeftJoin,
	"right": (*sabot.Keyed).RightJoin,
	"full":  (*sabot.Keyed).FullJoin,
	"semi":  (*sabot.Keyed).SemiJoin,
	"anti":  (*sabot.Keyed).AntiJoin,

	"asof":      (*sabot.Keyed).AsOfJoin,
	"left asof": (*sabot.Keyed).LeftAsOfJoin,
}

// join adds a join of two streams, or of a stream with a table.
func (r *reader) join(e entry) {
	es := r.entries(e.value, "join "+e.key, "join", "type", "on", "within", "window", "where", "keep", "select")
	n := find(es, "join")
	inputs := inputsOf(n)
	if len(inputs) != 2 {
		r.problem(n, "join %q needs two inputs: [A, B], or {NAME: A, OTHER: B} to give them other names", e.key)
		return
	}
	join := joins["inner"]
	if n := find(es, "type"); n != nil {
		how := r.scalar(n, "type")
		if lookup := lookups[how]; lookup != nil {
			r.lookup(e, es, lookup, inputs)
			return
		}
		if join = joins[how]; join == nil {
			r.problem(n, "unknown type of join %q: use inner, left, right, full, semi, anti, asof, left asof, "+
				"lookup or left lookup", n.Value)
			return
		}
	}
	a, b := r.joinInput(inputs[0]), r.joinInput(inputs[1])
	if a == nil || b == nil {
		return
	}
	opts, first, second := r.joinOptions(e, es, [2]string{inputs[0].key, inputs[1].key})
	if first == nil {
		return
	}
	s := join(a.KeyBy(first...), e.key, b.KeyBy(second...), opts...)
	r.streams[e.key], r.keyed[s] = s, e.key
}

// lookup adds a lookup join, whose second input is loaded as a table.
func (r *reader) lookup(e entry, es []entry, method lookupMethod, inputs []entry) {
	in := r.joinInput(inputs[0])
	if in == nil {
		return
	}
	table := r.used[r.scalar(inputs[1].value, "an input")]
	if table == nil || table.input == nil {
		r.problem(inputs[1].value,
			"there is no source %q: the second input of a lookup must be a source of this file, which "+
				"is read whole", inputs[1].value.Value)
		return
	}
	names := [2]string{inputs[0].key, inputs[1].key}
	opts, first, second := r.joinOptions(e, es, names)
	if first == nil {
		return
	}
	for i := range first {
		opts = append(opts, sabot.On(first[i], second[i]))
	}
	s := method(in, e.key, sabot.TableOf(table.input), opts...)
	r.streams[e.key], r.keyed[s] = s, r.keyed[in]
}

// joinOptions returns the options common to all joins, and the equi-join columns of each input. The
// columns are nil after an error.
func (r *reader) joinOptions(e entry, es []entry, names [2]string) (opts []sabot.JoinOption, first, second []string) {
	on := target(find(es, "on"))
	if on == nil || (on.Kind != yaml.ScalarNode && len(on.Content) == 0) {
		r.problem(e.at, "join %q needs the columns that must be equal: add on: {COLUMN: COLUMN}, with %s on the left",
			e.key, names[0])
		return nil, nil, nil
	}
	first, second = r.on(on, names)
	opts = append(r.joinTimes(es), sabot.Names(names[0], names[1]))
	if n := find(es, "where"); n != nil {
		opts = append(opts, sabot.Where(r.expr(n)))
	}
	if n := find(es, "select"); n != nil {
		opts = append(opts, sabot.Columns(r.selected(n, "select")...))
	}
	return opts, first, second
}

func (r *reader) joinInput(x entry) *sabot.Stream {
	return r.stream(x.value, r.scalar(x.value, "an input"))
}

// on parses the equi-join columns: {a: b}, x.a = y.b, or a name or list that both inputs have.
func (r *reader) on(n *yaml.Node, names [2]string) (first, second []string) {
	if n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "=") {
		if first, second = equalColumns(r.expr(n), names); first == nil {
			r.problem(n, "on can only say which columns are equal, as in %s.a = %s.b: put other conditions into where"+
				", and compute a key with add before the join", names[0], names[1])
		}
		return first, second
	}
	if n.Kind != yaml.MappingNode {
		first = r.columnNames(n, "on")
		return first, first
	}
	for _, e := range r.entries(n, "on") {
		first = append(first, strings.TrimPrefix(columnName(e.key), names[0]+"."))
		second = append(second, strings.TrimPrefix(columnName(r.scalar(e.value, "a column")), names[1]+"."))
	}
	return first, second
}

// equalColumns splits a conjunction of column equalities by input. It returns nil for any other
// predicate.
func equalColumns(e plan.Expr, names [2]string) (first, second []string) {
	switch {
	case e.Op == plan.OpAnd:
		a, b := equalColumns(e.Args[0], names)
		c, d := equalColumns(e.Args[1], names)
		if a == nil || c == nil {
			return nil, nil
		}
		return append(a, c...), append(b, d...)
	case e.Op != plan.OpEq || e.Args[0].Op != plan.OpCol || e.Args[1].Op != plan.OpCol:
		return nil, nil
	}
	a, b := e.Args[0].Column, e.Args[1].Column
	if strings.HasPrefix(a, names[1]+".") || strings.HasPrefix(b, names[0]+".") {
		a, b = b, a
	}
	return []string{strings.TrimPrefix(a, names[0]+".")}, []string{strings.TrimPrefix(b, names[1]+".")}
}

// joinTimes returns the options that bound a join by time.
func (r *reader) joinTimes(es []entry) (opts []sabot.JoinOption) {
	if n := find(es, "within"); n != nil {
		if n.Kind == yaml.MappingNode {
			var before, after time.Duration
			r.value(n, "within").Decode(option.Fields{"before": &before, "after": &after})
			opts = append(opts, sabot.Between(before, after))
		} else {
			opts = append(opts, sabot.Within(r.duration(n)))
		}
	}
	if n := find(es, "window"); n != nil {
		opts = append(opts, sabot.InWindow(r.window(n)))
	}
	if n := find(es, "keep"); n != nil {
		opts = append(opts, sabot.KeepFor(r.duration(n)))
	}
	return opts
}
