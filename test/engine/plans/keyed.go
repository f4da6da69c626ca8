package plans

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
)

// key returns one or two grouping columns. It often picks the current partitioning key, so that no
// shuffle is needed.
func (b *builder) key(x relation) []column {
	at := slices.DeleteFunc(slices.Clone(x.cols), func(c column) bool { return !slices.Contains(x.key, c.name) })
	if len(at) == len(x.key) && len(at) > 0 && b.chance(2) {
		slices.SortFunc(at, func(p, q column) int { return slices.Index(x.key, p.name) - slices.Index(x.key, q.name) })
		return at
	}
	return some(b, x.of(exact...), 2)
}

// keyOrNone is key, or nil for all rows together.
func (b *builder) keyOrNone(x relation) []column {
	if b.chance(5) {
		return nil
	}
	return b.key(x)
}

// ordered is the rows of each key, or of a whole stream.
type ordered interface {
	Top(name string, n int, options ...sabot.TopOption) *sabot.Stream
	Over(name string, f sabot.Frame, aggs ...sabot.Agg) *sabot.Stream
}

// by returns the rows of each key, or all rows together if there is none, and the same in SQL.
func (x relation) by(key []column) (rows ordered, partition string) {
	if len(key) == 0 {
		return x.stream, "partition by 1"
	}
	return x.stream.KeyBy(names(key)...), "partition by " + strings.Join(names(key), ", ")
}

// placedBy returns the rows as an operator leaves them that had a key, or none.
func (x relation) placedBy(key []column) relation {
	x.placed, x.key = kindsOf(key), names(key)
	if len(key) == 0 {
		x.placed, x.key = []kind{intKind}, []string{"_all"}
	}
	return x
}

// aggregates returns random aggregates of the rows, their columns, and the same in SQL. With over, the SQL ends
// each of them with that clause.
func (b *builder) aggregates(x relation, over string) (aggs []sabot.Agg, cols []column, sql []string) {
	for range 1 + b.r.IntN(3) {
		c := pick(b, x.of(exact...))
		result := c.kind
		a, s, filter := sabot.Count(), "count(*)", "true"
		switch n := b.r.IntN(13); {
		case n == 12:
			a, s = sabot.PercentileDisc(c.name, 0.5), "quantile_disc("+c.name+", 0.5)"
		case n == 0:
			a, s, result = sabot.CountOf(c.name), "count("+c.name+")", intKind
		case n == 1:
			a, s, result = sabot.CountDistinct(c.name), "count(distinct "+c.name+")", intKind
		case n == 2:
			a, s = sabot.Min(c.name), "min("+c.name+")"
		case n == 3:
			a, s = sabot.Max(c.name), "max("+c.name+")"
		case n == 4 && x.clock() && x.apart: // the oracle does not know the order of arrival
			a, s, filter = sabot.Last(c.name), fmt.Sprintf("arg_max(%s, (t_, %[1]s))", c.name), c.name+" is not null"
		case n == 5:
			by := pick(b, x.of(exact...)).name
			a, s = sabot.ArgMin(c.name, by), fmt.Sprintf("arg_min(%s, (%s, %[1]s))", c.name, by)
			filter = c.name + " is not null and " + by + " is not null"
		case n == 6:
			by := pick(b, x.of(exact...)).name
			a, s = sabot.ArgMax(c.name, by), fmt.Sprintf("arg_max(%s, (%s, %[1]s))", c.name, by)
			filter = c.name + " is not null and " + by + " is not null"
		case n < 11 && (c.kind == intKind || c.kind == decimalKind || c.kind == total):
			switch n {
			case 7:
				a, s = sabot.Avg(c.name), "avg("+c.name+")"
				result = float
			case 8:
				a, s = sabot.SumDistinct(c.name), "sum(distinct "+c.name+")"
			default:
				a, s = sabot.Sum(c.name), "sum("+c.name+")"
			}
		default:
			result = intKind
		}
		if b.chance(3) {
			e, p := b.condition(x.cols)
			a, filter = a.Where(e), filter+" and "+p
		}
		name := b.name("c")
		cast := ""
		if strings.HasPrefix(s, "sum") {
			if c.kind == intKind {
				cast = "::bigint"
			} else {
				result = total
			}
		}
		aggs = append(aggs, a.As(name))
		cols = append(cols, column{name: name, kind: result})
		sql = append(sql, fmt.Sprintf("(%s filter (%s)%s)%s as %s", s, filter, over, cast, name))
	}
	return aggs, cols, sql
}

