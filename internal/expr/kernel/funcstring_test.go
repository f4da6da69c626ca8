package kernel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/parser"
)

// These functions have no counterpart in Postgres, or differ from it.
func TestLogFunctions(t *testing.T) {
	for text, want := range map[string]string{
		"try_cast('1x' as int)":                    "null",
		"try_cast(' 12 ' as smallint)":             "12",
		"try_cast(40000 as smallint)":              "null",
		"try_cast('NaN'::float8 as bigint)":        "null",
		"try_cast('x' as numeric)":                 "null",
		"try_cast('{' || 'a' as json)":             "null",
		"try_cast(array['1', 'x'] as int[])":       "null",
		"try_cast('2024-02-30' || '' as date)":     "null",
		"try_cast('2024-02-30' as timestamp)":      "null",
		"try_cast('{' as json)":                    "null",
		"url_host('http://u:p@w@[::1]:80/a?b#c')":  "::1",
		"url_host('/a?next=http://b/')":            "null",
		"url_port('http://[::1]/')":                "null",
		"url_path('/a:b/%zz c#d?e')":               "/a:b/%zz c",
		"url_parameter('/?xa=1&a&a=3', 'a')":       "",
		"url_parameter('/?a%5B%5D=%C3%A4', 'a[]')": "ä",
		"url_decode('100%+%ff%4')":                 "100% \uFFFD%4",
		"encode(from_base64('-_8'), 'hex')":        "fbff",
		"regexp_groups('b', '(?P<x>a)?(b)').x":     "null",
		"regexp_groups('b', '(?<x>a)') is null":    "true",
		"length(lpad('', 1000000, 'abc'))":         "1000000",
	} {
		if got := constant(t, text); got != want {
			t.Errorf("%s is %q, want %q", text, got, want)
		}
	}
}

func TestRowsThatFail(t *testing.T) {
	for text, want := range map[string]string{
		"try_cast(1 / 0 as text)":                                      "division by zero",
		"repeat('ab', 9223372036854775807)":                            "16 MiB",
		"rpad('a', 2000000000)":                                        "16 MiB",
		"replace(repeat('a', 9999), 'a', repeat('b', 9999))":           "16 MiB",
		"regexp_replace(repeat('a', 9999), '.*', repeat('\\&', 9999))": "16 MiB",
	} {
		e, err := parser.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		p, err := Compile(e, schema)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Eval(nil, 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", text, err, want)
		}
	}
}

// BenchmarkText compares string kernels on URLs with the plain Go functions.
func BenchmarkText(b *testing.B) {
	const n = 8192
	schema := arrow.NewSchema([]arrow.Field{{Name: "s", Type: arrow.BinaryTypes.String}}, nil)
	bld := batch.NewBuilder(schema)
	for i := range n {
		bld.AppendString(0, fmt.Sprintf("https://auctions.example/Books/rare/maps/item.html?query=1&id=%d", i))
	}
	cols := bld.Build()
	s := sabot.Col("s")
	for name, e := range map[string]sabot.Expr{
		"split_part":     sabot.Call("split_part", s, "/", 4),
		"lower":          sabot.Call("lower", s),
		"replace":        sabot.Call("replace", s, "?", "&"),
		"length":         sabot.Call("length", s),
		"regexp_extract": sabot.Call("regexp_extract", s, "[?&]id=([^&]*)", 1),
	} {
		b.Run(name, func(b *testing.B) {
			p, err := Compile(e, schema)
			if err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				out, err := p.Eval(cols, n)
				if err != nil {
					b.Fatal(err)
				}
				out.Release()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/row")
		})
	}
}
