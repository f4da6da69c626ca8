package plans

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
)

// condition returns a random condition over some columns, and the same one in SQL. Columns have the names that
// expressions use.
func (b *builder) condition(cols []column) (sabot.Expr, string) {
	c := pick(b, cols)
	e := sabot.Col(c.name)
	switch b.r.IntN(8) {
	case 0:
		x, p := b.condition(cols)
		y, q := b.condition(cols)
		if b.chance(2) {
			return x.And(y), "(" + p + " and " + q + ")"
		}
		return x.Or(y), "(" + p + " or " + q + ")"
	case 1:
		x, p := b.condition(cols)
		return x.Not(), "(not " + p + ")"
	case 2:
		return e.IsNull(), "(" + c.name + " is null)"
	case 3:
		return e.IsNotNull(), "(" + c.name + " is not null)"
	}
	if c.kind == float {
		return e.IsNotNull(), "(" + c.name + " is not null)"
	}
	operand, sql := b.constant(c.kind)
	same := columnsOf(cols, c.kind)
	// Only joinOf compares times of two columns, because a join may drop rows by such a condition.
	other := pick(b, same)
	if b.chance(3) && c.kind != timestampKind {
		operand, sql = sabot.Col(other.name), other.name
	}
	switch b.r.IntN(4) {
	case 0:
		return e.Eq(operand), "(" + c.name + " = " + sql + ")"
	case 1:
		return e.Ne(operand), "(" + c.name + " <> " + sql + ")"
	case 2:
		return e.Lt(operand), "(" + c.name + " < " + sql + ")"
	}
	return e.Ge(operand), "(" + c.name + " >= " + sql + ")"
}

// constant returns a random constant for comparisons with columns of a kind.
func (b *builder) constant(k kind) (v any, sql string) {
	switch k {
	case stringKind:
		s := pick(b, []string{"", "a", "b"})
		return s, "'" + s + "'"
	case floatKind:
		f := pick(b, []float64{0, 0.5, math.NaN(), math.Inf(1)})
		return f, literal(f)
	case decimalKind, total:
		f := pick(b, []float64{0.5, 1, 1.005, -2.75})
		return f, fmt.Sprint(f)
	case boolKind:
		return true, "true"
	case binaryKind:
		return "a", "'a'::blob"
	case dateKind:
		hours := b.r.Int64N(48)
		return time.Unix(hours*3600, 0), fmt.Sprintf("make_timestamp(%d)", hours*3600*second)
	case timestampKind:
		at := b.r.Int64N(40) * second
		return time.UnixMicro(at), fmt.Sprint(at)
	}
	n := b.r.Int64N(6)
	return n, fmt.Sprint(n)
}

func columnsOf(cols []column, k kind) []column { return relation{cols: cols}.of(k) }

// computed returns a random number computed from columns, of which at least one must be a number.
func (b *builder) computed(cols []column) (sabot.Expr, string) {
	x, y := pick(b, columnsOf(cols, intKind)).name, pick(b, columnsOf(cols, intKind)).name
	switch b.r.IntN(8) {
	case 0:
		return sabot.Col(x).Add(sabot.Col(y)), x + " + " + y
	case 1:
		return sabot.Col(x).Mul(2).Sub(1), x + " * 2 - 1"
	case 2:
		return sabot.Coalesce(sabot.Col(x), sabot.Col(y), 7), "coalesce(" + x + ", " + y + ", 7)"
	case 3:
		n := pick(b, []int64{-3, -1, 1, 2, 7, 1 << 33})
		return sabot.Col(x).Div(n).Add(sabot.Col(y).Mod(n)), fmt.Sprintf("%s // %d + %s %% %[2]d", x, n, y)
	case 4: // an operation that is repeated and must not fail where it is not needed
		e, sql := sabot.Lit(12).Div(sabot.Col(x)), "(12 // "+x+")"
		if b.chance(2) {
			return sabot.If(sabot.Col(x).Eq(0), -1, sabot.If(e.Gt(sabot.Col(y)), e.Sub(1), sabot.Coalesce(e, sabot.Col(y)))),
				fmt.Sprintf("case when %s = 0 then -1 when %s > %s then %[2]s - 1 else coalesce(%[2]s, %[3]s) end", x, sql, y)
		}
		some := sabot.Col(x).Ne(0).And(e.Gt(2)).And(e.Lt(7).Or(e.Eq(sabot.Col(y))))
		return sabot.If(some, e, sabot.Col(y)),
			fmt.Sprintf("case when %s <> 0 and %s > 2 and (%[2]s < 7 or %[2]s = %s) then %[2]s else %[3]s end", x, sql, y)
	case 5:
		how := pick(b, []string{"greatest", "least", "nullif"})
		return sabot.Call(how, sabot.Col(x), sabot.Col(y)), how + "(" + x + ", " + y + ")"
	case 6:
		if s := columnsOf(cols, stringKind); len(s) > 0 {
			name := pick(b, s).name
			e := sabot.Call("upper", sabot.Call("||", sabot.Col(name), "b"))
			return sabot.If(e.Eq("AB").Or(sabot.Call("regexp_matches", e, "^B+$")), sabot.Call("length", e), sabot.Col(x)),
				fmt.Sprintf("case when upper(%s || 'b') in ('AB', 'B', 'BB') then length(%[1]s || 'b') else %s end", name, x)
		}
	}
	e, sql := b.condition(cols)
	return sabot.If(e, sabot.Col(x), sabot.Col(y)), "case when " + sql + " then " + x + " else " + y + " end"
}

