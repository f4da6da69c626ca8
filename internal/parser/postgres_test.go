package parser

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	recordAnswers = flag.Bool("record", false, "rewrite "+answersFile)
	randomCount   = flag.Int("expressions", 3000, "the number of random expressions to compare with Postgres")
)

const (
	answersFile    = "testdata/postgres.jsonl"
	recordedRandom = 200
	nullAnswer     = "NULL"
	errorAnswer    = "ERROR"
	inputRows      = 14
)

// inputColumns holds the rows in Postgres' text form.
var inputColumns = []struct{ name, typ, values string }{
	{"a", "bigint", "1|3|0|-1|NULL|25|-15|40000|3000000000|9223372036854775807|2|NULL|-7|100"},
	{"n", "int", "1|2|0|-1|NULL|3|-2|5|NULL|1|-9|4|0|2"},
	{"x", "float8", "2.5|-0.5|0|3.5|NULL|NaN|Infinity|1e300|1e-300|1234567.125|0.1|-2|0.00001|-Infinity"},
	{"r", "real", "0.1|2.5|0|-1.5|NULL|16777216|1e-5|3|NULL|123456.7|1|-2|0.3|100"},
	{"d", "numeric(12, 2)", "2.5|-2.5|0|1.01|NULL|0.05|-0.45|999.95|15|-1234567.89|NULL|3|0.1|7.75"},
	{"p", "bool", "t|f|t|f|NULL|t|NULL|f|t|f|t|t|f|f"},
	{"s", "text", "a|a,b,c||abc123|NULL|Äpfel 日本|a_b%|a\\b|a\nb| 12 |-1.255|Yes|YWJj|a.b aab"},
	{"b", "bytea", `a|\xff01||abc|NULL|\xc3a4|\\|b|c|d|e|f|g|h`},
}

// answer is the result of an expression for each row. An invalid expression has no type.
type answer struct {
	Expression, Type string
	Values           []string
}

func listedExpressions(t testing.TB) (out []string) {
	content, err := os.ReadFile("testdata/postgres.sql")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(content)) {
		if !strings.HasPrefix(line, "--") {
			out = append(out, strings.Split(strings.TrimSpace(line), "; ")...)
		}
	}
	return out
}

// grammar lists the productions of each type, of which the first three are leaves. Many lack
// parentheses, so that precedence matters. Quotients and the text of decimals are left out, because
// their scales differ from Postgres' by design.
var grammar = map[string]string{
	"$I": "a; n::int8; 3::int8; $I + $I; $I - $I; $I * $I; ($I / $I); ($I % $I); - $I; abs($I); ($I & $I | $I); ($D)::int8; " +
		"($F)::int8; ($I)::int2::int8; length($S)::int8; coalesce($I, '7'); nullif($I, n); case when $B then $I else $I end",
	"$D": "d; 0.5; 1.25; $D + $I; $D - $D; $D * d; ($D % $D); - $D; round($D); round($D, 1); trunc($D, n); floor($D); ceil($D); " +
		"abs($D); sign($D); greatest($D, $I); ($F)::numeric(12, 3); case $I when 1 then $D when 3 then $I end",
	"$F": "x; r::float8; 2::float8; $F + $D; $F - $F; $F * $I; $F / ($F); - $F; round($F); floor($I); sqrt($F); ($D)::float8; " +
		"($F)::real::float8; least($F, $D); nullif($F, a); sign($F)",
	"$S": "s; 'a,b'::text; a::text; $S || $S; $S || $I; upper($S); initcap($S); substring($S, n, 3); left($S, n); right($S, n); " +
		"lpad($S, n + 5, $S); split_part($S, $S, n); replace($S, $S, $S); translate($S, $S, $S); btrim($S, $S); " +
		"concat_ws($S, $B, $I); regexp_replace($S, '[a1]', $S, 'g'); md5($S); coalesce($S, $S); ($B)::text",
	"$B": "p; a > n; d < x; $B and $B; $B or $B; not $B; $I < $D; $D = $D; $D >= 1.5; $F >= $F; $S <= $S; $I in ($I, $D); " +
		"$F between $I and $D; $I is null; $B is not true; ($D is distinct from $I); $S like $S || '%'; ($I, s) < ($I, a::text)",
}

var nonterminal = regexp.MustCompile(`\$[A-Z]`)

func randomExpression(r *rand.Rand, typ string, depth int) string {
	choices := strings.Split(grammar[typ], "; ")
	if depth <= 0 {
		return choices[r.IntN(3)]
	}
	return nonterminal.ReplaceAllStringFunc(choices[3+r.IntN(len(choices)-3)],
		func(typ string) string { return randomExpression(r, typ, depth-1-r.IntN(2)) })
}

func TestRecordedPostgresAnswers(t *testing.T) {
	content, err := os.ReadFile(answersFile)
	if err != nil {
		t.Fatal(err)
	}
	in, recorded := newInput(t), map[string]bool{}
	for line := range strings.Lines(string(content)) {
		var want answer
		if err := json.Unmarshal([]byte(line), &want); err != nil {
			t.Fatal(err)
		}
		recorded[want.Expression] = true
		in.check(t, want)
	}
	for _, e := range listedExpressions(t) {
		if !recorded[e] {
			t.Errorf("%s has no answer: run TestAgainstPostgres with -record", e)
		}
	}
}

