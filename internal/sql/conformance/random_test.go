package conformance

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	seeds     = flag.Int("seeds", 1, "the number of random databases")
	firstSeed = flag.Int("seed", 1, "the first seed")
)

const definition = " (i int, j bigint, n numeric(6, 2), s text, b boolean, d date, l int[], " +
	`m numeric, k text collate "en-US-x-icu", c char(3), u uuid, r int4range, a inet, h smallint, f float8, ` +
	`t timestamp, z timestamptz, v interval, g time, o jsonb, e mood, x citext, w varchar(4), y bytea, dom small)`

// userTypes defines the types that definition needs.
var userTypes = []string{"create extension citext", "create type mood as enum ('sad', 'ok', 'Happy')",
	"create domain small as int check (value < 100)"}

// The columns of definition, and their kinds.
var columnNames = strings.Fields("i j n s b d l m k c u r a h f t z v g o e x w y dom")

const columnKinds = "iinsbdlmkcurahftzvgoexwyi"

// forEachSeed calls check with random queries that Postgres accepts, and with steps as for oracle.check.
func forEachSeed(o *oracle, count int, check func(queries []string, steps [][]string)) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
		var queries []string
		for len(queries) < count {
			// Postgres refuses a few, such as a lateral reference across a full join.
			if q := g.query(nil, g.kinds(), 3); len(q) < 1500 && o.expected(q).err == nil {
				queries = append(queries, q)
			}
		}
		failed := o.t.Failed()
		check(queries, g.steps())
		if o.t.Failed() && !failed {
			o.t.Logf("to repeat the first failure: -seed %d -seeds 1", seed)
		}
	}
}

func TestRandomQueries(t *testing.T) {
	o := newOracle(t)
	o.session = newCanary(t).client
	o.inPostgres(userTypes...)
	for _, name := range tables {
		o.exec("create temporary table " + name + definition)
	}
	forEachSeed(o, 25, o.check)
}

var tables = []string{"r", "q", "p"}

// A kind is a letter for a type: i for integers, n for numeric, s for text, b for boolean, d for
// date and l for an array of integers. The rarer ones are m for a numeric without bounds, k for text with a
// collation, c for char(3), u for uuid, r for a range, a for an address, h for smallint, f for a float,
// t for timestamp, z for timestamptz, v for interval, g for time, o for jsonb, e for an enum, x for citext,
// w for varchar and y for bytea. The floats are dyadic, so that their sums do not depend on the order of rows.
var literals = map[byte][]string{
	'i': {"0", "1", "2", "3", "(-1)", "1", "2", "null::int"},
	'n': {"0.50", "1.00", "2.00", "(-1.25)", "null::numeric(6, 2)"},
	's': {"'a'::text", "'b'::text", "''::text", "'ab'::text", "null::text"},
	'b': {"true", "false", "true", "null::boolean"},
	'd': {"date '2024-02-28'", "date '2024-02-29'", "date '2024-03-01'", "null::date"},
	'l': {"array[1]", "array[2, 1, 2]", "array[3, null]", "'{}'::int[]", "null::int[]"},
	'm': {"1.5::numeric", "1.50::numeric", "(-0.001)", "10::numeric", "9::numeric", "1e40", "null::numeric"},
	'k': {`('a' collate "en-US-x-icu")`, `('B' collate "en-US-x-icu")`, `('é' collate "en-US-x-icu")`,
		`('_f' collate "en-US-x-icu")`, `(null::text collate "en-US-x-icu")`},
	'c': {"'a'::char(3)", "'a b'::char(3)", "''::char(3)", "'ab '::char(3)", "null::char(3)"},
	'u': {"md5('a')::uuid", "md5('b')::uuid", "md5('c')::uuid", "null::uuid"},
	'r': {"int4range(1, 3)", "int4range(2, 9)", "int4range(null, 2)", "'empty'::int4range", "null::int4range"},
	'a': {"'10.0.0.9'::inet", "'10.0.0.10'::inet", "'10.0.0.1/8'::inet", "'::1'::inet", "null::inet"},
	'h': {"1::smallint", "(-2)::smallint", "7::smallint", "null::smallint"},
	'f': {"0.5::float8", "(-1.25)::float8", "3::float8", "'infinity'::float8", "null::float8"},
	't': {"timestamp '2024-02-29'", "timestamp '2024-02-29 23:59:59.5'", "timestamp '1969-12-31 12:00'", "null::timestamp"},
	'z': {"timestamptz '2024-02-29 01:00+01'", "timestamptz '2024-03-10 07:30Z'", "null::timestamptz"},
	'v': {"interval '1 day'", "interval '-2 days 1 minute'", "interval '1 year 1 second'", "null::interval"},
	'g': {"time '00:00'", "time '12:34:56.7'", "time '23:59'", "null::time"},
	'o': {`'{"a": 1, "b": [2, "x"]}'::jsonb`, `'{"a": {"b": null}}'::jsonb`, `'[3, {"a": true}]'::jsonb`, "null::jsonb"},
	'e': {"'sad'::mood", "'ok'::mood", "'Happy'::mood", "null::mood"},
	'x': {"'a'::citext", "'A'::citext", "'Eb'::citext", "'eB'::citext", "null::citext"},
	'w': {"'a'::varchar(4)", "'a '::varchar(4)", "'Abcd'::varchar(4)", "null::varchar(4)"},
	'y': {`'\x00ff'::bytea`, "'a'::bytea", "''::bytea", "null::bytea"},
}