func (b *builder) filter(x relation, _ int) (relation, bool) {
	e, sql := b.condition(x.cols)
	x.stream = x.stream.Filter(e)
	x.sql = b.query("select * from %s where %s", x.sql, sql)
	return x, true
}

func (b *builder) project(x relation, _ int) (relation, bool) {
	var exprs []sabot.Expr
	var cols []column
	var sql []string
	add := func(k kind, dated bool, e sabot.Expr, s string) {
		c := column{b.name("c"), k, dated}
		exprs, cols, sql = append(exprs, e.As(c.name)), append(cols, c), append(sql, s+" as "+c.name)
	}
	for _, c := range some(b, x.cols, 5) {
		add(c.kind, c.dated, sabot.Col(c.name), c.name)
	}
	if len(x.of(intKind)) > 0 {
		e, s := b.computed(x.cols)
		add(intKind, false, e, s)
	}
	x.cols = cols
	x.stream = x.stream.Select(exprs...)
	x.sql = b.query("select %s, t_ from %s", strings.Join(sql, ", "), x.sql)
	return x, true
}

// extend adds a computed number to the columns, or replaces one of them with it, and removes another column.
func (b *builder) extend(x relation, _ int) (relation, bool) {
	if len(x.of(intKind)) == 0 {
		return x, false
	}
	e, sql := b.computed(x.cols)
	c := column{name: b.name("c"), kind: intKind}
	x.cols = slices.Clone(x.cols)
	at := b.r.IntN(len(x.cols))
	if b.chance(2) {
		c.name = x.cols[at].name
		x.cols[at] = c
		x.sql = b.query("select * replace (%s as %s) from %s", sql, c.name, x.sql)
	} else {
		x.cols = append(x.cols, c)
		x.sql = b.query("select *, %s as %s from %s", sql, c.name, x.sql)
	}
	x.stream = x.stream.Add(e.As(c.name))
	if at := b.r.IntN(len(x.cols)); x.cols[at] != c {
		x.stream = x.stream.Drop(x.cols[at].name)
		x.sql = b.query("select * exclude (%s) from %s", x.cols[at].name, x.sql)
		x.cols = slices.Delete(x.cols, at, at+1)
	}
	return x, true
}

// union puts rows together with others of the same shape.
func (b *builder) union(x relation, depth int) (relation, bool) {
	y := b.relation(depth - 1)
	if x.timed != y.timed || len(x.of(intKind)) == 0 || len(y.of(intKind)) == 0 {
		b.results = append(b.results, y)
		return x, false
	}
	var cols []column
	for _, k := range []kind{intKind, intKind, stringKind, timestampKind, floatKind, boolKind, dateKind, binaryKind} {
		if len(x.of(k)) > 0 && len(y.of(k)) > 0 {
			cols = append(cols, column{name: b.name("c"), kind: k})
		}
	}
	shape := func(x relation) (*sabot.Stream, string) {
		var exprs []sabot.Expr
		var sql []string
		for _, c := range cols {
			from := pick(b, x.of(c.kind)).name
			exprs, sql = append(exprs, sabot.Col(from).As(c.name)), append(sql, from+" as "+c.name)
		}
		return x.stream.Select(exprs...), "select " + strings.Join(sql, ", ") + ", t_ from " + x.sql
	}
	first, p := shape(x)
	second, q := shape(y)
	out := relation{
		sql:       b.query("%s union all %s", p, q),
		cols:      cols,
		placed:    x.placed,
		timed:     x.timed,
		vague:     x.vague || y.vague,
		changes:   x.changes || y.changes,
		waits:     x.waits || y.waits,
		watermark: lowest(x, y),
		size:      x.size + y.size,
	}
	if slices.Equal(x.placed, y.placed) {
		out.stream = first.Union(second)
		return out, true
	}
	// Only a union by key takes rows that are divided in different ways. An operator must follow, so take a top
	// of all rows.
	key := out.of(intKind)[:1]
	options := []sabot.TopOption{sabot.Asc(key[0].name)}
	out = b.chosen(out, key)
	out.stream = first.KeyBy(key[0].name).Union(second.KeyBy(key[0].name)).Top(b.name("all"), 1<<20, options...)
	return out, true
}
