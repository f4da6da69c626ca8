package kernel

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

func parseAll(t *testing.T, sources ...string) (exprs []plan.Expr) {
	t.Helper()
	for _, source := range sources {
		e, err := parser.Parse(source)
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		exprs = append(exprs, e)
	}
	return exprs
}

// Each program has the same values and errors beside others as it has alone.
func TestSharedWorkChangesNoResult(t *testing.T) {
	texts := slices.Concat(jsonSamples, []string{` {"a": {"b": 1}, "a": {"c": 2}} `})
	n := len(texts)
	invalid := slices.Concat([]string{`{"a": 1`, "", `{"a": 1} x`}, texts[3:])
	schema, cols := sampleBatch(t, []sampleColumn{{"j", "jsonb", texts}, {"v", "json", texts}, {"s", "text", invalid}})
	var sources []string
	for _, doc := range []string{"j", "v", "s", "cast(s as jsonb)", "cast(s as json)", "(j -> 'a')"} {
		for _, path := range []string{
			"-> 'a'", "->> 'a'", "->> 'bb'", "->> ''", "->> '0'", "-> 0", "->> -1", "#>> '{a,b}'", "#> '{a,c}'",
			"->> '$.a.b[1]'", "-> 'a' ->> 'b'", "#> '{}'",
		} {
			sources = append(sources, doc+" "+path)
		}
		number := "cast(" + doc + " ->> 'a' as int)"
		sources = append(sources, "case when j ->> 'a' = '1' then "+number+" end", number, number+" + 1",
			"coalesce("+number+", 0)", "("+doc+" ->> 'a') || ("+doc+" ->> 'bb')", "1 / length("+doc+" ->> 'a') > 0")
	}
	exprs := parseAll(t, sources...)
	programs, err := CompileAll(nil, exprs, schema)
	if err != nil {
		t.Fatalf("%s: %v", sources[len(programs)], err)
	}
	in := &Input{Cols: cols, N: n}
	for k, p := range programs {
		alone, _ := Compile(exprs[k], schema)
		want, wantErr := alone.Eval(cols, n)
		got, gotErr := p.EvalInput(in)
		var a, b *RowErrors
		if errors.As(gotErr, &a) != errors.As(wantErr, &b) || !reflect.DeepEqual(a, b) || !array.Equal(got, want) {
			t.Errorf("%s:\n got %v, %v\nwant %v, %v", sources[k], got, gotErr, want, wantErr)
		}
	}
}

func TestDocumentIsScannedOnce(t *testing.T) {
	schema, _ := sampleBatch(t, []sampleColumn{{"j", "jsonb", nil}, {"v", "json", nil}, {"s", "text", nil}})
	for _, doc := range []string{"j", "v", "s", "cast(s as jsonb)", "(j -> 'x')"} {
		programs, err := CompileAll(nil, parseAll(t, doc+" ->> 'a'", doc+" ->> 'b'", doc+" #>> '{c,0}'"), schema)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range programs {
			if n := uncached(p.root).(*documentPart).scan.paths.Len(); n != len(programs) {
				t.Errorf("a scan of %s finds %d paths, want %d", doc, n, len(programs))
			}
		}
	}
}

// Sharing must not compute an operand, which may be expensive, for rows that no program needs.
func TestMaskedRowsAreNotComputed(t *testing.T) {
	schema, cols := sampleBatch(t, []sampleColumn{{"n", "int", []string{"1", "10000000"}}})
	const doc = "to_jsonb(repeat('a', n))"
	programs, err := CompileAll(AtMost(1<<20), parseAll(t,
		"n < 9 and "+doc+" ->> 'a' = 'a'", "n < 8 and "+doc+" ->> 'b' = 'a'", "n < 9 and repeat('b', n) in ('a', 'b')"), schema)
	if err != nil {
		t.Fatal(err)
	}
	in := &Input{Cols: cols, N: 2}
	for k, p := range programs {
		if _, err := p.EvalInput(in); err != nil {
			t.Errorf("program %d: %v", k, err)
		}
	}
}

// Each pair of programs shares a long string, which stays in the cache for those that follow.
func TestSharedResultsCountAgainstTheLimit(t *testing.T) {
	schema, cols := sampleBatch(t, []sampleColumn{{"n", "int", []string{"200000"}}})
	var sources []string
	for _, letter := range "abcdefgh" {
		long := "repeat('" + string(letter) + "', n)"
		sources = append(sources, "length("+long+")", "ascii("+long+")")
	}
	programs, err := CompileAll(AtMost(1<<20), parseAll(t, sources...), schema)
	if err != nil {
		t.Fatal(err)
	}
	in := &Input{Cols: cols, N: 1}
	for k, p := range programs {
		if _, err = p.EvalInput(in); err != nil {
			if k < 6 || !errors.Is(err, errTooLarge) {
				t.Errorf("program %d: %v", k, err)
			}
			return
		}
	}
	t.Error("the cache has exceeded the limit")
}
