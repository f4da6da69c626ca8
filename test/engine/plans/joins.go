package plans

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
)

// howJoin is a type of join.
type howJoin struct {
	method func(*sabot.Keyed, string, *sabot.Keyed, ...sabot.JoinOption) *sabot.Stream
	sql    string
	outer  [2]bool // rows of this input come without a match, too
	exists bool    // the result has only rows of the first input
}

var joins = []howJoin{
	{method: (*sabot.Keyed).Join, sql: "join"},
	{method: (*sabot.Keyed).LeftJoin, sql: "left join", outer: [2]bool{true, false}},
	{method: (*sabot.Keyed).RightJoin, sql: "right join", outer: [2]bool{false, true}},
	{method: (*sabot.Keyed).FullJoin, sql: "full join", outer: [2]bool{true, true}},
	{method: (*sabot.Keyed).SemiJoin, sql: "exists", exists: true},
	{method: (*sabot.Keyed).AntiJoin, sql: "not exists", outer: [2]bool{true, false}, exists: true},
}

// largest is the number of rows above which results are not joined any more.
const largest = 2000

// joined is a join while it is built.
type joined struct {
	howJoin
	in      [2]relation
	key     []kind
	on      []string
	options []sabot.JoinOption
	wait    [2]int64  // how much later than its own time a row comes without a match
	window  [2]string // conditions that give rows their windows; "": there are none
	bounded bool      // by time
}

func (b *builder) join(x relation, depth int) (relation, bool) {
	y := x
	if !b.chance(6) {
		y = b.relation(depth - 1)
	}
	return b.joinOf(pick(b, joins), x, y)
}

// joinOf joins two relations by some of their columns, if they have any of the same type.
func (b *builder) joinOf(how howJoin, x, y relation) (relation, bool) {
	if x.size*y.size/4 > largest*b.scale {
		b.results = append(b.results, y)
		return x, false
	}
	j := &joined{howJoin: how, in: [2]relation{x, y}, options: []sabot.JoinOption{sabot.Names("x", "y")}}
	var keys [2][]string
	for range 1 + b.r.IntN(2) {
		k := pick(b, append([]kind{intKind, intKind, intKind}, exact...))
		left, right := x.of(k), y.of(k)
		if len(left) == 0 || len(right) == 0 {
			continue
		}
		p, q := pick(b, left).name, pick(b, right).name
		if slices.Contains(names(right), p) && b.chance(2) {
			q = p // the output may then have the key of the row that is there
		}
		if strings.Contains(strings.Join(keys[0], " ")+" ", p+" ") || strings.Contains(strings.Join(keys[1], " ")+" ", q+" ") {
			continue
		}
		keys[0], keys[1], j.key = append(keys[0], p), append(keys[1], q), append(j.key, k)
		j.on = append(j.on, fmt.Sprintf("x.%s = y.%s", p, q))
	}
	if j.on == nil {
		b.results = append(b.results, y)
		return x, false
	}
	b.bound(j)
	b.semi = b.semi || (how.exists && !how.outer[0])
	var both []column
	for i, in := range j.in {
		for _, c := range in.cols {
			c.name = []string{"x.", "y."}[i] + c.name
			c.dated = false
			both = append(both, c)
		}
	}
	if b.chance(3) {
		e, sql := b.condition(both)
		j.options, j.on = append(j.options, sabot.Where(e)), append(j.on, sql)
	}
	if p, q := x.of(timestampKind), y.of(timestampKind); len(p) > 0 && len(q) > 0 &&
		!j.outer[0] && !j.outer[1] && b.chance(3) {
		// Rows may be dropped when the watermark has passed such a time.
		first, second := "x."+pick(b, p).name, "y."+pick(b, q).name
		j.options = append(j.options, sabot.Where(sabot.Col(second).Le(sabot.Col(first))))
		j.on = append(j.on, second+" <= "+first)
		if b.chance(2) {
			first, second = "x."+pick(b, p).name, "y."+pick(b, q).name
			j.options = append(j.options, sabot.Where(sabot.Col(first).Lt(sabot.Col(second))))
			j.on = append(j.on, first+" < "+second)
		}
	}
	return b.pairs(j, keys, both), true
}

