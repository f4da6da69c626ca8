// Package docs runs the examples of the documentation with the real binary, against the servers
// that they need. The pages mark the examples, and testdata has the setup and the checks that
// readers do not see. docs/internals/tests.md describes both.
package docs

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/doctest"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/released"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestDocExamples runs each section that begins with <!-- test -->. A subtest is named after the
// page and the script, as in TestDocExamples/kafka/totals. It also runs the sections of the last
// release that have since been changed or removed.
func TestDocExamples(t *testing.T) {
	tier.Integration(t)
	shared := newServers(t)
	current := sectionsIn(t, tier.Root())
	for _, section := range current {
		name := strings.TrimSuffix(filepath.Base(section.Page), ".md") + "/" + cmp.Or(section.Script, "steps")
		t.Run(name, func(t *testing.T) { runSection(t, tier.Root(), section, shared) })
	}
	release := released.Root(t)
	for _, section := range sectionsIn(t, release) {
		if !slices.ContainsFunc(current, section.Equal) {
			name := fmt.Sprint(section.Page, ":", section.Line)
			released.Check(t, name, func(t *testing.T) { runSection(t, release, section, shared) })
		}
	}
}

// sectionsIn returns the sections of all pages in the repository at root.
func sectionsIn(t *testing.T, root string) []doctest.Section {
	t.Helper()
	sections := doctest.Read(t, root, "README.md").Sections
	if len(sections) == 0 {
		t.Error("README.md has no tested example")
	}
	for _, page := range append(doctest.Guides(t, root), doctest.Read(t, root, "docs/start/coming-from.md")) {
		sections = append(sections, page.Sections...)
	}
	return sections
}

// runSection runs a section with today's program, and with the scripts in the repository at root.
func runSection(t *testing.T, root string, section doctest.Section, shared *servers) {
	// The helpers for Kinesis and Glue set environment variables, which a parallel test must not
	// do.
	if !slices.Contains(section.Needs, "kinesis") {
		t.Parallel()
	}
	e := &example{t: t, shared: shared}
	e.Commands = map[string]doctest.Command{}
	for _, name := range section.Needs {
		provide, ok := needs[name]
		if !ok {
			t.Fatalf("%s:%d: %q is not in the table of needs", section.Page, section.Line, name)
		}
		provide(e)
	}
	e.Path = append(e.Path, filepath.Dir(programtest.Path(t, "cmd/sabot")))
	if section.Script != "" {
		scripts := strings.TrimSuffix(strings.TrimPrefix(section.Page, "docs/"), ".md") + ".sh"
		for _, name := range []string{"common.sh", scripts} {
			text, err := os.ReadFile(filepath.Join(root, "test/docs/testdata", name))
			must(t, err)
			e.Functions += string(text)
		}
	}
	section.Run(t, e.Setup)
}

// TestGoFragments compiles the Go blocks of the guides, each inside its context in testdata/go.
func TestGoFragments(t *testing.T) {
	tier.Integration(t)
	if errors := programtest.Overlay(doctest.GoFiles(t, tier.Root())).Compile(t); errors != "" {
		t.Error(errors)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
