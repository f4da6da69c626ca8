// Package released gives tests the program, the sources and the documentation of the last release,
// so that they can check its promises against today's code. make released installs them.
//
// Stored data must stay readable without exception. A program that follows the release's
// documentation may break only if CHANGELOG.md has an upgrade step for it. That step is a list item
// under the heading "Upgrade steps", and names what it breaks in a comment:
//
//	### Upgrade steps
//
//	- Replace `sabot.Tumbling` with `sabot.Tumble`. <!-- breaks sabot.Tumbling docs/write/go.md#go -->
//
// A failed test prints the name to use.
package released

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

// Root returns the folder with the sources of the release. It puts the test in the integration tier.
func Root(t testing.TB) string {
	t.Helper()
	tier.Integration(t)
	root, err := filepath.EvalSymlinks(tier.Tool("released"))
	if err != nil {
		t.Fatalf("the test needs the last release: run make released (%v)", err)
	}
	return root
}

// Program returns the path of the release's sabot command.
func Program(t testing.TB) string {
	t.Helper()
	return filepath.Join(Root(t), "bin", "sabot")
}

// Check runs a subtest of something that the release has documented, unless an upgrade step breaks
// it. The name must not contain spaces.
func Check(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	changelog, err := os.ReadFile(filepath.Join(tier.Root(), "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	broken, err := brokenNames(string(changelog))
	if err != nil {
		t.Fatal(err)
	}
	t.Run(name, func(t *testing.T) {
		if slices.Contains(broken, name) {
			t.Skip("CHANGELOG.md has an upgrade step for this")
		}
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("The last release has documented this, so keep it working. If users gain from the change, "+
					"add an upgrade step to CHANGELOG.md, and end it with <!-- breaks %s -->.", name)
			}
		})
		test(t)
	})
}

// Report fails the test with a message, unless an upgrade step breaks the name.
func Report(t *testing.T, name, message string) {
	t.Helper()
	Check(t, name, func(t *testing.T) { t.Error(message) })
}

var breaksComment = regexp.MustCompile(`<!-- breaks (.+?) -->`)

// brokenNames returns the names in the upgrade steps of a changelog.
func brokenNames(changelog string) ([]string, error) {
	var names []string
	var heading, step string // step is the text of the current list item so far
	for i, line := range strings.Split(changelog, "\n") {
		text := strings.TrimSpace(breaksComment.ReplaceAllString(line, ""))
		switch {
		case strings.HasPrefix(line, "#"):
			heading = strings.TrimLeft(text, "# ")
			step = ""
		case strings.HasPrefix(line, "- "):
			step = strings.TrimPrefix(text, "-")
		case !strings.HasPrefix(line, " "):
			step = ""
		}
		for _, comment := range breaksComment.FindAllStringSubmatch(line, -1) {
			if heading != "Upgrade steps" || step == "" {
				return nil, fmt.Errorf("CHANGELOG.md:%d: the comment must be in a list item under "+
					"the heading \"Upgrade steps\" that tells users what to do", i+1)
			}
			names = append(names, strings.Fields(comment[1])...)
		}
	}
	return names, nil
}
