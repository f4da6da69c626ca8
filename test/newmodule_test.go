package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// ownJob converts the section of README.md about writing a job into a shell script. It runs the
// commands of the section in order, and saves its program as main.go.
func ownJob(t *testing.T) string {
	t.Helper()
	readme, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, begun := strings.Cut(string(readme),
		"<!-- test/newmodule_test.go does all that this section says -->\n")
	section, _, ended := strings.Cut(section, "<!-- end -->")
	if !begun || !ended {
		t.Fatal("README.md lacks the comments that mark the section")
	}
	script, program := "set -e\n", false
	for line := range strings.Lines(section) {
		switch command, indented := strings.CutPrefix(line, "    "); {
		case line == "```go\n":
			script, program = script+"cat > main.go <<'END OF PROGRAM'\n", true
		case line == "```\n":
			script, program = script+"END OF PROGRAM\n", false
		case program:
			script += line
		case indented:
			script += command
		}
	}
	return script
}

// The steps in README.md work in an empty folder next to the checkout.
func TestOwnModule(t *testing.T) {
	tier.Full(t)
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(root, filepath.Join(dir, "sabot")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", ownJob(t))
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOFLAGS=", "GOWORK=off", "GOSUMDB=off") // the module cache has every dependency
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	mustContain(t, string(out), `Job "words" ended`,
		`{"word":"to","window_start":"2026-01-01T10:00:00Z","window_end":"2026-01-01T10:01:00Z","count":2}`,
		`{"word":"sleep","window_start":"2026-01-01T10:01:00Z","window_end":"2026-01-01T10:02:00Z","count":1}`)
	if n := strings.Count(string(out), `{"word":`); n != 6 {
		t.Errorf("%d rows were published, want 6:\n%s", n, out)
	}
}
