package edit_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/plan"
)

// jobFile returns a YAML job that reads t, and u if it mentions that. The other sections follow its operators.
func jobFile(lines ...string) string {
	body := strings.Join(lines, "\n  ")
	sources := "  t: {inert: {at: t}, event_time: {column: at}}\n"
	if strings.Contains(body, " u}") {
		sources += "  u: {inert: {at: u}, event_time: {column: at}}\n"
	}
	outdent := strings.NewReplacer("  views:", "views:", "  sinks:", "sinks:")
	return "job: job\nsources:\n" + sources + "operators:\n  " + outdent.Replace(body) + "\n"
}

const tables = `
create table t (k text, n bigint, m bigint, at timestamptz, watermark for at as at)
  with (connector = 'inert', at = 't');
create table u (k text, n bigint, m bigint, at timestamptz, watermark for at as at)
  with (connector = 'inert', at = 'u');
`

// edited applies pairs of an old and a new text to a program, all at once.
func edited(t *testing.T, program string, pairs []string) string {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(program, pair[0]) {
			t.Fatalf("the program lacks %q", pair[0])
		}
	}
	return strings.NewReplacer(pairs...).Replace(program)
}

// A view keeps its rows exactly if its digests stay the same.
func TestDigests(t *testing.T) {
	sums := jobFile(
		"some: {from: t, filter: n > 0 and m < 9, select: {k: k, n: n, m: m}}",
		"sums: {from: some, key_by: [k], aggregate: {a: max(n), b: count()}}",
		"views: {v: {from: sums}}")
	joined := jobFile(
		"j: {join: {x: t, y: u}, type: full, on: k, where: x.n < y.n, select: {k: k, q: x.m / x.n, n: y.n}}",
		"views: {v: {from: j}}")
	both := jobFile(
		"x: {from: t, select: {a: n, b: m}}",
		"y: {from: t, filter: n > 0, select: {a: m, b: n}}",
		"both: {from: [x, y]}",
		"views: {v: {from: both}}")
	top := jobFile("best: {from: t, key_by: [k], top: {n: 2, by: [n desc], rank: r}}", "views: {v: {from: best}}")
	for _, c := range []struct {
		name, program string
		isEqual       bool
		pairs         []string
	}{
		{"order of conditions", sums, true, []string{"n > 0 and m < 9", "m < 9 and n > 0"}},
		{"names of operators", sums, true, []string{"some", "few", "sums", "totals"}},
		{"name of an input column", sums, true, []string{"n: n,", "z: n,", "max(n)", "max(z)"}},
		{"names of aggregates", sums, true, []string{"a: max", "b: max", "b: count", "a: count"}},
		{"fewer aggregates", sums, true, []string{", b: count()", ""}},
		{"order of branches", both, true, []string{"[x, y]", "[y, x]"}},
		{"names of join inputs", joined, true, []string{"x", "l", "y.", "r.", "y:", "r:"}},
		{"fewer columns of a join", joined, true, []string{", n: y.n", ""}},
		{"name of a rank", top, true, []string{"rank: r", "rank: place"}},

		{"constant", sums, false, []string{"m < 9", "m < 8"}},
		{"column under the same name", sums, false, []string{"n: n, m: m", "n: m, m: n"}},
		{"function", sums, false, []string{"max", "min"}},
		{"filter of an aggregate", sums, false, []string{"count()", "count() filter (where m > 1)"}},
		{"filter that may fail", edited(t, sums, []string{"count()", "count() filter (where m / n > 1)"}), false,
			[]string{", b: count() filter (where m / n > 1)", ""}},
		{"key", sums, false, []string{"[k]", "[k, m]"}},
		{"input", sums, false, []string{"at: t}", "at: elsewhere}"}},
		{"column of one branch", both, false, []string{"a: m, b: n", "a: n, b: m"}},
		{"kind of join", joined, false, []string{"full", "left"}},
		{"sides of a condition", joined, false, []string{"x.n < y.n", "y.n < x.n"}},
		{"side of a column", joined, false, []string{"n: y.n", "n: x.n"}},
		{"key of one side", joined, false, []string{"k: k,", "k: x.k,"}},
		{"column of a join that may fail", joined, false, []string{"q: x.m / x.n, ", ""}},
		{"direction", top, false, []string{"n desc", "n"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newJob(t, c.program).edit(edited(t, c.program, c.pairs))
			if d.Builds == c.isEqual {
				t.Errorf("equal digests: want %t, but got %v", c.isEqual, d.Items)
			}
		})
	}
}

