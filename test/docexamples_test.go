package test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	testedSection  = regexp.MustCompile(`(?s)<!-- test( full)? -->\n(.*?)<!-- end -->`)
	exampleStep    = regexp.MustCompile("(?m)^```(\\w*) ?(.*)\n((?s).*?)^```$|^    (.*)$")
	trailingSpaces = regexp.MustCompile(`(?m) +$`)
)

// TestDocExamples follows the parts of the documentation between <!-- test --> and <!-- end -->.
// Those that begin with <!-- test full --> run only in the full tier.
func TestDocExamples(t *testing.T) {
	pages, err := filepath.Glob("../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	connectors, _ := filepath.Glob("../docs/connectors/*.md")
	for _, page := range append(append(pages, connectors...), "../README.md") {
		text := readPage(t, page)
		sections := testedSection.FindAllStringSubmatch(text, -1)
		if len(sections) != strings.Count(text, "<!-- test") || (page == "../README.md" && len(sections) < 2) {
			t.Errorf("%s has missing or malformed test markers", page)
		}
		for _, section := range sections {
			t.Run(strings.TrimPrefix(page, "../"), func(t *testing.T) {
				if section[1] != "" {
					tier.Full(t)
				}
				follow(t, section[2])
			})
		}
	}
}

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// follow runs an example in a new folder next to the checkout, and returns that folder. An indented
// line is a command. A fenced block with a name after its language is a file to save. A text block
// without a name is the output of the last command.
func follow(t *testing.T, example string) (dir string) {
	t.Helper()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	top := t.TempDir()
	dir = filepath.Join(top, "work")
	script := fmt.Sprintf("set -e\nln -s %q sabot\nmkdir work\ncd work\nln -s ../sabot/testdata .\n", root)
	var want []string
	for _, m := range exampleStep.FindAllStringSubmatch(example, -1) {
		language, name, body, command := m[1], m[2], m[3], m[4]
		switch {
		case command != "":
			script += fmt.Sprintf("{ %s\n} >%q/last\n", command, top)
		case name != "":
			script += fmt.Sprintf("mkdir -p %s\ncat >%s <<'END OF FILE'\n%sEND OF FILE\n", filepath.Dir(name), name, body)
		case language == "text":
			script += fmt.Sprintf("cp %[1]q/last %[1]q/%d\n", top, len(want))
			want = append(want, body)
		}
	}
	if len(want) == 0 {
		t.Fatal("the example shows no output")
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	cmd.Dir = top
	// The module cache has every dependency.
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "GOFLAGS=", "GOWORK=off", "GOSUMDB=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for i := range want {
		got := readPage(t, filepath.Join(top, fmt.Sprint(i)))
		got = trailingSpaces.ReplaceAllString(got, "") // a null in a table's last column
		if d := cmp.Diff(strings.TrimRight(want[i], "\n"), strings.TrimRight(got, "\n")); d != "" {
			t.Errorf("output %d (-page +got):\n%s", i+1, d)
		}
	}
	return dir
}
