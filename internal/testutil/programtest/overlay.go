package programtest

import (
	"encoding/json"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Overlay is Go code that a test compiles as if it were a part of a module. It maps paths, relative
// to the module's root, to their contents. A module of its own would compile all of Sabot again.
type Overlay map[string]string

// Packages returns the folders of the Go files, as arguments of the go command.
func (o Overlay) Packages() []string {
	packages := map[string]bool{}
	for path := range o {
		if filepath.Ext(path) == ".go" { // The others are embedded.
			packages["./"+filepath.Dir(path)] = true
		}
	}
	return slices.Sorted(maps.Keys(packages))
}

// Go runs a subcommand of go in the module at root, and returns all of its output. That names
// the files by their paths in the overlay.
func (o Overlay) Go(t testing.TB, root, subcommand string, args ...string) (string, error) {
	t.Helper()
	testcache.Sources(t, ".", "./...") // The code may import any of them.
	f := Folder{T: t, Dir: t.TempDir()}
	replace := map[string]string{}
	for path, source := range o {
		f.Write(path, source)
		replace[filepath.Join(root, path)] = filepath.Join(f.Dir, path)
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	f.must(err)
	f.Write("overlay.json", string(encoded))
	cmd := exec.CommandContext(t.Context(), "go", subcommand, "-overlay", filepath.Join(f.Dir, "overlay.json"))
	cmd.Args = append(cmd.Args, args...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	return strings.ReplaceAll(string(out), f.Dir+"/", ""), err
}

// AllErrors is a flag of the go command, without which the compiler stops after ten errors.
const AllErrors = "-gcflags=-e"

// Compile compiles the packages against today's code without linking them, and returns the errors
// of the compiler, or "".
func (o Overlay) Compile(t testing.TB) string {
	t.Helper()
	flags := []string{"-export", AllErrors, "-f={{if false}}{{end}}"}
	out, err := o.Go(t, tier.Root(), "list", append(flags, o.Packages()...)...)
	if err != nil && out == "" {
		t.Fatal(err)
	}
	if err == nil {
		return ""
	}
	return out
}

// FromSource builds a program from one file in the module at root, and returns its path.
func FromSource(t testing.TB, root, source string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program")
	o := Overlay{"testdata/program/main.go": source}
	if out, err := o.Go(t, root, "build", "-ldflags=-s", "-o", path, o.Packages()[0]); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return path
}
