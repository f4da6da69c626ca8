package kernel

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
)

// splitPart returns the same as cutting the whole text.
func TestSplitPart(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	text := func(limit int) string {
		var b strings.Builder
		for range r.IntN(limit) {
			b.WriteRune([]rune("aä,")[r.IntN(3)])
		}
		return b.String()
	}
	for range 20_000 {
		s, separator, n := text(8), text(3), r.IntN(11)-5
		parts, want := strings.Split(s, separator), ""
		if n > 0 && n <= len(parts) {
			want = parts[n-1]
		} else if n < 0 && -n <= len(parts) {
			want = parts[len(parts)+n]
		}
		if got := splitPart(s, separator, n); got != want {
			t.Fatalf("splitPart(%q, %q, %d) = %q, want %q", s, separator, n, got, want)
		}
	}
}

// In a replacement, the number of a group ends with its digits.
func TestGroupsInReplacements(t *testing.T) {
	for replacement, want := range map[string]string{
		"$2$1": "12ab", "$1x": "abx", "$1_$2": "ab_12", "${1}0": "ab0", "$0s": "ab12s", "$$1": "$1", "$$$1x": "$abx", "$letters-": "ab-",
	} {
		e := sabot.Call("regexp_replace", sabot.Col("s"), "(?P<letters>[a-z]+)([0-9]+)", replacement)
		schema := arrow.NewSchema([]arrow.Field{{Name: "s", Type: arrow.BinaryTypes.String}}, nil)
		b := batch.NewBuilder(schema)
		b.AppendString(0, "ab12")
		p, err := Compile(e, schema)
		if err != nil {
			t.Fatal(err)
		}
		got, err := p.Eval(b.Build(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if got.ValueStr(0) != want {
			t.Errorf("with %s, the result is %q, want %q", replacement, got.ValueStr(0), want)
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