func (b *builder) aggregate(x relation, _ int) (relation, bool) {
	if len(x.of(exact...)) == 0 {
		return x, false
	}
	key := b.keyOrNone(x)
	aggs, cols, sql := b.aggregates(x, "")
	if key == nil {
		aggs, cols = append(aggs, sabot.Count().As("rows_")), append(cols, column{name: "rows_", kind: intKind})
		return relation{
			stream:    x.stream.Aggregate(b.name("aggregate"), aggs...),
			sql:       b.query("select %s, count(*) as rows_, null::bigint as t_ from %s", strings.Join(sql, ", "), x.sql),
			cols:      cols,
			changes:   true,
			waits:     x.waits,
			watermark: x.watermark,
			size:      1,
		}.placedBy(nil), true
	}
	by := strings.Join(names(key), ", ")
	for i := range key {
		key[i].dated = false
	}
	return relation{
		stream:    x.stream.KeyBy(names(key)...).Aggregate(b.name("aggregate"), aggs...),
		sql:       b.query("select %s, %s, null::bigint as t_ from %s group by %s", by, strings.Join(sql, ", "), x.sql, by),
		cols:      append(key, cols...),
		placed:    kindsOf(key),
		key:       names(key),
		changes:   true,
		waits:     x.waits,
		watermark: x.watermark,
		size:      min(x.size, 10),
	}, true
}

// order returns a random sort order that starts with the columns in first, and its SQL form. If
// total is set, no two different rows tie. Otherwise it uses a subset of the columns.
func (b *builder) order(x relation, total bool, first ...column) (by []sabot.Order, sql string) {
	cols := first
	for _, c := range some(b, x.of(exact...), 2) {
		if !slices.Contains(cols, c) {
			cols = append(cols, c)
		}
	}
	if total && !(x.clock() && x.apart) {
		for _, c := range x.of(append(exact, float)...) {
			if !slices.Contains(cols, c) {
				cols = append(cols, c)
			}
		}
	}
	var parts []string
	for _, c := range cols {
		if b.chance(2) {
			by, parts = append(by, sabot.Desc(c.name)), append(parts, c.name+" desc nulls first")
		} else {
			by, parts = append(by, sabot.Asc(c.name)), append(parts, c.name+" nulls last")
		}
	}
	return by, strings.Join(parts, ", ")
}

func (b *builder) top(x relation, _ int) (relation, bool) {
	if len(x.of(exact...)) == 0 {
		return x, false
	}
	return b.best(x, b.keyOrNone(x)), true
}

// topOfWindow keeps the best results of each window.
func (b *builder) topOfWindow(x relation, depth int) (relation, bool) {
	x, ok := b.window(x, depth)
	end := slices.IndexFunc(x.cols, func(c column) bool { return c.name == "window_end" })
	if !ok || len(x.cols) == end+1 || x.cols[end+1].kind == float {
		return x, ok
	}
	return b.best(x, x.cols[end:end+1], x.cols[end+1]), true
}

// topOfJoin keeps the best matches of each key. The rows of sources are not retracted, which allows the most
// shortcuts.
func (b *builder) topOfJoin(other relation, _ int) (relation, bool) {
	b.results = append(b.results, other)
	x, ok := b.joinOf(joins[0], b.source(), b.source())
	if !ok || len(x.of(exact...)) == 0 {
		return x, ok
	}
	return b.best(x, b.key(x)), true
}

// best keeps the first rows of each key in a random order, which begins with the given columns.
func (b *builder) best(x relation, key []column, first ...column) relation {
	n, function := 1+b.r.IntN(3), "row_number()"
	ties := b.chance(3)
	by, order := b.order(x, !ties, first...)
	var options []sabot.TopOption
	for _, o := range by {
		options = append(options, o)
	}
	switch latest := b.chance(2); {
	case ties && latest: // the coin is free, because ties need no tie-breaker
		options, function = append(options, sabot.DenseTies()), "dense_rank()"
	case ties:
		options, function = append(options, sabot.Ties()), "rank()"
	case latest && x.clock() && x.apart:
		options, order = append(options, sabot.Latest()), order+", t_ desc"
	case x.clock() && x.apart:
		order += ", t_"
	}
	rank := b.name("c")
	rows, partition := x.by(key)
	out := b.chosen(x, key)
	out.sql = b.query("select * from (select *, %s over (%s order by %s) as %s from %s) where %[4]s <= %[6]d and %[7]s",
		function, partition, order, rank, x.sql, n, out.passed())
	if b.chance(2) {
		options = append(options, sabot.Rank(rank))
		out.cols = append(slices.Clone(x.cols), column{name: rank, kind: intKind})
	}
	out.stream = rows.Top(b.name("top"), n, options...)
	out.size = min(x.size, 5*n)
	return out
}

// chosen returns the traits of the rows that a top chooses for each key. If the key has the bound of a window,
// the choice is final when the window has passed.
func (b *builder) chosen(x relation, key []column) relation {
	x = x.placedBy(key)
	if x.timed && slices.ContainsFunc(key, func(c column) bool { return c.dated }) {
		x.waits = true
		return x
	}
	x.timed, x.vague, x.apart, x.changes = false, false, false, true
	x.cols = slices.Clone(x.cols)
	for i := range x.cols {
		x.cols[i].dated = false
	}
	return x
}