// forms lists expressions by kind. $ and a kind stand for an operand, and # repeats the previous one.
var forms = map[byte][]string{
	'i': {"($i + $i)", "($i - $i)", "($i * $i)", "($i / nullif($i, 0))", "abs($i)", "length($s)", "$n::int",
		"($d - $d)", "cardinality($l)", "($l)[$i]", "($h + $i)", "$h::int", "$b::int", "length($y)", "length($x)",
		"($i & $h)", "length($w)"},
	'd': {"($d + $i::int)", "date_trunc('month', $d)::date", "$t::date", "$z::date"},
	'l': {"($l || $i::int)", "array[$i::int, $i::int]", "($l)[2:]"},
	'n': {"($n + $i)", "($n - $n)", "($n * $i)", "round($n, 1)", "coalesce($n, $i)"},
	's': {"($s || $s)", "upper($s)", "$i::text", "left($s, 1)", "$c::text", "concat($c, '.')", "$u::text", "$r::text",
		"host($a)", "$e::text", "lower($x::text)", "$w::text", "$t::text", "$z::text", "$g::text", "$f::text", "$o::text",
		"($o ->> 'a')", "encode($y, 'hex')", "$y::text", "$b::text", "$l::text", "$a::text"},
	'm': {"($m + $n)", "($m - $i)", "($m * $n)", "(-$m)", "round($m / 7, 3)", "coalesce($n, $m)", "($n / 3)",
		"extract(epoch from $v)", "extract(second from $t)"},
	'k': {"($k || $s)", "upper($k)", "left($k, 1)"},
	'c': {"$s::char(3)"},
	'u': {"md5($s)::uuid"},
	'r': {"($r * $r)", "range_merge($r, $r)", "int4range($i::int, null)"},
	'a': {"network($a)::inet", "set_masklen($a, 16)", "$a::cidr::inet", "$a::text::inet"},
	'h': {"($h + $h)", "(-$h)", "abs($h)", "($h | $h)", "($i % 9)::smallint"},
	'f': {"($f + $i)", "($f * 2::float8)", "$i::float8", "abs($f)", "$f::real::float8", "date_part('hour', $z)"},
	't': {"($t + $v)", "($d + $v)", "($d + $g)", "date_trunc('day', $t)", "$z::timestamp", "$d::timestamp",
		"($z at time zone 'Asia/Kolkata')"},
	'z': {"($z - $v)", "$t::timestamptz", "$d::timestamptz", "($t at time zone 'America/New_York')", "coalesce($t, $z)"},
	'v': {"($v + $v)", "($v * $h)", "(-$v)"},
	'g': {"($g + $v)", "$t::time", "$g::text::time"},
	'o': {"($o -> 'a')", "($o || $o)", "to_jsonb($l)", "jsonb_build_array($s, $z, $e, $u, $r)", "$o::text::jsonb"},
	'e': {"$e::text::mood", "least($e, $e)"},
	'x': {"$s::citext", "$w::citext"},
	'w': {"$s::varchar(4)", "$c::varchar(4)", "$i::varchar(4)"},
	'y': {"($y || $y)", "convert_to($s, 'utf8')", "substr($y, 2)"},
	'b': {"($i = $i)", "($i = $i)", "($i < $i)", "($i <> $n)", "($s = $s)", "($n >= $i)", "($b and $b)", "($b or $b)",
		"(not $b)", "($i is null)", "($s is distinct from $s)", "($i in ($i, $i))", "($i between $i and $i)",
		"(($i, $s) < ($i, $s))", "($d <= $d)", "($l = $l)", "($i = any($l))", "($m < $n)", "($m = $m)", "($k < $k)",
		"($c = $s)", "($c < $c)", "($u < $u)", "($r && $r)", "($r < $r)", "($r @> $i::int)", "($a < $a)", "($a << $a)",
		"($h < $f)", "($f = $n)", "($t < $z)", "($d = $t)", "($v < $v)", "($g <= $g)", "($o = $o)", "($o @> $o)",
		"($e < $e)", "($e in ($e, 'ok'))", "($x = $x)", "($x like 'A%')", "($w = $c)", "($w < $s)", "($y < $y)"},
}

