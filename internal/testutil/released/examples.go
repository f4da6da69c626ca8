package released

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Example is a part of a page that a test can run by itself.
type Example struct {
	Name string // of the subtest
	Text string
}

// Whole treats a page as a single example.
func Whole(page string) []Example { return []Example{{"page", page}} }

// Examples runs a test for each example of a page, whose path is relative to the repository. It
// then runs the examples of the release's page that have since been changed or removed.
func Examples(t *testing.T, path string, split func(page string) []Example, test func(t *testing.T, text string)) {
	t.Helper()
	current := split(readFile(t, tier.Root(), path))
	if len(current) == 0 {
		t.Fatalf("%s has no examples", path)
	}
	for _, e := range current {
		t.Run(e.Name, func(t *testing.T) { test(t, e.Text) })
	}
	t.Run("released", func(t *testing.T) {
		root := Root(t)
		if _, err := os.Stat(filepath.Join(root, path)); os.IsNotExist(err) {
			return // The page is newer than the release.
		}
		for _, e := range split(readFile(t, root, path)) {
			if slices.ContainsFunc(current, func(c Example) bool { return c.Text == e.Text }) {
				continue // It has just run.
			}
			name := path + "#" + punctuation.ReplaceAllString(e.Name, "-")
			Check(t, name, func(t *testing.T) { test(t, e.Text) })
		}
	})
}

var punctuation = regexp.MustCompile(`\W+`)

func readFile(t testing.TB, root, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
