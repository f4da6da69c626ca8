package docs

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/released"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestGoPage runs both jobs at the top of docs/write/go.md on their input, and checks the documented
// results.
func TestGoPage(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	firstSection := func(page string) []released.Example {
		section, _, _ := strings.Cut(page, "<!-- end -->")
		return []released.Example{{Name: "pages", Text: section}}
	}
	released.Examples(t, "docs/write/go.md", firstSection, func(t *testing.T, section string) {
		block := func(language string) string {
			_, text, found := strings.Cut(section, "```"+language+"\n")
			text, _, ended := strings.Cut(text, "```\n")
			if !found || !ended {
				t.Fatalf("the page has no block of %s", language)
			}
			return text
		}
		want := slices.Sorted(strings.Lines(block("json")))
		for language, command := range map[string][]string{
			"SQL": {programtest.Path(t, "cmd/sabot"), "run", "pages.sql"},
			"Go":  {programtest.FromSource(t, tier.Root(), block("go"))},
		} {
			f := programtest.Folder{T: t, Dir: t.TempDir(), Program: command[0]}
			f.Write("pages.sql", block("sql"))
			f.Write("views.csv", block("csv"))
			f.Run(command[1:]...)
			if diff := cmp.Diff(want, slices.Sorted(strings.Lines(f.Read("out/*.jsonl")))); diff != "" {
				t.Errorf("%s (-page +published):\n%s", language, diff)
			}
			if letters := f.Read(".sabot/pages/dead/*/*.jsonl"); strings.Count(letters, "\n") != 1 {
				t.Errorf("%s: want one dead letter, got:\n%s", language, letters)
			}
		}
	})
}