var aggregateForms = map[byte][]string{
	'i': {"count(*)", "count($s)", "sum($i::int)", "min($i)", "max($i)", "count(*) filter (where $b)",
		"percentile_disc(0.5) within group (order by $i)", "sum(distinct $i::int)"},
	'd': {"min($d)", "max($d) filter (where $b)"},
	'l': {"array_agg($i::int order by #::int desc)", "array_agg(distinct $i::int)", "max($l)"},
	'n': {"sum($n)", "max($n)", "sum($i::bigint)", "sum($n) filter (where $b)", "round(avg($n), 2)"},
	's': {"min($s)", "max($s)", "string_agg($s, ',' order by #)"},
	'b': {"bool_and($b)", "bool_or($b)"},
	'm': {"sum($m)", "min($m)", "max($m)", "sum(distinct $m)", "avg($i)", "avg($n)", "var_samp($n)"},
	'k': {"min($k)", "max($k)", "string_agg($k, ',' order by #)"},
	'c': {"min($c)", "max($c)"},
	'u': {"max($u::text)::uuid"},
	'r': {"max($r::text)::int4range"},
	'a': {"min($a)", "max($a)"},
	'h': {"min($h)", "bit_or($h)", "mode() within group (order by $h)"},
	'f': {"sum($f)", "max($f)", "avg($f)"},
	't': {"min($t)", "max($t)"},
	'z': {"min($z)", "percentile_disc(0.5) within group (order by $z)"},
	'v': {"sum($v)", "max($v)"},
	'g': {"min($g)", "max($g)"},
	'o': {"jsonb_agg($e order by #)", "jsonb_object_agg(quote_nullable($s), #)"}, // a key has one value
	'e': {"min($e)", "max($e)"},
	'x': {"min($x)", "max($x)"},
	'w': {"max($w)::varchar"},
	'y': {"decode(max(encode($y, 'hex')), 'hex')"},
}

// column is a value that a query can refer to.
type column struct {
	text string
	kind byte
}

// generator writes queries whose results do not depend on the order of rows, and that cannot fail.
type generator struct {
	*rand.Rand
	aliases int
	scalar  bool // no subqueries
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }
func (g *generator) oneIn(n int) bool              { return g.IntN(n) == 0 }

func (g *generator) kind() byte {
	const weighted = "iiiiiiiinnssbdlmmkkcurahftzvgoexwy"
	return weighted[g.IntN(len(weighted))]
}

func (g *generator) kinds() string {
	return string([]byte{g.kind(), g.kind(), g.kind()}[:1+g.IntN(3)])
}

// fill replaces the operands of a form.
func (g *generator) fill(form string, scope []column, depth int) string {
	parts := strings.Split(form, "$")
	for i, part := range parts[1:] {
		operand := g.expr(scope, part[0], depth)
		parts[i+1] = operand + strings.ReplaceAll(part[1:], "#", operand)
	}
	return strings.Join(parts, "")
}

func (g *generator) steps() [][]string {
	steps := make([][]string, 4)
	for _, name := range tables {
		insert := func(n int) string {
			rows := make([]string, n)
			for i := range rows {
				rows[i] = g.fill("($"+strings.Join(strings.Split(columnKinds, ""), ", $")+")", nil, 0)
			}
			return "insert into " + name + " values " + strings.Join(rows, ", ")
		}
		columns := columnsOf(name)
		steps[0] = append(steps[0], insert(2+g.IntN(5)))
		steps[1] = append(steps[1], g.fill("update "+name+" set i = $i, s = $s where $b", columns, 0), insert(2))
		steps[2] = append(steps[2], g.fill("delete from "+name+" where $i < $i", columns, 0))
		steps[3] = append(steps[3], "delete from "+name)
	}
	return steps
}