// dedupe keeps the first or the last row of each key.
func (b *builder) dedupe(x relation, _ int) (relation, bool) {
	if !x.clock() || !x.apart || x.changes {
		return x, false
	}
	key := b.key(x)
	by := strings.Join(names(key), ", ")
	if b.chance(2) {
		x.waits, x.size, x.placed, x.key = true, min(x.size, 5), kindsOf(key), names(key)
		within := time.Duration(0)
		if b.growing != nil { // the SQL has no such limit
			within = time.Duration(b.r.IntN(3)) * 3 * time.Second
		}
		x.stream = x.stream.KeyBy(names(key)...).KeepFirst(b.name("first"), within)
		x.sql = b.query("select * exclude (r_) from (select *, row_number() over (partition by %s order by t_) as r_ from %s) "+
			"where r_ = 1 and %s", by, x.sql, x.passed())
		return x, true
	}
	within := b.r.Int64N(3) * 3
	if slices.ContainsFunc(key, func(c column) bool { return c.dated }) {
		within = 0
	}
	out := b.chosen(x, key)
	out.stream = x.stream.KeyBy(names(key)...).KeepLast(b.name("last"), time.Duration(within)*time.Second)
	limit := "null"
	if within > 0 {
		limit = fmt.Sprint(within * second)
	}
	out.sql = b.query("select * exclude (next_) from (select *, lead(t_) over (partition by %s order by t_) as next_ from %s) "+
		"where (next_ is null or next_ - t_ > %s) and %s", by, x.sql, limit, out.passed())
	return out, true
}

// lateWindow adds a window aggregation with late rows. Lateness depends on how the input is
// batched, so the oracle takes the set of late rows from the job.
func (b *builder) lateWindow(other relation, _ int) (relation, bool) {
	if b.growing != nil { // rows in a late output are not counted
		return other, false
	}
	b.results = append(b.results, other)
	return b.windows(b.sourceOf("d"), b.name("late"))
}

// window aggregates the rows of each key in windows of event time.
func (b *builder) window(x relation, _ int) (relation, bool) { return b.windows(x, "") }

// windows is window. Late rows are published under a name, unless it is empty.
func (b *builder) windows(x relation, late string) (relation, bool) {
	if !x.clock() || x.changes || slices.ContainsFunc(x.cols, func(c column) bool { return strings.HasPrefix(c.name, "window_") }) {
		return x, false
	}
	key := b.key(x)
	aggs, cols, sql := b.aggregates(x, "")
	by := strings.Join(names(key), ", ")
	step := 1 + b.r.Int64N(5)
	steps, how := 1+b.r.Int64N(3), b.r.IntN(4)
	if late != "" {
		// Otherwise, a row can be late for one of its windows, or connect a session with an earlier one that has
		// ended.
		steps, how = 1, 2
		x.sql = b.query("select * from %s where n not in (from %s)", x.sql, late)
		b.late = append(b.late, late)
	}
	unit := func(n int64) time.Duration { return time.Duration(n) * time.Second }
	var w sabot.Window
	var in string
	session, dated := false, true // dated: the start determines the event time as well
	reached := "<="
	switch how {
	case 0:
		w = sabot.Session(unit(step))
		session, dated, reached = true, false, "<" // a row at the end would still join it
		in = fmt.Sprintf("select *, min(t_) over s_ as start_, max(t_) over s_ + %d as end_ from ("+
			"select *, sum(new_) over (partition by %s order by t_) as session_ from ("+
			"select *, case when t_ - lag(t_) over (partition by %[2]s order by t_) <= %[1]d then 0 else 1 end as new_ from %[3]s)) "+
			"window s_ as (partition by %[2]s, session_)", step*second, by, x.sql)
	case 1:
		w, dated = sabot.Cumulating(unit(step*steps), unit(step)), false
		in = fmt.Sprintf("select *, t_ // %d * %[1]d as start_, start_ + (i + 1) * %d as end_ from %s, range(%d) r(i) "+
			"where end_ > t_", step*steps*second, step*second, x.sql, steps)
	default:
		w = sabot.Hopping(unit(step*steps), unit(step))
		in = fmt.Sprintf("select *, (t_ // %d - i) * %[1]d as start_, start_ + %d as end_ from %s, range(%d) r(i)",
			step*second, step*steps*second, x.sql, steps)
	}
	for i := range key {
		key[i].dated = false
	}
	bounds := []column{{"window_start", timestampKind, dated}, {"window_end", timestampKind, true}}
	result := x.stream.KeyBy(names(key)...).Window(w).Aggregate(b.name("window"), aggs...).Stream
	if late != "" {
		result.Late().Select(sabot.Col("n")).Sink("out-"+late, named{b.read, late})
	}
	return relation{
		stream: result,
		sql: b.query("select %s, start_ as window_start, end_ as window_end, %s, end_ - 1 as t_ from (%s) where end_ %s %s "+
			"group by %[1]s, start_, end_", by, strings.Join(sql, ", "), in, reached, x.watermark),
		cols:      slices.Concat(key, bounds, cols),
		placed:    kindsOf(key),
		key:       names(key),
		timed:     true,
		vague:     session,
		waits:     true,
		watermark: x.watermark,
		size:      x.size * int(steps),
	}, true
}
