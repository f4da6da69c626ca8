package testcache_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const module = "github.com/sabot-stream/sabot"

// declaringTest declares a program and a folder. If the file "edit" exists, a later test edits the
// program, and outlasts the two seconds in which the go command would notice that itself.
const declaringTest = `package user

import (
	"os"
	"testing"
	"time"

	"` + module + `/internal/testutil/testcache"
	"` + module + `/internal/testutil/tier"
)

func Test(t *testing.T) {
	testcache.Sources(t, ".", "./program")
	testcache.Files(t, "scripts")
}

func TestLater(t *testing.T) {
	if os.Remove(tier.Root()+"/../edit") == nil {
		os.WriteFile(tier.Root()+"/library/library.go", []byte("package library // edited"), 0o600)
		time.Sleep(3 * time.Second)
	}
}
`

// miniature is a repository in which the declaring test is part of two modules.
var miniature = map[string]string{
	".ci/run":                     "",
	"go.mod":                      "module " + module + "\ngo 1.27\n",
	"go.sum":                      "",
	"program/main.go":             `package main; import _ "` + module + `/library"; func main() {}`,
	"library/library.go":          "package library",
	"library/library_test.go":     "package library",
	"library/library_plan9.go":    "package library",
	"library/assets.go":           "package library\nimport \"embed\"\n//go:embed assets\nvar assets embed.FS",
	"library/assets/js/main.js":   "",
	"library/README.md":           "",
	"unrelated/unrelated.go":      "package unrelated",
	"scripts/nested/run.sh":       "",
	"scripts/nested/some_test.go": "package nested",
	"user/user_test.go":           declaringTest,
	"other/user/user_test.go":     declaringTest,
	"other/go.mod": "module " + module + "/other\ngo 1.27\nrequire " + module + " v0.0.0\nreplace " + module +
		" => ../\n",
}

// This package relies on details of the go command, so the test asks the real one.
func TestResultIsCachedUntilAnInputChanges(t *testing.T) {
	tier.Integration(t)
	root := filepath.Join(t.TempDir(), "repository")
	appendTo := func(name, text string) {
		t.Helper()
		path := filepath.Join(root, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		must(t, err)
		_, err = file.WriteString(text)
		must(t, err)
		must(t, file.Close())
		// The go command keeps no result whose input is brand new.
		must(t, os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour)))
	}
	for name, text := range miniature {
		appendTo(name, text)
	}
	for _, name := range []string{"internal/testutil/testcache/testcache.go", "internal/testutil/tier/tier.go"} {
		text, err := os.ReadFile(filepath.Join(tier.Root(), name))
		must(t, err)
		appendTo(name, string(text))
	}
	isCached := func(module string) bool {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "./user")
		cmd.Dir = filepath.Join(root, module)
		// Whoever repeats all tests in this way would also turn off the cache that is being tested.
		cmd.Env = append(os.Environ(), "GOFLAGS="+strings.ReplaceAll(os.Getenv("GOFLAGS"), "-count=1", ""))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return strings.Contains(string(out), "(cached)")
	}

	for _, c := range []struct {
		module, file, text string
		wantCached         bool
	}{
		{".", "program/main.go", "\n", false}, // the first run
		{".", "unrelated/unrelated.go", "\n", true},
		{".", "library/README.md", "\n", true},
		{".", "library/library_test.go", "\n", true},
		{".", "scripts/nested/some_test.go", "\n", true},
		{".", "program/main.go", "\n", false},
		{".", "library/library.go", "\n", false},
		{".", "library/library_plan9.go", "\n", false},
		{".", "library/new.go", "package library", false},
		{".", "library/assets/js/main.js", "\n", false},
		{".", "library/assets/js/new.js", "", false},
		{".", "go.mod", "\n", false},
		{".", "scripts/nested/run.sh", "\n", false},
		{".", "scripts/nested/new.sh", "", false},
		{"other", "program/main.go", "\n", false}, // the first run
		{"other", "unrelated/unrelated.go", "\n", true},
		{"other", "library/library.go", "\n", false},
		{"other", "scripts/nested/run.sh", "\n", false},
	} {
		appendTo(c.file, c.text)
		if got := isCached(c.module); got != c.wantCached {
			t.Errorf("in the module %q after a change of %s: cached is %t, want %t", c.module, c.file, got, !got)
		}
	}

	appendTo("../edit", "")
	appendTo("program/main.go", "\n")
	isCached(".")
	if isCached(".") {
		t.Error("a result is cached although the program was edited while its test ran")
	}
	if !isCached(".") {
		t.Error("the result of the next run is not cached")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
