package parser

import "testing"

func TestParseAggregate(t *testing.T) {
	for _, text := range []string{"sum(cents) where cents > 100", "sum(cents) FILTER (WHERE cents > 100)"} {
		tree, err := ParseAggregate(text)
		if c, ok := tree.(*Call); !ok || c.Name != "sum" || c.Filter.Pos().In(text) != "cents > 100" {
			t.Errorf("%s: %v, %v", text, tree, err)
		}
	}
	for _, text := range []string{"", "sum(", "sum(a b)", "sum(a) b", "'x'()", "sum(a,)", "sum(a) where",
		"sum(a) filter (where a", "sum(a) filter a", "sum(a) where a = 1 b", "sum(a) / sum(b) where c"} {
		if c, err := ParseAggregate(text); err == nil {
			t.Errorf("%q is read as %v", text, c)
		}
	}
}
