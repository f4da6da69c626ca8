package jsonb

import (
	"bytes"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// FuzzPaths compares the single scan with validation followed by Get or GetLast for each path, also with
// each byte removed and for each prefix. The tests of package kernel compare those with PostgreSQL.
func FuzzPaths(f *testing.F) {
	const all = "$ a $.a[1].b $.a[0].x $.a[2][0] $.c.d $.e.f $.e.g $.e c x y $[0]"
	for _, paths := range append(strings.Fields(all), all, "a c", "$.e.f $.e.g") {
		f.Add(` { "\u0061" : [ {}, {"b": "x", "b": 2} , [ ] ], "c": null, "e": {"f": 1}, "a": 1, "e": {"g": 2} } `, paths)
	}
	f.Add(`[{"a": 1}]`, "$[0].a a")
	f.Fuzz(func(t *testing.T, text, spellings string) {
		for _, form := range []Form{Canonical, Verbatim, Unchecked} {
			p := Paths{Form: form}
			var paths [][]Step
			for spelling := range strings.FieldsSeq(spellings) {
				path, _ := ParsePath(spelling)
				paths = append(paths, path)
				p.Add(path)
			}
			for i := range len(text) {
				checkPaths(t, &p, paths, []byte(text[:i+1]))
				checkPaths(t, &p, paths, []byte(text[:i]+text[i+1:]))
			}
		}
	})
}

func checkPaths(t *testing.T, p *Paths, paths [][]Step, text []byte) {
	m, valid := jsontext.Valid(text)
	get := Get
	switch {
	case p.Form != Unchecked && !valid:
		return
	case p.Form == Canonical:
		text, _ = jsontext.AppendCanonical(nil, m)
		m = text
	case p.Form == Verbatim:
		get = GetLast
	}
	got, ok := p.Find(text)
	if ok != valid {
		t.Fatalf("form %d: %s is valid: %t", p.Form, text, ok)
	}
	for k := 0; ok && k < len(paths); k++ {
		if want := get(m, paths[k]...); !bytes.Equal(got[k], want) {
			t.Fatalf("form %d: %s has %s at %v, want %s", p.Form, text, got[k], paths[k], want)
		}
	}
}
