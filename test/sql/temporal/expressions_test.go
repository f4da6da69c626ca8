package temporal

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var record = flag.Bool("record", false, "rewrite the answers in testdata/postgres.tsv")

// Each line of answersFile has an expression and PostgreSQL's result for each of the first rows, or
// one result if all are the same.
const (
	answersFile  = "testdata/postgres.tsv"
	recordedRows = 16
	columns      = "t timestamptz, u timestamptz, l timestamp without time zone, d date, c time, " +
		"v interval, w interval, z text, n int, x float"
)

// transitions holds local times that a zone skips or repeats, and the ends of months.
var transitions = [][2]string{
	{"America/New_York", "2024-03-10 02:30"}, {"America/New_York", "1967-10-29 01:30"},
	{"Australia/Lord_Howe", "2024-04-07 01:45"}, {"Australia/Lord_Howe", "2024-10-06 02:15"},
	{"America/Havana", "2024-11-03 00:00"}, {"America/Sao_Paulo", "2018-11-04 00:00"},
	{"Pacific/Apia", "2011-12-30 12:00"}, {"europe/dublin", "2024-10-27 01:00"},
	{"Asia/Kathmandu", "2024-01-31 12:00"}, {"CET", "2000-08-31 12:00"}, {"UTC+3", "2024-02-29 23:59"},
	{"-05:30", "2021-01-01 00:00"}, {"Europe/Berlin", "2840-12-31 00:00"}, {"Europe/Berlin", "1880-01-01 00:00"},
}

// sampleRows returns rows in text form, where an empty string is null.
func sampleRows(n int) (rows [][]string) {
	r := rand.New(rand.NewPCG(1, 2))
	around := func(limit int64) int64 { return (r.Int64N(2*limit) - limit) * min(1, r.Int64N(4)) }
	interval := func() string {
		return fmt.Sprintf("%d mons %d days %d us", around(30), around(70), around(200_000)*1e6+around(1e6))
	}
	for i := range n {
		c := transitions[i%len(transitions)]
		local, _ := time.Parse("2006-01-02 15:04", c[1])
		t := local.Add(time.Duration(around(15*3600e6)) * time.Microsecond)
		u := t.Add(time.Duration(around(900*86400)) * time.Second)
		local = local.Add(time.Duration(around(8)*int64(min(1, i/len(transitions)))) * 15 * time.Minute)
		rows = append(rows, []string{
			t.Format(time.RFC3339Nano), u.Format(time.RFC3339Nano), local.Format(time.DateTime), u.Format(time.DateOnly),
			u.Format("15:04:05.999999"), interval(), interval(), c[0], fmt.Sprint(around(32)),
			fmt.Sprint(float64(around(7000)) / 100),
		})
	}
	clear(rows[recordedRows-1])
	return rows
}

// evaluate returns an expression's result for each row as text, "null" or "error".
func evaluate(t *testing.T, expression string, rows [][]string) (results []string) {
	schema := arrow.NewSchema(types.Named("struct("+columns+")").(*arrow.StructType).Fields(), nil)
	b := batch.NewBuilder(schema)
	for _, row := range rows {
		for col, s := range row {
			v, ok := types.Parse(schema.Field(col).Type, s)
			if s == "" {
				b.AppendNull(col)
			} else if ok {
				b.Append(col, v)
			} else {
				t.Fatalf("cannot parse %q", s)
			}
		}
	}
	e, parseErr := parser.Parse("coalesce((" + expression + ")::text, 'null')")
	p, err := kernel.Compile(e, schema)
	if parseErr != nil || err != nil {
		return strings.Fields(strings.Repeat("error ", len(rows)))
	}
	out, _ := p.Eval(b.Build(), len(rows)) // only failed rows are null
	defer out.Release()
	for i := range rows {
		results = append(results, out.ValueStr(i))
		if out.IsNull(i) {
			results[i] = "error"
		}
	}
	return results
}

