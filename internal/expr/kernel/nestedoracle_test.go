package kernel

import (
	"cmp"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// Each line of nestedCases has an expression, its spelling in PostgreSQL after <=> if that differs,
// and a tab and the checksum of PostgreSQL's answers for all combinations of the samples.
const nestedCases = "testdata/nested.txt"

var recordNested = flag.Bool("record-nested", false, "write PostgreSQL's checksums to "+nestedCases)

// sampleColumn lists values in the form of types.Parse, or sqlNull.
type sampleColumn struct {
	name, typ string
	values    []string
}

const sqlNull = "<null>"

var (
	intSamples  = []string{sqlNull, "-9", "-1", "0", "1", "2", "3", "9"}
	listSamples = []string{
		sqlNull, "[]", "[null]", "[1]", "[1,2,3]", "[3,null,1,1]", "[-300,2]", "[1,null]", "[9223372036854775807,1]",
	}
	jsonSamples = []string{
		sqlNull, "null", "true", "1", "1.0", "-2.5", "1e3", `"a"`, `"\b\f\\u0008\", :ä\n"`, "[]", "{}",
		"[1.00]", "[[1]]",
		`["a", "b", null, 1, [1, 2], {"a": null}]`, `{"a": 1}`, `{"a": 0, "a": null, "": 2, "0": [1]}`, `[{}]`,
		`{"bb": "x", "a": {"b": [1, {"c": null}, "z"], "c": null}}`, `{"a": {"b": [1]}}`, `{"a": {"b": 1}}`,
	}
	sampleColumns = []sampleColumn{
		{"i", "int", intSamples}, {"n", "int", intSamples},
		{"a", "bigint[]", listSamples}, {"b", "bigint[]", listSamples},
		{"j", "jsonb", jsonSamples}, {"k", "jsonb", jsonSamples},
		{"s", "text", []string{sqlNull, "", "a", "b", "0", "-1", ",", "a,,b", ` {"b":1, "a":[ ]} `}},
		{"t", "text[]", []string{
			sqlNull, "[]", `["a"]`, `["b",null,"a"]`, `["a","bb"]`, `["","null","x y","{","\"\\",","]`,
		}},
		{"p", "text[]", []string{
			sqlNull, "[]", `["a"]`, `["0"]`, `["-1"]`, `["9"]`, `["-9"]`, `["a","b"]`, `["a","b","1","c"]`, `["a","x"]`,
			`["x","y"]`, `["4","0"]`, `["a","b","x"]`, `[null]`, `["x",null]`,
		}},
		{"l", "text", []string{
			"", "{", "{}", " { } ", "{,}", "{1,}", "{1}x", `{ 1 , "2" ,NuLL}`, `{"null",\null,a b ,c\ }`, `{"a"b}`,
			`{a"b"}`, `{"a\"",""}`, `{a{b}}`, `{"a}`, `{a\`, "1",
		}},
	}
)

// combinations returns the cross product of the sample columns that an expression reads.
func combinations(t *testing.T, source string) (out []sampleColumn, n int) {
	e, err := parser.Parse(source)
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	n = 1
	for _, c := range sampleColumns {
		if !slices.Contains(e.Columns(), c.name) {
			continue
		}
		for k := range out {
			out[k].values = slices.Repeat(out[k].values, len(c.values))
		}
		var values []string
		for _, v := range c.values {
			values = append(values, slices.Repeat([]string{v}, n)...)
		}
		out, n = append(out, sampleColumn{c.name, c.typ, values}), len(values)
	}
	return out, n
}

// sampleBatch builds the columns as slices of longer arrays, so that their offsets are not zero.
func sampleBatch(t testing.TB, columns []sampleColumn) (*arrow.Schema, []arrow.Array) {
	var fields []arrow.Field
	for _, c := range columns {
		fields = append(fields, arrow.Field{Name: c.name, Type: types.Named(c.typ)})
	}
	schema := arrow.NewSchema(fields, nil)
	b := vector.NewBuilder(schema)
	for k, c := range columns {
		for _, s := range slices.Concat(c.values, c.values) {
			v, ok := types.Parse(fields[k].Type, s)
			if s == sqlNull {
				b.AppendNull(k)
			} else if ok {
				b.Append(k, v)
			} else {
				t.Fatalf("%s is not a valid %s", s, c.typ)
			}
		}
	}
	arrays := b.Build()
	for k, a := range arrays {
		arrays[k] = array.NewSlice(a, int64(a.Len()/2), int64(a.Len()))
	}
	return schema, arrays
}

// answers evaluates an expression, and returns the text form of each row, sqlNull or <error>.
func answers(source string, schema *arrow.Schema, cols []arrow.Array, n int) ([]string, error) {
	e, err := parser.Parse(source)
	if err != nil {
		return nil, err
	}
	p, err := Compile(e, schema)
	if err != nil {
		return nil, err
	}
	c, err := p.Eval(cols, n)
	defer c.Release()
	out, v := slices.Repeat([]string{sqlNull}, n), vector.Of(c)
	if !arrow.TypeEqual(v.Type, p.Type()) || v.Len != n {
		return nil, fmt.Errorf("got %d rows of %s, want %d of %s", v.Len, v.Type, n, p.Type())
	}
	if failed := (*RowErrors)(nil); errors.As(err, &failed) {
		for _, i := range failed.Rows {
			out[i] = "<error>"
		}
	}
	for i := range n {
		if !v.IsNull(i) {
			out[i] = types.Format(v.Type, v.Value(i))
		}
	}
	return out, nil
}

type nestedCase struct {
	line, sql, checksum string
	columns             []sampleColumn
	got                 []string
}

func evalNestedCases(t *testing.T) (cases []nestedCase) {
	file, err := os.ReadFile(nestedCases)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(file)) {
		line, checksum, _ := strings.Cut(strings.TrimSpace(line), "\t")
		source, sql, _ := strings.Cut(line, " <=> ")
		columns, n := combinations(t, source)
		schema, cols := sampleBatch(t, columns)
		got, err := answers("("+source+")::text", schema, cols, n)
		if err != nil {
			t.Errorf("%s: %v", source, err)
			got = make([]string, n)
		}
		cases = append(cases, nestedCase{line, cmp.Or(sql, source), checksum, columns, got})
	}
	return cases
}

func checksumOf(answers []string) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(strings.Join(answers, "\x00"))))
}

func TestNestedMatchesRecording(t *testing.T) {
	for _, c := range evalNestedCases(t) {
		if checksumOf(c.got) != c.checksum {
			t.Errorf("%s differs from PostgreSQL; TestNestedMatchesPostgres shows the rows", c.line)
		}
	}
}

func TestNestedMatchesPostgres(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("set jit = off", "set timezone = utc", "create function list(j jsonb) returns text[] strict "+
		"return array(select jsonb_array_elements_text(j))")
	var recording []byte
	for id, c := range evalNestedCases(t) {
		want, rows := c.ask(db, id)
		for i, wrong := 0, 0; i < len(want) && wrong < 3; i++ {
			if c.got[i] != want[i] {
				t.Errorf("%s for %s is %s, want %s", c.line, rows[i], c.got[i], want[i])
				wrong++
			}
		}
		recording = fmt.Appendf(recording, "%s\t%s\n", c.line, checksumOf(want))
	}
	if *recordNested {
		if err := os.WriteFile(nestedCases, recording, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// ask returns PostgreSQL's answers and the input rows. A function catches the error of each row.
func (c nestedCase) ask(db *servertest.Database, id int) (want, rows []string) {
	var parameters, arguments []string
	for k, col := range c.columns {
		argument := fmt.Sprintf("nullif(column%d, '%s')", k+2, sqlNull)
		if strings.HasSuffix(col.typ, "[]") {
			argument = "list(" + argument + "::jsonb)"
		}
		parameters, arguments = append(parameters, col.name+" "+col.typ), append(arguments, argument+"::"+col.typ)
	}
	for i := range c.got {
		row := fmt.Sprint("(", i)
		for _, col := range c.columns {
			row += ", '" + col.values[i] + "'"
		}
		rows = append(rows, row+")")
	}
	db.Exec(fmt.Sprintf("create function f%d(%s) returns text language plpgsql as $$ begin "+
		"return coalesce((%s)::text, '%s'); exception when data_exception then return '<error>'; end $$",
		id, strings.Join(parameters, ", "), c.sql, sqlNull))
	for _, s := range db.Rows(fmt.Sprintf("select 'x' || encode(convert_to(f%d(%s), 'utf8'), 'hex') "+
		"from (values %s) v order by column1", id, strings.Join(arguments, ", "), strings.Join(rows, ", "))) {
		b, _ := hex.DecodeString(s[1:])
		want = append(want, string(b))
	}
	return want, rows
}
