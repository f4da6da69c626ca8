package upgrade

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/doctest"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/released"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// releasedFolder is where the Go files of the release appear in today's module, while a test compiles them.
const releasedFolder = "testdata/released"

// The Go blocks in the guides of the last release, and the example jobs that they link to, still compile.
func TestReleasedGoCodeCompiles(t *testing.T) {
	t.Parallel()
	root := released.Root(t)
	code := programtest.Overlay{}
	for name, source := range doctest.GoFiles(t, root) {
		code[path.Join(releasedFolder, name)] = source
	}
	must(t, fs.WalkDir(os.DirFS(root), "examples", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(name, "_test.go") {
			return err
		}
		if strings.HasPrefix(name, "examples/delays/") {
			return nil // The demo of make run uses internal packages, so users cannot follow it.
		}
		source, err := os.ReadFile(filepath.Join(root, name))
		code[path.Join(releasedFolder, name)] = strings.ReplaceAll(string(source),
			module+"/examples", module+"/"+releasedFolder+"/examples")
		return err
	}))
	reportCompilerErrors(t, root, code.Compile(t))
}

// compilerError matches the file, the line and the message of an error.
var compilerError = regexp.MustCompile(`(?m)^(\S+?):(\d+)(?::\d+)?: (.*)`)

// undefinedName matches the error for a name that a package no longer has.
var undefinedName = regexp.MustCompile(`^undefined: (\w+\.\w+)`)

// reportCompilerErrors reports each error under the name that is missing, or else under its place in the
// release. It returns the files that have errors.
func reportCompilerErrors(t *testing.T, root, output string) (files []string) {
	t.Helper()
	errors := compilerError.FindAllStringSubmatch(output, -1)
	if output != "" && len(errors) == 0 {
		t.Fatal(output)
	}
	for _, e := range errors {
		file := path.Clean(e[1])
		files = append(files, file)
		for _, prefix := range []string{root, tier.Root(), module, releasedFolder} {
			file = strings.TrimPrefix(file, prefix+"/")
		}
		place := file + ":" + e[2]
		name := place
		if undefined := undefinedName.FindStringSubmatch(e[3]); undefined != nil {
			name = undefined[1]
		}
		released.Report(t, name, place+" of the release: "+e[3])
	}
	return files
}

// The examples in the Go documentation of the last release still print what they show.
func TestReleasedGoExamplesRun(t *testing.T) {
	t.Parallel()
	root := released.Root(t)
	packageClause := regexp.MustCompile(`(?m)^package \w+$`)
	code := programtest.Overlay{}
	for _, name := range []string{"example_test.go", "state_example_test.go", "connectors/example_test.go",
		"view/example_test.go"} {
		source, err := os.ReadFile(filepath.Join(root, name))
		must(t, err)
		// In one package, they need to be linked only once.
		file := path.Join(releasedFolder, strings.ReplaceAll(name, "/", "_"))
		code[file] = packageClause.ReplaceAllString(string(source), "package released")
	}
	binary := programtest.Folder{T: t, Dir: t.TempDir(), Program: filepath.Join(t.TempDir(), "examples")}
	for {
		out, err := code.Go(t, tier.Root(), "test", "-c", "-vet=off", programtest.AllErrors, "-o", binary.Program,
			"./"+releasedFolder)
		if err == nil {
			break
		}
		// An upgrade step may excuse these errors. The examples in the other files must still run.
		before := len(code)
		for _, file := range reportCompilerErrors(t, root, out) {
			delete(code, file)
		}
		if len(code) == before || len(code) == 0 {
			t.Fatalf("no example is left to run: %v\n%s", err, out)
		}
	}
	examples := strings.Fields(binary.Run("-test.list", "^Example"))
	if len(examples) == 0 {
		t.Fatal("found no examples")
	}
	for _, example := range examples {
		released.Check(t, example, func(t *testing.T) {
			if result := binary.Try("-test.run", "^"+example+"$"); result.Code != 0 {
				t.Error(result.Stdout, result.Stderr)
			}
		})
	}
}