func compare(t *testing.T, expression string, rows [][]string, answers []string) {
	for i, got := range evaluate(t, expression, rows) {
		want := answers[i%len(answers)]
		x, xErr := strconv.ParseFloat(got, 64)
		y, yErr := strconv.ParseFloat(want, 64)
		rounded := strings.HasPrefix(expression, "date_part") && xErr == nil && yErr == nil && math.Abs(x-y) <= 1e-14*math.Abs(y)
		if got != want && !rounded {
			t.Errorf("%s is %q, want %q, for %s", expression, got, want, strings.Join(rows[i], "|"))
			return
		}
	}
}

func recorded(t *testing.T) (lines [][]string) {
	data, err := os.ReadFile(answersFile)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		lines = append(lines, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	return lines
}

func TestAgainstPostgres(t *testing.T) {
	tier.Full(t)
	db, rows := servertest.StartPostgres(t).Database(t), sampleRows(150)
	db.Exec("set time zone 'UTC'", "create table samples (id int, "+columns+")",
		`create function answer(e text, s samples) returns text language plpgsql as $$
		declare result text;
		begin
			execute 'select (' || e || ')::text from (select ($1).*) s' into result using s;
			return coalesce(result, 'null');
		exception when others then return 'error';
		end $$`)
	for i, row := range rows {
		db.Exec(strings.ReplaceAll(fmt.Sprintf("insert into samples values (%d, '%s')", i, strings.Join(row, "', '")), "''", "null"))
	}
	var file strings.Builder
	for _, line := range recorded(t) {
		all := db.Rows("select string_agg(answer($$" + line[0] + "$$, s), e'\\t' order by id) from samples s")[0]
		all = strings.ReplaceAll(strings.Trim(all, `"`), `""`, `"`) // Rows quotes its values
		answers := strings.Split(all, "\t")
		compare(t, line[0], rows, answers)
		if answers = answers[:recordedRows]; all+"\t" == strings.Repeat(answers[0]+"\t", len(rows)) {
			answers = answers[:1]
		}
		fmt.Fprintf(&file, "%s\t%s\n", line[0], strings.Join(answers, "\t"))
	}
	if *record {
		if err := os.WriteFile(answersFile, []byte(file.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAgainstRecordedAnswers(t *testing.T) {
	for _, line := range recorded(t) {
		compare(t, line[0], sampleRows(recordedRows), line[1:])
	}
}

func TestFunctionsThatPostgres15Lacks(t *testing.T) {
	for _, c := range [][2]string{
		{"date_add('2024-03-09 12:00-05', '1 day', 'America/New_York')", "2024-03-10 16:00:00+00"},
		{"date_add('2024-03-09 12:00-05', interval '24 hours', 'America/New_York')", "2024-03-10 17:00:00+00"},
		{"date_subtract('2024-03-31 22:00-04', interval '1mo', 'America/New_York')", "2024-03-01 03:00:00+00"},
		{"parse_time('10/Oct/2023:13:55:36 -0700', '%d/%b/%Y:%H:%M:%S %z') at time zone 'UTC'", "2023-10-10 20:55:36"},
		{"parse_time('01.07.2024 12:00', '%d.%m.%Y %H:%M', 'Europe/Berlin')", "2024-07-01 10:00:00+00"},
		{"parse_time('01.07.2024 12:00', '%d.%m.%Y %H:%M') at time zone 'Europe/Berlin'", "2024-07-01 10:00:00+00"},
		{"parse_time('2024-07-01 12Z', '%F %HZ') at time zone 'Europe/Berlin'", "2024-07-01 14:00:00"},
		{"format_time(timestamptz '2024-11-03 06:30', '%H:%M %Z %z', 'America/New_York')", "01:30 EST -0500"},
		{"format_time(timestamp '2024-01-02 10:00+01')", "2024-01-02T10:00:00Z"},
		{"cast(interval '7d' as int64)", "604800000000"},
		{"interval '-1h30m'", "error"},
	} {
		compare(t, c[0], sampleRows(recordedRows), c[1:])
	}
}
