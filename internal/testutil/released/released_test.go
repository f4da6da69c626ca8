package released

import (
	"slices"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestOnlyAnUpgradeStepBreaksAName(t *testing.T) {
	const steps = "## Unreleased\n\n### Upgrade steps\n\n"
	for _, c := range []struct {
		name, changelog string
		want            []string
		wantError       string
	}{
		{name: "no comment", changelog: steps + "- Rename it.\n"},
		{name: "a step", changelog: steps + "- Rename it. <!-- breaks a.B c.md#d -->\n", want: []string{"a.B", "c.md#d"}},
		{name: "its second line", changelog: steps + "- Rename it.\n  <!-- breaks a.B -->\n", want: []string{"a.B"}},
		{name: "an empty step", changelog: steps + "- <!-- breaks a.B -->\n", wantError: "CHANGELOG.md:5:"},
		{name: "after the step", changelog: steps + "- Rename it.\n\n<!-- breaks a.B -->\n", wantError: "CHANGELOG.md:7:"},
		{name: "another heading", changelog: "### Features\n- New. <!-- breaks a.B -->\n", wantError: "CHANGELOG.md:2:"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := brokenNames(c.changelog)
			if (err != nil) != (c.wantError != "") || (err != nil && !strings.HasPrefix(err.Error(), c.wantError)) {
				t.Errorf("got the error %v, want %q", err, c.wantError)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// The first call of split stands for the current page, and the second for that of the release.
func TestExamplesRunsWhatHasChanged(t *testing.T) {
	calls := 0
	split := func(string) []Example {
		calls++
		if calls == 1 {
			return []Example{{"kept", "a"}, {"edited", "new b"}, {"added", "d"}}
		}
		return []Example{{"kept", "a"}, {"edited", "old b"}, {"removed", "c"}}
	}
	Root(t)
	var ran []string
	Examples(t, "README.md", split, func(_ *testing.T, text string) { ran = append(ran, text) })
	if want := []string{"a", "new b", "d", "old b", "c"}; !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
}
