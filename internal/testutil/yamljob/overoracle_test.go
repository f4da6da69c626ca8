package yamljob_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// In these calls, # marks the position of an OVER clause.
var (
	anyAggregates = []string{"count(*)#", "sum(n)#", "sum(d)#", "avg(f)#", "avg(d)#", "min(s)#", "max(d)#",
		"stddev_samp(f)#", "stddev_pop(n)#", "var_samp(d)#", "var_pop(f)#", "bool_and(n > -4)#", "bool_or(n > 3)#",
		"sum(n * 2) filter (where s < 'c')# - count(s)#", "sum(n)# / 4", "round(avg(n)#)", "avg(d)#::int",
		"sum(n * interval '1 day 5 hours')#::text", "max(n * interval '25 hours')#::text"}
	groupAggregates = []string{"array_agg(s order by n desc, id)", "array_agg(distinct n)", "var_pop(distinct n)",
		"string_agg(s, ', ' order by -n nulls first, id desc)", "string_agg(distinct s, '' order by s desc)",
		"string_agg(s::char(4), '|' order by id)", "encode(string_agg(s::bytea, '\\x00' order by id), 'hex')",
		"jsonb_agg(d order by s desc nulls last, id)", "array_agg(n order by id) filter (where n > 3)",
		"percentile_cont(0.3) within group (order by d)", "percentile_disc(0.5) within group (order by s desc)",
		"percentile_cont(0.9) within group (order by f desc)", "percentile_disc(0) within group (order by n)",
		"round(100.0 * count(*) filter (where n > 0) / count(*), 1)"}
	peerFunctions = []string{"rank()#", "dense_rank()#", "percent_rank()#", "cume_dist()#"}
	rowFunctions  = []string{"row_number()#", "n - lag(n)#", "lag(s, 2, 'none')#", "lead(d, 3, n)#", "lag(f, -1)#",
		"first_value(s)#", "last_value(n)#", "nth_value(d, 2)#", "array_agg(n)#", "string_agg(s, '-')#", "jsonb_agg(s)#",
		"lead(array[n, id])#"}
)

func TestAggregatesMatchPostgres(t *testing.T) {
	conn, err := pgx.Connect(t.Context(), servertest.StartPostgres(t).URL("postgres"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	input := randomReadings()
	_, err = conn.PgConn().CopyFrom(t.Context(), strings.NewReader(input), "create table t "+
		"(id int8, k int8, at timestamp, day date, n int8, f float8, d numeric(9, 2), s text); copy t from stdin csv header")
	if err != nil {
		t.Fatal(err)
	}
	check := func(operator, query, over string, calls ...string) {
		var results, selected []string
		for i, call := range slices.Concat(anyAggregates, calls) {
			results = append(results, fmt.Sprintf("c%d: %q", i, strings.ReplaceAll(call, "#", "")))
			selected = append(selected, fmt.Sprintf("%s c%d", strings.ReplaceAll(call, "#", over), i))
		}
		f := newFolder(t, map[string]string{"in.csv": input})
		if _, err := f.run(fmt.Sprintf(oracleJob, operator, strings.Join(results, ", "))); err != nil {
			t.Fatalf("%s: %v", operator, err)
		}
		rows, _ := conn.Query(t.Context(), "select row_to_json(r)::text from ("+fmt.Sprintf(query, strings.Join(selected, ", "))+") r")
		want, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(resultsByID(t, want), resultsByID(t, f.lines("out/[^.]*")), cmpopts.EquateApprox(1e-9, 1e-9)); d != "" {
			t.Errorf("%s (-postgres +sabot):\n%s", operator, d)
		}
	}
	for _, operator := range []string{"from: in", "from: changing", "from: in, window: {session: 24h}"} {
		check(operator, "select k, %s from t group by k", "", groupAggregates...)
	}
	for _, c := range []struct {
		options, sql string
		calls        []string
	}{
		{"", "at rows unbounded preceding", rowFunctions},
		{"rows: [3, 2]", "at rows between 3 preceding and 2 following", rowFunctions},
		{"range: [20m, 5m preceding]", "at range between '20m' preceding and '5m' preceding", rowFunctions},
		{"by: at, range: [current row, 9m]", "at range between current row and '9m' following", rowFunctions},
		{"by: [s desc, id], rows: between 1 following and unbounded following",
			"s desc, id rows between 1 following and unbounded following", append(rowFunctions, "ntile(7)#")},
		{"by: [s nulls first, n], range: unbounded preceding", "s nulls first, n", peerFunctions},
		{"by: d desc, range: [1.255, 0.5]", "d desc range between 1.255 preceding and 0.5 following", peerFunctions},
		{"by: f, range: [0.5 following, 2]", "f range between 0.5 following and 2 following", peerFunctions},
		{"by: day desc nulls last, range: 36h", "day desc nulls last range '36h' preceding", peerFunctions},
	} {
		check("from: in, over: {"+c.options+"}", "select k, id, %s from t", " over (partition by k order by "+c.sql+")", c.calls...)
	}
}

const oracleJob = `job: j
sources:
  in:
    file: {url: DIR/in.csv, columns: {id: int64, k: int64, at: timestamp, day: date, n: int64, f: float64, d: "decimal(9, 2)", s: string}}
    event_time: {column: at, max_delay: 24h}
operators:
  changing: {from: in, dedupe: {by: id, keep: last}}
  r: {key_by: k, %s, aggregate: {%s}}
sinks:
  out: {from: r, file: {url: DIR/out, format: jsonl, final: true}}
  copy: {from: changing, file: {url: DIR/copy, format: jsonl, final: true}}`

// randomReadings returns CSV with unique times, and with ties and nulls in the columns after them.
func randomReadings() string {
	r, text := rand.New(rand.NewPCG(1, 2)), "id,k,at,day,n,f,d,s\n"
	for id, minute := range r.Perm(120) {
		text += fmt.Sprintf("%d,%d,2026-01-01T%02d:%02d:00Z", id, min(id, 1+r.IntN(3)), minute/60, minute%60)
		for _, v := range []any{fmt.Sprint("2026-01-0", 1+r.IntN(9)), r.IntN(10) - 5, float64(r.IntN(50)) / 10,
			float64(r.IntN(30)-10) / 4, string(rune('a' + r.IntN(5)))} {
			text += ","
			if r.IntN(6) > 0 {
				text += fmt.Sprint(v)
			}
		}
		text += "\n"
	}
	return text
}

// resultsByID returns the result columns of JSON rows.
func resultsByID(t *testing.T, lines []string) map[string]any {
	out := map[string]any{"rows": len(lines)}
	for _, line := range lines {
		var row map[string]any
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			t.Fatal(err)
		}
		for column, v := range row {
			if column[0] == 'c' {
				out[fmt.Sprint(column, " of key ", row["k"], ", row ", row["id"])] = v
			}
		}
	}
	return out
}
