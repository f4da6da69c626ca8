package main

import (
	"go/parser"
	"go/token"
	"slices"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestRules(t *testing.T) {
	unrelated, mixed := []string{unrelatedStatement}, []string{missingParentheses}
	for _, c := range []struct {
		code string
		want []string
	}{
		{"if n, err := f(); err != nil {}", nil},
		{"if s.n++; s.n > 1 {}", nil},
		{"if a, b := f(), g(); a < b {}", nil},
		{"switch x := f(); { case x > 0: }", nil},
		{"switch x := f(); x.(type) {}", nil},
		{"if (a && b) || c {}", nil},
		{"if a && (b || c) {}", nil},
		{"if keys[k] = true; !now {}", unrelated},
		{"if f(); ok {}", unrelated},
		{"if a, b = f(), g(); a {}", unrelated},
		{"if n := f(); s.n > 0 {}", unrelated},
		{"if a {} else if n++; b {}", unrelated},
		{"switch x := f(); { case y: use(x) }", unrelated},
		{"_ = a && b || c", mixed},
		{"_ = a || b && c", mixed},
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() { "+c.code+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, v := range check(file) {
			got = append(got, v.message)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.code, got, c.want)
		}
	}
}
