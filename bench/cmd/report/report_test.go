package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const root = "../../.."

func TestPageMatchesResults(t *testing.T) {
	tier.Integration(t)
	files, err := draw(root)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range files {
		if got, err := os.ReadFile(filepath.Join(root, path)); err != nil || string(got) != want {
			t.Errorf("%s does not match %s (%v): run make bench-page", path, resultsPath, err)
		}
	}
	if n := len(strings.Fields(files[pagePath])); n > 1500 {
		t.Errorf("%s has %d words, want at most 1,500", pagePath, n)
	}
}

// A failed section keeps its figures and does not stop later ones. It is not drawn until a rerun
// has replaced it.
func TestFailedSection(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	path, script := filepath.Join(dir, resultsPath), filepath.Join(dir, "script")
	if err := os.Mkdir(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(script, []byte(`echo '{"name": "n", "value": '$1'}'; echo PASS; exit $2`), 0o644); err != nil {
		t.Fatal(err)
	}
	run := func(name, args string) section { return section{name: name, command: "sh " + script + " " + args} }
	check := func(a, b string) {
		t.Helper()
		records, err := load(path)
		gotA, _ := results(records).Value("a", "n")
		gotB, _ := results(records).Value("b", "n")
		if err != nil || len(records) != 2 || gotA != a || gotB != b {
			t.Fatalf("records %+v (%v), want the values %s and %s", records, err, a, b)
		}
	}

	err := measure(t.Context(), path, "abc", []section{run("a", "1 1"), run("b", "2 0")}, false)
	if err == nil || !strings.HasSuffix(err.Error(), "ONLY=a") {
		t.Errorf("measure returned %v, want the command that repeats a", err)
	}
	check("1", "2")
	if _, err := draw(dir); err == nil || !strings.HasSuffix(err.Error(), "ONLY=a") {
		t.Errorf("draw returned %v, want the command that repeats a", err)
	}
	if err := measure(t.Context(), path, "abc", []section{run("a", "3 0")}, false); err != nil {
		t.Error(err)
	}
	check("3", "2")
}
