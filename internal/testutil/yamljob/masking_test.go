package yamljob

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

// maskingCases maps a document to its equivalent in standard YAML, or to "" if it is standard.
var maskingCases = map[string]string{
	`{a: coalesce(t[1],'x,y'), b: m['k'][2:3]}`: `{a: "coalesce(t[1], 'x,y')", b: "m['k'][2:3]"}`,
	`[f(a, b) desc, "c d" desc, e]`:             `["f(a, b) desc", '"c d" desc', e]`,
	`a: "k" = 'A: #1' # it's (`:                 `a: "\"k\" = 'A: #1'"`,
	`{a: 'x' || s, b: j ? 'k', c: t::int[]}`:    `{a: "'x' || s", b: "j ? 'k'", c: "t::int[]"}`,
	"{a: f(x,\n  y), b: ({p: 1, q: 2})}":        `{a: "f(x, y)", b: "({p: 1, q: 2})"}`,
	"a: `ä b` ~ '\\d{1,3}'":                     "a: \"`ä b` ~ '\\\\d{1,3}'\"",
	`{a: "(", b: ')', c: it's, d: it's}`:        "",
	`{a: (, b: ), c: &x [1, 2], d: *x}`:         "",
	`{"a":["b","c"],"d":"e"}`:                   "",
	"a:\n- [b, c]\n- 'd'\ne: |\n  f(x,y) 'z\n":  "",
	"a:\t[b, c]\nd:\t'e'\r\nf: \U000F002C":      "",
	"a:\t[b, c]\nd:\t'e'":                       "",
}

func TestUnquotedExpressions(t *testing.T) {
	for text, standard := range maskingCases {
		if standard == "" {
			standard = text
		}
		var got, want any
		if err := yaml.Unmarshal([]byte(standard), &want); err != nil {
			t.Fatal(err)
		}
		doc, err := parse([]byte(text))
		if err == nil {
			err = doc.Decode(&got)
		}
		if err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s is read as %q, %v; want %q", text, got, err, want)
		}
	}
}

// FuzzMasking checks that masking loses nothing.
func FuzzMasking(f *testing.F) {
	for text := range maskingCases {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n := &yaml.Node{Value: maskExpressions(text)}
		unmask(&yaml.Node{Content: []*yaml.Node{n}})
		if n.Value != text && utf8.ValidString(text) && !strings.ContainsFunc(text, isMask) {
			t.Errorf("%q becomes %q", text, n.Value)
		}
	})
}