// asOf adds to each row the latest earlier one of another relation.
func (b *builder) asOf(x relation, depth int) (relation, bool) {
	y := b.relation(depth - 1)
	p, q := x.of(intKind), y.of(intKind)
	if !x.clock() || !y.clock() || !y.apart || x.changes || y.changes || len(p) == 0 || len(q) == 0 {
		b.results = append(b.results, y)
		return x, false
	}
	method, join := (*sabot.Keyed).AsOfJoin, "join"
	if b.chance(2) {
		method, join = (*sabot.Keyed).LeftAsOfJoin, "left join"
	}
	first, second := pick(b, p).name, pick(b, q).name
	options, limit := []sabot.JoinOption{sabot.Names("x", "y")}, ""
	age := b.r.Int64N(9)
	if b.chance(2) {
		options, limit = append(options, sabot.Within(time.Duration(age)*time.Second)), fmt.Sprintf(" and x.t_ - y.t_ <= %d", age*int64(time.Second/time.Microsecond))
	}
	var exprs []sabot.Expr
	var sql []string
	out := x
	out.cols = nil
	for i, in := range []relation{x, y} {
		for _, c := range some(b, in.cols, 3) {
			from, name := []string{"x.", "y."}[i]+c.name, b.name("c")
			exprs, sql = append(exprs, sabot.Col(from).As(name)), append(sql, from+" as "+name)
			out.cols = append(out.cols, column{name: name, kind: c.kind})
		}
	}
	out.placed, out.waits, out.watermark = []kind{intKind}, true, lowest(x, y)
	out.sql = b.query("select * exclude (r_) from (select %s, x.t_ as t_, row_number() over (partition by x.i_ order by y.t_ desc nulls last) as r_ "+
		"from (select *, row_number() over () as i_ from %s) x %s %s y on x.%s = y.%s and y.t_ <= x.t_%s) "+
		"where r_ = 1 and %s", strings.Join(sql, ", "), x.sql, join, y.sql, first, second, limit, out.passed())
	out.stream = method(x.stream.KeyBy(first), b.name("asof"), y.stream.KeyBy(second), append(options, sabot.Columns(exprs...))...)
	return out, true
}

// bound limits some joins by time.
func (b *builder) bound(j *joined) {
	x, y := j.in[0], j.in[1]
	if !x.clock() || !y.clock() {
		return
	}
	changes := x.changes || y.changes
	switch n := b.r.IntN(5); {
	case n < 2:
		before, after := b.r.Int64N(6), b.r.Int64N(9)
		if !changes { // otherwise no row expires
			j.bounded, j.wait = true, [2]int64{after * second, before * second}
		}
		j.options = append(j.options, sabot.Between(time.Duration(before)*time.Second, time.Duration(after)*time.Second))
		j.on = append(j.on, fmt.Sprintf("y.t_ - x.t_ between %d and %d", -before*second, after*second))
	case n == 2 && !changes:
		keep := 1 + b.r.Int64N(8)
		j.options = append(j.options, sabot.KeepFor(time.Duration(keep)*time.Second))
		j.on = append(j.on, fmt.Sprintf("abs(y.t_ - x.t_) <= %d", keep*second))
	case n == 3 && !changes:
		step, steps := 1+b.r.Int64N(5), 1+b.r.Int64N(3)
		j.bounded = true
		j.options = append(j.options, sabot.InWindow(sabot.Hopping(time.Duration(step*steps)*time.Second, time.Duration(step)*time.Second)))
		j.on = append(j.on, "x.start_ = y.start_")
		for i := range j.window {
			j.window[i] = fmt.Sprintf("select *, (t_ // %d - i) * %[1]d as start_, start_ + %d as end_ from %s, range(%d) r(i)",
				step*second, step*steps*second, j.in[i].sql, steps)
		}
	}
}

