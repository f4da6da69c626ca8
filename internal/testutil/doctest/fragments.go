package doctest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Contexts is the folder with a package for each group of Go fragments, relative to the repository.
const Contexts = "test/docs/testdata/go"

// placeholder names a page and a string. It is replaced by the first unused fragment of the page
// that contains the string.
var placeholder = regexp.MustCompile(`(?m)^\s*// (docs/\S+\.md): (.+)$`)

// GoFiles returns the files below Contexts in the repository at root, by their relative paths, with
// the Go fragments of its guides in place of the placeholders. The test fails for a fragment without
// a placeholder, and for a placeholder without a fragment.
func GoFiles(t testing.TB, root string) map[string]string {
	t.Helper()
	remaining := map[string][]Step{}
	for _, p := range Guides(t, root) {
		remaining[p.Path] = slices.Clone(p.Go)
	}
	contexts, err := os.ReadDir(filepath.Join(root, Contexts))
	must(t, err)
	files := map[string]string{}
	for _, c := range contexts {
		path := filepath.Join(Contexts, c.Name(), "context.go")
		context := readFile(t, filepath.Join(root, path))
		files[path] = placeholder.ReplaceAllStringFunc(context, func(line string) string {
			m := placeholder.FindStringSubmatch(line)
			page, text := m[1], m[2]
			i := slices.IndexFunc(remaining[page], func(s Step) bool { return strings.Contains(s.Text, text) })
			if i < 0 {
				t.Errorf("%s: no Go block of %s contains %q", path, page, text)
				return line
			}
			fragment := remaining[page][i]
			remaining[page] = slices.Delete(remaining[page], i, i+1)
			// With the directive, the compiler reports errors at the line of the page.
			directive := fmt.Sprintf("\n//line %s:%d\n", filepath.Join(tier.Root(), page), fragment.Line)
			return directive + compilable(fragment.Text)
		})
	}
	for page, fragments := range remaining {
		for _, f := range fragments {
			t.Errorf("%s:%d: no file in %s has a placeholder for this Go block", page, f.Line, Contexts)
		}
	}
	return files
}

// compilable fills in the argument that a fragment leaves to the reader. It also removes the
// package clause of a whole program, which would otherwise be linked.
func compilable(fragment string) string {
	return strings.NewReplacer(", ...)", ", omitted)", "package main\n", "\n").Replace(fragment)
}
