package doctest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Every fenced block with a language is run or compiled by a test, or says why it is not.
func TestEveryExampleIsTested(t *testing.T) {
	for _, page := range Guides(t, tier.Root()) {
		for _, block := range page.Unmarked {
			t.Errorf("%s:%d: no test runs this block of %s; see the markers in docs/internals/tests.md",
				page.Path, block.Line, block.Language)
		}
	}
	if len(GoFiles(t, tier.Root())) == 0 {
		t.Error("found no Go fragments")
	}
}

// markdown allows a page in a raw string, with ~ for a backtick.
func markdown(text string) string { return strings.ReplaceAll(text, "~", "`") }

func TestParse(t *testing.T) {
	got, err := parse("p.md", markdown(`<!-- test kafka script=first -->
~~~sql a.sql
    SELECT 1
~~~
    sabot run a.sql
~~~go
f()
~~~
<!-- end -->
    not a step
<!-- test continued -->
    ls
<!-- end -->
<!-- untested: it needs a cloud -->
~~~hcl
a = 1
~~~
<!-- end -->
~~~yaml
a: 1
~~~
~~~
a diagram
~~~
`))
	must(t, err)
	steps := []Step{
		{Line: 3, Language: "sql", Name: "a.sql", Text: "    SELECT 1\n"},
		{Line: 5, Text: "sabot run a.sql\n"},
		{Line: 12, Text: "ls\n"},
	}
	want := Page{
		Path: "p.md",
		Sections: []Section{
			{Page: "p.md", Line: 1, Needs: []string{"kafka"}, Script: "first", Steps: steps[:2]},
			{Page: "p.md", Line: 11, Steps: steps},
		},
		Go:       []Step{{Line: 7, Language: "go", Text: "f()\n"}},
		Unmarked: []Step{{Line: 20, Language: "yaml", Text: "a: 1\n"}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestParseRejectsBrokenMarkers(t *testing.T) {
	for text, want := range map[string]string{
		"<!-- test -->\n":                       "p.md:1: the section has no <!-- end -->",
		"<!-- test -->\n<!-- test -->\n":        "p.md:2: the marker is malformed",
		"<!-- untested -->\n<!-- end -->\n":     "p.md:1: the marker is malformed",
		"<!-- tested by me -->\n<!-- end -->\n": "p.md:1: the marker is malformed",
		"<!-- test continued -->\n<!-- end -->": "p.md:1: there is no section to continue",
		"~~~sql\nSELECT 1\n":                    "p.md:1: the block does not end",
	} {
		if _, err := parse("p.md", markdown(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got the error %v, want %q", text, err, want)
		}
	}
}