func columnsOf(alias string) (columns []column) {
	for i, name := range columnNames {
		columns = append(columns, column{alias + "." + name, columnKinds[i]})
	}
	return columns
}

func (g *generator) expr(scope []column, kind byte, depth int) string {
	k := string(kind)
	switch choice := g.IntN(10); {
	case depth <= 0 || (choice < 3 && kind != 'b') || choice == 0:
		candidates := slices.DeleteFunc(slices.Clone(scope), func(c column) bool { return c.kind != kind })
		if len(candidates) == 0 || g.oneIn(6) {
			return g.pick(literals[kind]...)
		}
		return candidates[max(g.IntN(len(candidates)), g.IntN(len(candidates)))].text // inner columns come last
	case choice == 3:
		return g.fill(strings.ReplaceAll(g.pick("coalesce(?, ?)", "case when $b then ? else ? end", "nullif(?, ?)",
			"greatest(?, ?)"), "?", "$"+k), scope, depth-1)
	case g.scalar: // one of the forms
	case choice < 7 && depth > 1 && kind == 'b':
		other := g.pick("i", "i", "s", "n", "is", "m", "k", "e", "z", "x")
		if g.oneIn(3) {
			return "(" + g.pick("", "not ") + "exists (" + g.query(scope, other, depth-1) + "))"
		}
		left := g.fill("($"+strings.Join(strings.Split(other, ""), ", $")+")", scope, depth-2)
		return fmt.Sprintf("(%s %s (%s))", left, g.pick("in", "not in", "< any", ">= all", "<> any"),
			g.query(scope, other, depth-1))
	case choice < 6 && depth > 1 && g.oneIn(2):
		return "((" + g.query(scope, k, depth-1) + ") union all select null order by 1 limit 1)"
	case choice < 6 && depth > 1:
		from, own := g.from(scope, depth-2)
		return fmt.Sprintf("(select %s from %s where %s)", g.fill(g.pick(aggregateForms[kind]...), own, 1), from,
			g.expr(slices.Concat(scope, own), 'b', depth-1))
	}
	return g.fill(g.pick(forms[kind]...), scope, depth-1)
}

// from returns an item of FROM and its columns.
func (g *generator) from(outer []column, depth int) (text string, columns []column) {
	g.aliases++
	alias := fmt.Sprint("t", g.aliases)
	switch choice := g.IntN(6); {
	case depth <= 0 || choice < 3:
		return g.pick(tables...) + " " + alias, columnsOf(alias)
	case outer != nil && g.oneIn(5):
		rows := g.fill(g.pick("unnest($l)", "generate_series($i, $i)"), outer, 1)
		return fmt.Sprintf("%s with ordinality %s (x, n)", rows, alias), []column{{alias + ".x", 'i'}, {alias + ".n", 'i'}}
	case choice == 3:
		kinds := "i" + g.kinds()
		for i := range kinds {
			columns = append(columns, column{fmt.Sprint(alias, ".c", i), kinds[i]})
		}
		q := g.query(outer, kinds, depth-1)
		if g.oneIn(4) {
			q = fmt.Sprintf("with w as (%s) select y.* from w x %s w y %s", q, g.pick("join", "left join", "full join"),
				g.pick("using (c0)", "on x.c0 = y.c0 + 1"))
		}
		return "lateral (" + q + ") " + alias, columns
	}
	kind := g.pick("join", "left join", "left join", "right join", "full join")
	left, x := g.from(outer, depth-1)
	visible := outer
	if kind == "join" || kind == "left join" {
		visible = slices.Concat(outer, x)
	}
	right, y := g.from(visible, depth)
	columns = slices.Concat(x, y)
	on := g.expr(slices.Concat(outer, columns), 'b', depth)
	equal := x[0].text + " = " + y[0].text
	if g.oneIn(3) {
		on = equal
	} else if kind == "full join" || g.oneIn(2) {
		on = equal + " and " + on
	}
	return fmt.Sprintf("(%s %s %s on %s)", left, kind, right, on), columns
}

