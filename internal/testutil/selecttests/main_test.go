package main

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/fstest"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestSelectionFollowsHelpers(t *testing.T) {
	const tier = `import "` + module + `internal/testutil/tier";`
	files, err := parse(fstest.MapFS{
		"db/db.go": {Data: []byte(`package db; import "testing";` + tier +
			`type Shared struct{}; func (*Shared) Get(t *testing.T) { tier.Alone(t) }`)},
		"a/a_test.go": {Data: []byte(`package a; import "` + module + `db"; var server db.Shared
			func start() { server.Get(t) }; func TestIndirect() { start() }; func TestUnit() {}`)},
		"b/b_test.go": {Data: []byte(`package b;` + tier +
			`func TestDirect() { tier.Integration(t) }; func TestSlow() { tier.Full(t) }`)},
		"c/c_test.go":     {Data: []byte(`package c; func TestOther() { start() }`)},
		"d/d_test.go":     {Data: []byte(`package d;` + tier + `func TestSeeds() { run(tier.Pick(1, 9)) }`)},
		"e/e_test.go":     {Data: []byte(`package e;` + tier + `func TestSome() { if slow { tier.Full(t) } }`)},
		"f/f_test.go":     {Data: []byte(`package f;` + tier + `func TestMain() {}; func TestSlow() { tier.Full(t) }`)},
		"g/g_test.go":     {Data: []byte(`package g; func FuzzBlock() {}`)},
		"h/h_test.go":     {Data: []byte(`package h;` + tier + `func TestAlone() { tier.Alone(t) }`)},
		"i/i_test.go":     {Data: []byte(`package i;` + tier + `func TestFast() { _ = tier.IsAlone() }`)},
		"cmd/x/x_test.go": {Data: []byte(`package x; func TestProgram() {}; func ExampleProgram() {}`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := unitArguments(files), "./a ./c ./d ./e ./g ./i"; got != want {
		t.Errorf("unit tier: got %q, want %q", got, want)
	}
	if got, want := aloneArguments(files), "./a ./h ./i -run=^(TestAlone|TestFast|TestIndirect)$"; got != want {
		t.Errorf("tests that run alone: got %q, want %q", got, want)
	}
}

func TestChangedTests(t *testing.T) {
	version := func(name, text string) []file {
		t.Helper()
		files, err := parse(fstest.MapFS{name: {Data: []byte("package a\n" + text)}})
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	old := version("a/a_test.go", "const n = 1; func rig() { use(n) }; func TestA() { rig() }; func TestB() { f(1) }")
	for _, c := range []struct{ change, file, text, want string }{
		{"a comment, the layout and the file", "a/moved_test.go",
			"const n = 1; func rig() { use(n) }; func TestA() { rig() }; func TestB() {\n// one\nf(\n1)\n}", ""},
		{"a removed test", "a/a_test.go", "func TestB() { f(1) }", ""},
		{"a new test", "a/a_test.go", "func TestB() { f(1) }; func TestC() {}", "./a -run=^(TestC)$"},
		{"the body", "a/a_test.go", "func TestB() { f(2) }", "./a -run=^(TestB)$"},
		{"a constant of a helper", "a/a_test.go",
			"const n = 2; func rig() { use(n) }; func TestA() { rig() }; func TestB() { f(1) }", "./a -run=^(TestA)$"},
		{"the package", "b/a_test.go", "func TestB() { f(1) }", "./b -run=^(TestB)$"},
	} {
		if got := changedArguments(old, version(c.file, c.text)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.change, got, c.want)
		}
	}
}

// withTests returns the files of a module in which these folders have a test.
func withTests(t *testing.T, folders ...string) []file {
	t.Helper()
	tree := fstest.MapFS{}
	for _, dir := range folders {
		tree[strings.TrimPrefix(dir+"/a_test.go", "./")] = &fstest.MapFile{Data: []byte("package a; func TestA() {}")}
	}
	files, err := parse(tree)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestTouchedPackages(t *testing.T) {
	files := withTests(t, ".", "a", "a/b", "test/docs", "test/repo")
	for changed, want := range map[string]string{
		"":                         "",
		"a/a.go a/b/b.go":          "./a ./a/b",
		"a/b/testdata/deep/x.sql":  "./a/b",
		"a/untested/x.go":          "./a",
		"job.go":                   "./.",
		"Makefile removed/x.go":    "",
		"docs/write/go.md":         "./test/docs",
		"docs/internals/tests.md":  "./test/repo",
		"python/sabot_stream/x.py": "./test/docs",
	} {
		if got := touchedArguments(files, strings.Fields(changed)); got != want {
			t.Errorf("%q: got %q, want %q", changed, got, want)
		}
	}
}

func TestRemainingPackages(t *testing.T) {
	var events strings.Builder
	for _, e := range []struct{ Action, Package, Test, Output string }{
		{"pass", strings.TrimSuffix(module, "/"), "", ""},
		{"output", module + "done", "TestA", "full tier: run make test-full"},
		{"pass", module + "done", "", ""},
		{"output", module + "mixed", "TestA/server", "    a_test.go:1: " + tier.NeedsIntegration},
		{"pass", module + "mixed", "", ""},
		{"pass", module + "failed", "TestA", ""},
		{"fail", module + "failed", "", ""},
	} {
		if err := json.NewEncoder(&events).Encode(e); err != nil {
			t.Fatal(err)
		}
	}
	files := withTests(t, ".", "done", "mixed", "failed", "absent")
	got, err := remainingArguments(files, strings.NewReader(events.String()))
	if want := "./absent ./failed ./mixed"; got != want || err != nil {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