func TestRules(t *testing.T) {
	views := tables + `
		create materialized view v as select k, max(n) a from t group by k;
		create materialized view w as select k, min(n) a from t where m > 0 group by k;
		create materialized view z as select count(a) c from v;`
	windows := jobFile(
		"hours: {from: t, filter: n > 0, key_by: [k], window: {tumbling: 1h}, aggregate: {a: max(n)}}",
		"views: {v: {from: hours}}",
		"sinks: {o: {from: hours, inert: {at: o}}}")
	keyed := jobFile(
		"sums: {from: t, filter: n > 0, key_by: [k], aggregate: {a: max(n)}}",
		"sinks: {o: {from: sums, inert: {at: o, key: [k]}}}")
	joined := jobFile(
		"j: {join: {x: t, y: u}, on: k, select: {k: k, n: x.n, m: y.m}}",
		"sums: {from: j, key_by: [k], aggregate: {a: max(n)}}",
		"views: {v: {from: sums}}")
	const isPresent, hasExpired = "", "it has expired"
	for _, c := range []struct {
		name, program, gap string
		pairs              []string
		want               string
	}{
		{"reuse/nothing", views, hasExpired, []string{"select", "SELECT"}, "v kept, w kept, z kept"},
		{"reuse/new name", views, hasExpired, []string{"view w", "view x"}, "v kept, x changed, z kept"},
		{"reuse/exchanged names", views, hasExpired, []string{"view v", "view w", "view w", "view v", "from v", "from w"},
			"v changed, w changed, z kept"},
		{"reuse/join with an unused column", joined, hasExpired,
			[]string{"views:", "sinks: {o: {from: j, inert: {at: o}}}\nviews:"}, "v kept, o new"},
		{"backfill/from a view", views, hasExpired, []string{"count(a)", "min(a)"}, "v kept, w kept, z built"},
		{"backfill/from an aggregation", views, hasExpired, []string{"min(n) a", "min(n) + 1 a"}, "v kept, w built, z kept"},
		{"backfill/from a twin", views, isPresent, []string{"m > 0", "m > 1"}, "v kept, w built, z kept, reads t"},
		{"swap/with the readers", views, isPresent, []string{"max(n)", "max(m)"}, "v built, w kept, z built, reads t"},
		{"swap/without the input", views, hasExpired, []string{"m > 0", "m > 1"}, "v kept, w dropped, z kept, reads t"},
		{"swap/removed view", windows, hasExpired, []string{"views: {v: {from: hours}}", ""}, "v dropped, o kept"},
		{"swap/sink with a key", keyed, isPresent, []string{"n > 0", "n > 1"}, "o built, reads t"},
		{"continue/sink with a key", keyed, hasExpired, []string{"n > 0", "n > 1"}, "o changed"},
		{"continue/filter", windows, isPresent, []string{"n > 0", "n > 1"}, "v built, o changed, reads t"},
		{"continue/aggregate", windows, isPresent, []string{"max(n)", "max(n), c: count()"}, "v built, o changed, reads t"},
		{"continue/size", windows, isPresent, []string{"1h", "2h"}, "hours dropped, v built, o changed, reads t"},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := newJob(t, c.program)
			j.gap = c.gap
			d := j.edit(edited(t, c.program, c.pairs))
			if got := outcomes(d); got != c.want {
				t.Errorf("got %q, want %q: %v", got, c.want, d.Items)
			}
		})
	}
}

// One view could run the next definition of the aggregation, but the other reads it through the same filter.
func TestExchangedAggregatesKeepTheirValues(t *testing.T) {
	program := jobFile(
		"sums: {from: t, key_by: [k], aggregate: {a: max(n), b: count()}}",
		"some: {from: sums, filter: k <> 'z'}",
		"keys: {from: some, select: [k]}",
		"views: {first: {from: keys}, v: {from: some}}")
	d := newJob(t, program).edit(edited(t, program, []string{"a: max", "b: max", "b: count", "a: count"}))
	functions := map[string]plan.AggFunc{}
	for _, a := range d.Graph.Plan.Node("sums").Aggs() {
		functions[a.Name] = a.Func
	}
	i := slices.IndexFunc(d.Graph.Plan.Nodes, func(n *plan.Node) bool { return n.View != nil && n.View.Name == "v" })
	want := map[string]plan.AggFunc{"a": plan.CountAgg, "b": plan.MaxAgg}
	for _, c := range d.Graph.Plan.Nodes[i].View.Visible() {
		if functions[c.Stored] != want[c.Name] {
			t.Errorf("column %s shows %q, want %q", c.Name, functions[c.Stored], want[c.Name])
		}
	}
}

// Windows without names must stay with their table, wherever its branch of a union moves.
func TestWindowsStayWithTheirTable(t *testing.T) {
	script := func(branches []string) string {
		var queries []string
		for _, b := range branches {
			table, where, _ := strings.Cut(b, " ")
			queries = append(queries, "select k, max(n) a from tumble("+table+", interval '1 hour') "+where+
				" group by k, window_start, window_end")
		}
		return tables + "create table o with (connector = 'inert', at = 'o'); insert into o " +
			strings.Join(queries, " union all ")
	}
	windowOfT := func(p *plan.Plan) string {
		for _, n := range p.Nodes {
			if n.Window != nil && p.SourcesOf(n)[0].TableName() == "t" {
				return n.Name
			}
		}
		return ""
	}
	for _, c := range []struct {
		name, want string
		was, now   []string
	}{
		{"added", "o changed, reads u", []string{"t"}, []string{"u", "t"}},
		{"added and changed", "o changed, reads u", []string{"t"}, []string{"u", "t where n > 0"}},
		{"reordered and changed", "o changed", []string{"u", "t"}, []string{"t where n > 0", "u where n > 0"}},
		{"removed and changed", "o dropped, o changed", []string{"u", "t"}, []string{"t where n > 0"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := newJob(t, script(c.was))
			want := windowOfT(j.decide(script(c.was)).Graph.Plan)
			d := j.edit(script(c.now))
			if got := windowOfT(d.Graph.Plan); got != want || outcomes(d) != c.want {
				t.Errorf("the windows of t are %q, want %q; the outcome is %q, want %q", got, want, outcomes(d), c.want)
			}
		})
	}
}
