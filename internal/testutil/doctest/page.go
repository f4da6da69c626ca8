// Package doctest finds the examples on the pages of the documentation, and runs them.
//
// HTML comments divide a page into sections, each of which ends with <!-- end -->:
//
//	<!-- test WORD... -->      package test/docs runs the steps of the section
//	<!-- tested by NAME -->    the test NAME reads the section
//	<!-- untested: REASON -->  the section cannot run in a test
//
// docs/internals/tests.md explains the words, and steps.sh the functions that a script may call.
// This package starts no servers and builds no programs, so its own tests are cheap.
package doctest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Step is a fenced block, or an indented line.
type Step struct {
	Line     int    // of the first line of Text
	Language string // empty for an indented line
	Name     string // the file name that follows the language
	Text     string
}

// Section is a part of a page that test/docs runs.
type Section struct {
	Page   string // relative to the repository
	Line   int
	Needs  []string // the servers and tools that the section uses
	Script string   // the function that performs the steps; if empty, they are performed in order
	Steps  []Step
}

// Equal reports whether two sections do the same, wherever they are.
func (s Section) Equal(other Section) bool {
	sameStep := func(a, b Step) bool { return a.Language == b.Language && a.Name == b.Name && a.Text == b.Text }
	return s.Script == other.Script && slices.Equal(s.Needs, other.Needs) &&
		slices.EqualFunc(s.Steps, other.Steps, sameStep)
}

// Page holds the examples of a Markdown file.
type Page struct {
	Path     string // relative to the repository
	Sections []Section
	// Go has the Go blocks without a file name. They are fragments, which are compiled instead of
	// run.
	Go []Step
	// Unmarked has the other fenced blocks that have a language, and are outside all sections.
	Unmarked []Step
}

// Guides returns the pages of all sections of the documentation, in the repository at root. It omits
// the generated pages, and coming-from.md, whose unmarked blocks are tested in examples/comingfrom.
func Guides(t testing.TB, root string) (pages []Page) {
	t.Helper()
	paths, err := fs.Glob(os.DirFS(root), "docs/*/*.md")
	must(t, err)
	for _, path := range append(paths, "docs/README.md", "docs/PERFORMANCE.md") {
		if !IsGenerated(path) && path != "docs/start/coming-from.md" {
			pages = append(pages, Read(t, root, path))
		}
	}
	return pages
}

// IsGenerated reports whether make reference writes the page at a path relative to the repository.
func IsGenerated(path string) bool {
	switch path {
	case "docs/reference/cli.md", "docs/reference/connectors.md", "docs/reference/functions.md":
		return true
	}
	return false
}

// Read returns the page at a path relative to the repository at root.
func Read(t testing.TB, root, path string) Page {
	t.Helper()
	page, err := parse(path, readFile(t, filepath.Join(root, path)))
	must(t, err)
	return page
}

var (
	anyMarker   = regexp.MustCompile(`<!--\s*(test|untested)`) // generated tables end with endMarker too
	testMarker  = regexp.MustCompile(`^<!-- test((?: [\w=-]+)*) -->$`)
	otherMarker = regexp.MustCompile(`^<!-- (tested by Test\w+|untested: .+) -->$`)
)

const endMarker = "<!-- end -->"

func parse(path, text string) (Page, error) {
	page := Page{Path: path}
	var section *Section // nil outside of a section that runs
	opened := 0          // the line of the marker of the current section, of any kind
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		switch {
		case isFence(line):
			length := slices.IndexFunc(lines[i+1:], isFence)
			if length < 0 {
				return page, fmt.Errorf("%s:%d: the block does not end", path, i+1)
			}
			block := Step{Line: i + 2, Text: strings.Join(lines[i+1:i+1+length], "\n") + "\n"}
			block.Language, block.Name, _ = strings.Cut(strings.TrimLeft(line, " `"), " ")
			i += length + 1
			switch {
			case block.Language == "":
				// A diagram.
			case block.Language == "go" && block.Name == "":
				page.Go = append(page.Go, block)
			case section != nil:
				section.Steps = append(section.Steps, block)
			case opened == 0:
				page.Unmarked = append(page.Unmarked, block)
			}
		case section != nil && strings.HasPrefix(line, "    "):
			section.Steps = append(section.Steps, Step{Line: i + 1, Text: line[4:] + "\n"})
		case opened == 0 && testMarker.MatchString(line):
			opened = i + 1
			var err error
			if section, err = page.newSection(opened, testMarker.FindStringSubmatch(line)[1]); err != nil {
				return page, fmt.Errorf("%s:%d: %w", path, opened, err)
			}
		case opened == 0 && otherMarker.MatchString(line):
			opened = i + 1
		case opened > 0 && line == endMarker:
			if section != nil {
				page.Sections = append(page.Sections, *section)
			}
			section, opened = nil, 0
		case anyMarker.MatchString(line):
			return page, fmt.Errorf("%s:%d: the marker is malformed or out of place", path, i+1)
		}
	}
	if opened > 0 {
		return page, fmt.Errorf("%s:%d: the section has no %s", path, opened, endMarker)
	}
	return page, nil
}

func isFence(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "```") }

// newSection interprets the words of a marker.
func (p Page) newSection(line int, words string) (*Section, error) {
	s := &Section{Page: p.Path, Line: line}
	for word := range strings.FieldsSeq(words) {
		script, isScript := strings.CutPrefix(word, "script=")
		switch {
		case isScript:
			s.Script = script
		case word != "continued":
			s.Needs = append(s.Needs, word)
		case len(p.Sections) == 0:
			return nil, errors.New("there is no section to continue")
		default:
			s.Steps = slices.Clone(p.Sections[len(p.Sections)-1].Steps)
		}
	}
	return s, nil
}

func readFile(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