// query returns a query with columns c0, c1 and so on of the given kinds.
func (g *generator) query(outer []column, kinds string, depth int) string {
	q := g.selection(outer, kinds, depth)
	if depth > 0 && g.oneIn(6) {
		q = fmt.Sprintf("%s %s%s (%s)", q, g.pick("union", "intersect", "except"), g.pick("", " all"),
			g.query(outer, kinds, depth-1))
	} else if g.oneIn(10) {
		return strings.Replace(q, "select ", "select distinct on (1) ", 1) + g.orderByAll(len(kinds))
	} else if g.oneIn(8) {
		q = strings.Replace(q, "select ", "select distinct ", 1)
	}
	if g.oneIn(6) {
		q += g.orderByAll(len(kinds)) + g.pick("", " limit 1", " limit 3", " limit 2 offset 1", " offset 2")
	}
	return q
}

func (g *generator) direction() string {
	return g.pick("", "", " desc", " nulls first", " desc nulls last")
}

func (g *generator) orderByAll(columns int) string {
	keys := make([]string, columns)
	for i := range keys {
		keys[i] = strconv.Itoa(i+1) + g.direction()
	}
	return " order by " + strings.Join(keys, ", ")
}

func (g *generator) selection(outer []column, kinds string, depth int) string {
	from, own := g.from(outer, depth)
	if !g.oneIn(3) {
		from += " where " + g.expr(slices.Concat(outer, own), 'b', max(1, depth))
	}
	var results []column
	if g.oneIn(3) {
		a, b := own[g.IntN(len(own))], own[g.IntN(len(own))]
		for i := range 3 {
			kind := kinds[i%len(kinds)]
			results = append(results, column{g.fill(g.pick(aggregateForms[kind]...), own, min(depth, 2)), kind})
		}
		results = append(results, column{g.fill("count(distinct $i)", own, 0), 'i'})
		grouping := g.pick("()", "%s, %s", "%s, %s", "rollup (%s, %s)", "cube (%s, %s)", "grouping sets (%s, %s, ())")
		own = nil
		if grouping != "()" {
			own, grouping = []column{a, b}, fmt.Sprintf(grouping, a.text, b.text)
			results = append(results, column{"grouping(" + a.text + ")", 'i'})
		}
		from += " group by " + grouping
		if g.oneIn(3) {
			from += " having " + g.expr(slices.Concat(outer, own, results), 'b', depth)
		}
	}
	items := make([]string, len(kinds))
	for i := range items {
		items[i] = g.expr(slices.Concat(outer, own, results), kinds[i], depth-g.IntN(2))
		if g.oneIn(7) && own != nil {
			items[i] = g.window(own, kinds[i])
		} else if i == 0 && results == nil && g.oneIn(8) {
			items[i] = g.rowWindow(own, kinds[i])
		}
		items[i] += fmt.Sprint(" as c", i)
	}
	return "select " + strings.Join(items, ", ") + " from " + from
}

// window returns a window function that has the same value for all peers.
func (g *generator) window(own []column, kind byte) string {
	call := g.fill(g.pick(aggregateForms[kind]...), own, 0)
	if !strings.HasSuffix(call, ")") { // OVER cannot follow a cast
		return g.expr(own, kind, 0)
	}
	partition := g.pick("", "partition by "+own[g.IntN(len(own))].text)
	if kind == 'i' && g.oneIn(3) {
		call = g.pick("rank()", "dense_rank()")
	}
	return fmt.Sprintf("%s over (%s order by %s%s %s)", call, partition, g.expr(own, 'i', 0)+" + 0", g.direction(),
		g.pick("", "", "range between 1 preceding and 1 following", "range between current row and unbounded following",
			"groups 1 preceding", "rows between unbounded preceding and unbounded following"))
}

// rowWindow returns a window function that tells peers apart. Only equal rows are peers, so the result is
// certain as long as a query has only one such function.
func (g *generator) rowWindow(own []column, kind byte) string {
	calls := []string{"lag(?)", "lead(?, 2)", "first_value(?)", "last_value(?)", "nth_value(?, 2)"}
	call := g.fill(strings.ReplaceAll(g.pick(calls...), "?", "$"+string(kind)), own, 0)
	if kind == 'i' && g.oneIn(2) {
		call = g.fill(g.pick("row_number()", "ntile(3)", "sum($i::int)"), own, 0)
	}
	var keys []string
	for _, i := range g.Perm(len(own)) {
		keys = append(keys, own[i].text+g.direction())
	}
	return fmt.Sprintf("%s over (%s order by %s %s)", call, g.pick("", "partition by "+own[g.IntN(len(own))].text),
		strings.Join(keys, ", "), g.pick("", "rows 1 preceding", "rows between 1 following and 2 following"))
}
