package yamljob

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// rankKeys selects the operators that rank rows within a key. An entry may use only one.
var rankKeys = []string{"top", "dedupe", "over"}

// rankEntry returns the operator's top, dedupe or over entry, if any, and its key columns.
func (r *reader) rankEntry(e entry, es []entry) (how *entry, key *yaml.Node) {
	key = find(es, "key_by")
	for i := range es {
		switch x := &es[i]; {
		case !slices.Contains(rankKeys, x.key):
		case how != nil || find(es, "window") != nil || (x.key != "over" && find(es, "aggregate") != nil):
			r.problem(x.at, "operator %q: use one operator for %s, and another one for the rest", e.key, x.key)
		case x.key == "over" && find(es, "aggregate") == nil:
			r.problem(x.at, "operator %q: over needs aggregates: add aggregate: {mean: avg(price)}", e.key)
		default:
			how = x
		}
	}
	if how == nil || how.key != "dedupe" {
		return how, key
	}
	if key != nil {
		r.problem(key, "dedupe names its key itself: write dedupe: {by: [%s]}", strings.Join(r.list(key, "key_by"), ", "))
	}
	if key = find(r.entries(shorthand(how.value, "by"), "dedupe", "by", "keep", "within"), "by"); key == nil {
		r.problem(how.at, "dedupe needs the columns in which duplicates are equal: dedupe: {by: [id]}")
	}
	return how, key
}

// ordered is implemented by both keyed and unkeyed streams.
type ordered interface {
	Top(name string, n int, options ...sabot.TopOption) *sabot.Stream
	Over(name string, f sabot.Frame, aggs ...sabot.Agg) *sabot.Stream
}

func (r *reader) topOrOver(rows ordered, name string, how entry, aggs aggregates) *sabot.Stream {
	if how.key == "top" {
		return r.top(rows, name, how.value)
	}
	s := rows.Over(name, r.frame(how.value), aggs.all...)
	r.late[name] = lateRows{s, aggs}
	return aggs.dropFrom(s)
}

// keyedRank adds a keyed top, dedupe or over operator.
func (r *reader) keyedRank(k *sabot.Keyed, name string, how entry, aggs aggregates) *sabot.Stream {
	if how.key != "dedupe" {
		return r.topOrOver(k, name, how, aggs)
	}
	es := mapped(how.value)
	var within time.Duration
	if n := find(es, "within"); n != nil {
		within = r.duration(n)
	}
	if n := find(es, "keep"); n != nil && r.value(n, "keep").OneOf("first", "last") == "last" {
		return k.KeepLast(name, within)
	}
	return k.KeepFirst(name, within)
}

func (r *reader) top(of ordered, name string, n *yaml.Node) *sabot.Stream {
	rows, opts := 0, []sabot.TopOption{}
	es := r.entries(n, "top", "n", "by", "rank", "ties", "latest")
	for _, e := range es {
		switch e.key {
		case "n":
			var err error
			if rows, err = strconv.Atoi(r.scalar(e.value, "n")); err != nil || rows < 1 {
				r.problem(e.value, "n must be a positive number of rows")
				// A valid placeholder keeps Top from reporting the same mistake again.
				rows = 1
			}
		case "by":
			for _, o := range r.orders(e.value) {
				opts = append(opts, o)
			}
		case "rank":
			opts = append(opts, sabot.Rank(r.scalar(e.value, "rank")))
		case "ties":
			if r.flag(e.value, "ties") {
				opts = append(opts, sabot.Ties())
			}
		case "latest":
			if r.flag(e.value, "latest") {
				opts = append(opts, sabot.Latest())
			}
		}
	}
	if find(es, "n") == nil {
		r.problem(n, "top needs a number of rows: top: {n: 3, by: [amount desc]}")
		rows = 1
	}
	return of.Top(name, rows, opts...)
}

// orders parses sort keys such as "amount desc".
func (r *reader) orders(n *yaml.Node) (out []sabot.Order) {
	for _, text := range r.list(n, "by") {
		o, err := order(text)
		if err != nil {
			// The first word may be a name that is not an identifier, such as @timestamp.
			column, direction, _ := strings.Cut(strings.TrimSpace(text), " ")
			var invalid error
			if o, invalid = order(`"` + column + `" ` + direction); invalid != nil {
				r.problem(n, "%q is not a column with a direction, such as amount desc: %w", text, err)
				continue
			}
		}
		out = append(out, o)
	}
	return out
}

// order parses one sort key. Its text is the column's name, so a column unit-price wins over the
// subtraction.
func order(text string) (sabot.Order, error) {
	text = "f(0 order by " + text + ")" // the parser reads sort keys only as part of an expression
	tree, err := parser.ParseExpr(text)
	if err != nil {
		return sabot.Order{}, err
	}
	call, ok := tree.(*parser.Call)
	if !ok || len(call.OrderBy) != 1 {
		return sabot.Order{}, errors.New("expected one sort key")
	}
	key := call.OrderBy[0]
	o := sabot.Order{Column: key.Expr.Pos().In(text), Descending: key.Descending, NullsFirst: key.NullsFirst}
	e, err := (&parser.Lowering{Source: text}).Lower(key.Expr)
	if e.Op == plan.OpCol {
		o.Column = e.Column
	}
	if e.Op != plan.OpLit && (e.Op != plan.OpCol || e.Path != nil) {
		o.Expr = &e
	}
	return o, err
}