// pairs returns the result of a join.
func (b *builder) pairs(j *joined, keys [2][]string, both []column) relation {
	x, y := j.in[0], j.in[1]
	if j.exists {
		both = both[:len(x.cols)]
	}
	var exprs []sabot.Expr
	var cols []column
	var sql []string
	taken := some(b, both, 6)
	key := make([]string, len(keys[0]))
	if b.chance(2) { // keep the key, so that the next operator can use it
		for _, c := range both {
			if slices.Contains(keys[0], strings.TrimPrefix(c.name, "x.")) && !slices.Contains(taken, c) {
				taken = append(taken, c)
			}
		}
	}
	for _, c := range taken {
		name, from, value := b.name("c"), c.name, c.name
		if i := slices.Index(keys[0], strings.TrimPrefix(from, "x.")); i >= 0 && keys[1][i] == keys[0][i] && !j.exists && b.chance(2) {
			from, value = keys[0][i], fmt.Sprintf("coalesce(x.%s, y.%[1]s)", keys[0][i])
		}
		exprs, sql = append(exprs, sabot.Col(from).As(name)), append(sql, value+" as "+name)
		cols = append(cols, column{name: name, kind: c.kind})
		if i := slices.Index(keys[0], strings.TrimPrefix(c.name, "x.")); i >= 0 {
			key[i] = name
		}
	}
	from := [2]string{x.sql, y.sql}
	if j.window[0] != "" {
		from = [2]string{"(" + j.window[0] + ")", "(" + j.window[1] + ")"}
		bound, side := pick(b, []string{"start", "end"}), "coalesce(x.%s_, y.%[1]s_) as %s"
		if j.exists {
			side = "x.%s_ as %s"
		}
		name := b.name("c")
		exprs, sql = append(exprs, sabot.Col("window_"+bound).As(name)), append(sql, fmt.Sprintf(side, bound, name))
		cols = append(cols, column{name: name, kind: timestampKind, dated: true})
	}
	waits := j.bounded && (j.outer[0] || j.outer[1])
	out := relation{
		cols:      cols,
		placed:    j.key,
		key:       key,
		timed:     x.timed && y.timed,
		vague:     x.vague || y.vague,
		changes:   x.changes || y.changes || (!j.bounded && (j.outer[0] || j.outer[1])),
		waits:     x.waits || y.waits || waits,
		watermark: lowest(x, y),
		size:      max(x.size, x.size*y.size/4),
	}
	time := j.time()
	if !out.timed {
		time = "null::bigint"
	}
	on := strings.Join(j.on, " and ")
	if j.exists {
		out.size = x.size
		out.sql = b.query("select %s, %s as t_, true as alone_ from %s x where %s (from %s y where %s)", strings.Join(sql, ", "), time, from[0], j.sql,
			from[1], on)
	} else {
		out.sql = b.query("select %s, %s as t_, x.t_ is null or y.t_ is null as alone_ from %s x %s %s y on %s", strings.Join(sql, ", "), time, from[0], j.sql, from[1], on)
	}
	if waits { // a row without a match comes when there can be none any more
		out.sql = b.query("select * exclude (alone_) from %s where not alone_ or %s", out.sql, out.passed())
	} else {
		out.sql = b.query("select * exclude (alone_) from %s", out.sql)
	}
	options := append(j.options, sabot.Columns(exprs...))
	out.stream = j.method(x.stream.KeyBy(keys[0]...), b.name("join"), y.stream.KeyBy(keys[1]...), options...)
	return out
}

// time returns the event time of a joined row in SQL.
func (j *joined) time() string {
	switch {
	case j.window[0] != "" && j.exists:
		return "x.end_ - 1"
	case j.window[0] != "":
		return "coalesce(x.end_, y.end_) - 1"
	case j.exists && j.outer[0]:
		return fmt.Sprintf("x.t_ + %d", j.wait[0])
	case j.exists:
		return "x.t_"
	}
	return fmt.Sprintf("case when y.t_ is null then x.t_ + %d when x.t_ is null then y.t_ + %d else greatest(x.t_, y.t_) end",
		j.wait[0], j.wait[1])
}