func TestAgainstPostgres(t *testing.T) {
	tier.Full(t)
	ask, in, all := startOracle(t), newInput(t), listedExpressions(t)
	listed, r := len(all), rand.New(rand.NewPCG(1, 2))
	for i := range *randomCount {
		all = append(all, randomExpression(r, "$"+string("IDFSB"[i%5]), 3))
	}
	var recording strings.Builder
	lines := json.NewEncoder(&recording)
	lines.SetEscapeHTML(false)
	for i, e := range all {
		want := ask(e)
		if i >= listed && want.Type == "" { // Postgres evaluates constants even in branches that no row takes
			continue
		}
		in.check(t, want)
		if i < listed+recordedRandom {
			_ = lines.Encode(want) // strings can always be encoded
		}
	}
	if *recordAnswers {
		if err := os.WriteFile(answersFile, []byte(recording.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

const answerFunction = `create function answer(e text, out typ text, out results text[]) language plpgsql as $f$
declare v text;
begin
	execute format('select pg_typeof((select %s from input limit 0))', e) into typ;
	for k in 1..(select count(*) from input) loop
		begin
			execute format('select (%s)::text from input where id = %s', e, k) into v;
		exception when others then v := 'ERROR';
		end;
		results := results || coalesce(v, 'NULL');
	end loop;
exception when others then typ := '';
end $f$`

func startOracle(t *testing.T) (ask func(expression string) answer) {
	server := servertest.StartPostgres(t)
	server.Database(t).Exec("create database oracle template template0 lc_ctype 'C.UTF-8'")
	conn, err := pgx.Connect(t.Context(), server.URL("oracle"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(t.Context()) })
	table := fmt.Sprintf("create table input as select generate_series(1, %d) id", inputRows)
	for _, c := range inputColumns {
		table += fmt.Sprintf(", string_to_table('%s', '|', 'NULL')::%s %s", c.values, c.typ, c.name)
	}
	if _, err := conn.Exec(t.Context(), table+";"+answerFunction); err != nil {
		t.Fatal(err)
	}
	return func(e string) answer {
		a := answer{Expression: e}
		if err := conn.QueryRow(t.Context(), "select * from answer($1)", e).Scan(&a.Type, &a.Values); err != nil {
			t.Fatal(err)
		}
		return a
	}
}

type input struct {
	fields  []arrow.Field
	columns []arrow.Array
}

func newInput(t testing.TB) (in input) {
	for _, c := range inputColumns {
		b := array.NewStringBuilder(memory.DefaultAllocator)
		b.AppendValues(strings.Split(c.values, "|"), nil)
		column, err := only(b.NewArray()).eval("nullif(v, 'NULL')::" + c.typ)
		if err != nil {
			t.Fatal(err)
		}
		// Without the planner, names are case-sensitive.
		for _, name := range []string{c.name, strings.ToUpper(c.name)} {
			in.fields = append(in.fields, arrow.Field{Name: name, Type: column.DataType()})
			in.columns = append(in.columns, column)
		}
	}
	return in
}

// only returns an input with the single column v.
func only(column arrow.Array) input {
	return input{[]arrow.Field{{Name: "v", Type: column.DataType()}}, []arrow.Array{column}}
}

func (in input) eval(expression string) (arrow.Array, error) {
	e, err := Parse(expression)
	if err != nil {
		return nil, err
	}
	p, err := kernel.Compile(e, arrow.NewSchema(in.fields, nil))
	if err != nil {
		return nil, err
	}
	return p.Eval(in.columns, inputRows)
}

// postgresTypes maps each type to Arrow's names for the acceptable results. Integers may widen.
var postgresTypes = map[string]string{
	"smallint": "int16", "integer": "int32 int64", "bigint": "int64", "real": "float32", "double precision": "float64",
	"numeric": "decimal", "boolean": "bool", "text": "utf8", "bytea": "binary",
}

func (in input) check(t *testing.T, want answer) {
	t.Helper()
	column, err := in.eval(want.Expression)
	if column == nil || want.Type == "" {
		if err == nil || want.Type != "" {
			t.Errorf("%s: error %v, but its type in Postgres is %q", want.Expression, err, want.Type)
		}
		return
	}
	isNumeric := want.Type == "numeric" && types.IsBigNumeric(column.DataType())
	if !isNumeric && types.Name(column.DataType()) != want.Type && !strings.Contains(postgresTypes[want.Type], column.DataType().Name()) {
		t.Errorf("%s has type %s, want %s", want.Expression, types.Name(column.DataType()), want.Type)
	}
	reasons := map[int]string{}
	if failed, ok := errors.AsType[*kernel.RowErrors](err); ok {
		for k, row := range failed.Rows {
			reasons[int(row)] = failed.Reasons[k].Error()
		}
	}
	asText, err := only(column).eval("coalesce(v::text, '" + nullAnswer + "')")
	if err != nil {
		t.Fatal(err)
	}
	texts := vector.Of(asText)
	for row, value := range want.Values {
		got, why := texts.String(row), reasons[row]
		if why != "" {
			got = errorAnswer
		}
		// Our decimals have at most 38 digits and no NaN.
		exempt := strings.Contains(why, "38 digits") || strings.Contains(why, `"NaN" is not a valid numeric`)
		// Postgres simplifies "a or true" without evaluating a.
		exempt = exempt ||
			(why != "" && want.Type == "boolean" && len(slices.Compact(slices.Clone(want.Values))) == 1 &&
				(strings.Contains(want.Expression, " or ") || strings.Contains(want.Expression, " and ")))
		if !exempt && !sameAnswer(want.Type, got, value) {
			t.Errorf("%s in row %d is %q, want %q %s", want.Expression, row, got, value, why)
			return
		}
	}
}

// sameAnswer compares floats up to their last digits.
func sameAnswer(typ, got, want string) bool {
	g, errGot := strconv.ParseFloat(got, 64)
	w, errWant := strconv.ParseFloat(want, 64)
	areFloats := typ == "double precision" && errGot == nil && errWant == nil
	return got == want || (areFloats && math.Abs(g-w) <= 1e-14*math.Abs(w))
}
