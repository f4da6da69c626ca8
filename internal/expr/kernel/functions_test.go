package kernel

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
)

var documented = regexp.MustCompile("(?m)^\\|.*\\| `([^`]+)` \\| `([^`]+)` \\|$")

// TestDocumentedFunctions evaluates the examples in docs/reference/expressions.md, which must cover every
// function.
func TestDocumentedFunctions(t *testing.T) {
	doc, err := os.ReadFile("../../../docs/reference/expressions.md")
	if err != nil {
		t.Fatal(err)
	}
	for name := range functions {
		if !strings.ContainsAny(name, "|&#<>~ ") && name != "in" && name != "between" && !strings.Contains(string(doc), "`"+name+"(") {
			t.Errorf("docs/reference/expressions.md lacks %s", name)
		}
	}
	for name := range nestedFunctions { // the names without an underscore are mostly operators
		if strings.Contains(name, "_") && !strings.Contains(string(doc), "`"+name+"(") {
			t.Errorf("docs/reference/expressions.md lacks %s", name)
		}
	}
	for _, table := range []map[string]function{jsonTextFunctions, jsonPathFunctions, jsonRecordFunctions} {
		for name := range table {
			if name[0] != '@' && !strings.Contains(string(doc), "`"+strings.TrimSuffix(name, "_tz")+"(") {
				t.Errorf("docs/reference/expressions.md lacks %s", name)
			}
		}
	}
	examples := documented.FindAllStringSubmatch(string(doc), -1)
	if len(examples) < 20 {
		t.Fatalf("docs/reference/expressions.md has %d examples", len(examples))
	}
	for _, m := range examples {
		if got := constant(t, m[1]); got != m[2] {
			t.Errorf("%s is %s, want %s", m[1], got, m[2])
		}
	}
}

// constant evaluates an expression without columns and returns the value as text.
func constant(t *testing.T, text string) string {
	t.Helper()
	e, err := parser.Parse(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	p, err := Compile(e, arrow.NewSchema(nil, nil))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	got, err := p.Eval(nil, 1)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if (isComposite(p.Type()) || isTemporal(p.Type())) && got.IsValid(0) {
		return types.Format(p.Type(), vector.ValueAt(got, 0))
	}
	switch v := value(got, 0).(type) {
	case nil:
		return "null"
	default:
		return fmt.Sprint(v)
	}
}

func TestCastOfTextNamesItsType(t *testing.T) {
	for text, want := range map[string]string{
		"cast('x' as int)":          `"x" is not a valid integer`,
		"cast('40000' as smallint)": `"40000" is not a valid smallint`,
	} {
		e, err := parser.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		p, err := Compile(e, arrow.NewSchema(nil, nil))
		if err == nil {
			_, err = p.Eval(nil, 1)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", text, err, want)
		}
	}
}

func TestFunctionErrors(t *testing.T) {
	for text, want := range map[string]string{
		"lowr(s)":                       `unknown function "lowr" (did you mean "lower"?); the functions are`,
		"ifnull(a, 1)":                  `unknown function "ifnull": use coalesce(a, b)`,
		"SUM(a)":                        `unknown function "sum": use an aggregate`,
		"a = 'x'":                       `"x" is not a valid bigint`,
		"case when p then a else s end": "case cannot return text in one row and bigint in another",
		"regexp_groups(s, '(a)')":       "needs a named group",
		"encode(s, 'rot13')":            "must be one of base64, escape, hex",
		"lower()":                       "lower takes one argument, not 0",
		"lower(a)":                      "lower: argument 1 has type bigint, but must be a string",
		"substring(s)":                  "substring takes 2 to 3 arguments, not 1",
		"date_trunc('age', t)":          "the unit must be one of microsecond",
		"regexp_extract(s, '(')":        "missing closing )",
		"json_text(s, '$.a.')":          `at "."`,
		"json_text(s, s)":               "must be a string literal",
		"greatest(a, s)":                "cannot return bigint in one row and text in another",
		"a in (1, s)":                   "does not compare bigint with text",
		"format_time(t, s)":             "must be a string literal",
		"left(s, s)":                    "argument 2 has type text, but must be an integer",
		"to_timestamp(true)":            "must be a number",
		"to_timestamp(a, 'h')":          "the unit must be one of ms, ns, s, us",
		"parse_time(s, '%Q')":           "unsupported directive: %Q",
		"parse_time(s, '%H:%M %Z')":     "use %z",
		"t > 'yesterday'":               `"yesterday" is not a valid timestamptz, such as`,
		"a > t":                         "> does not compare bigint with timestamp",
		"parse_time(a, '%Y')":           "argument 1 has type bigint, but must be a string",
	} {
		e, err := parser.Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if _, err = Compile(e, schema); base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an Invalid error with %q", text, err, want)
		}
	}
}
