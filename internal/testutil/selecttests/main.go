// Command selecttests prints the go test arguments for a tier. Run it from the module root:
//
//	selecttests unit
//	selecttests alone
//	selecttests changed REVISION
//	selecttests touched REVISION
//	selecttests remaining UNIT.json
//
// For the unit tier, it prints the packages, apart from those in integrationOnly. Linking a test
// binary takes longer than most of them run, so it also omits a package if each of its tests calls
// tier.Integration, tier.Full or tier.Alone unconditionally.
//
// With alone, it prints packages and a -run flag, for the tests that reach tier.Alone or tier.IsAlone
// in the reference graph. References are matched by name without type checking, which errs on the side
// of selecting a test.
//
// With changed, it prints the same arguments for the tests whose code has changed since a Git revision,
// or nothing if there are none.
//
// With touched, it prints the packages whose own files have changed since a Git revision.
//
// With remaining, it prints the packages that still need the integration tier, after a run of the unit
// tier has written its events to a file.
//
// The tiers select whole packages. A list of tests in -run would be part of the key of the test cache,
// so each new test would discard the results of all packages.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/sabot-stream/sabot/"

// symbol is a top-level declaration or a method in a directory.
type symbol struct{ dir, name string }

// users maps a symbol to the declarations that mention it.
type users map[symbol][]symbol

// file is a parsed source file. Its name is relative to the module root.
type file struct {
	name string
	*ast.File
}

func main() {
	files, err := parse(os.DirFS("."))
	if err != nil {
		log.Fatal(err)
	}
	switch args := os.Args[1:]; {
	case slices.Equal(args, []string{"unit"}):
		fmt.Println(unitArguments(files))
	case slices.Equal(args, []string{"alone"}):
		fmt.Println(aloneArguments(files))
	case len(args) == 2 && args[0] == "changed":
		old, err := parseRevision(args[1])
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(changedArguments(old, files))
	case len(args) == 2 && args[0] == "touched":
		changed, err := changedFiles(args[1])
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(touchedArguments(files, changed))
	case len(args) == 2 && args[0] == "remaining":
		events, err := os.Open(args[1])
		if err != nil {
			log.Fatal(err)
		}
		remaining, err := remainingArguments(files, events)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(remaining)
	default:
		log.Fatal("usage: selecttests unit | alone | changed REVISION | touched REVISION | remaining UNIT.json")
	}
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// tests returns the tests, examples and fuzz targets that a file declares.
func (f file) tests() (tests []*ast.FuncDecl) {
	if !strings.HasSuffix(f.name, "_test.go") {
		return nil
	}
	for _, decl := range f.Decls {
		test, ok := decl.(*ast.FuncDecl)
		if ok && test.Recv == nil && testName.MatchString(test.Name.Name) && test.Name.Name != "TestMain" {
			tests = append(tests, test)
		}
	}
	return tests
}

func unitArguments(files []file) string {
	packages := map[string]bool{}
	for _, f := range files {
		if isIntegrationOnly(path.Dir(f.name)) {
			continue
		}
		for _, test := range f.tests() {
			if !slices.ContainsFunc(test.Body.List, leavesUnitTier) {
				packages[path.Dir(f.name)] = true
			}
		}
	}
	return arguments(packages)
}

// leavesUnitTier reports whether a statement is a call that assigns a test to a higher tier.
func leavesUnitTier(statement ast.Stmt) bool {
	expression, ok := statement.(*ast.ExprStmt)
	if !ok {
		return false
	}
	call, ok := expression.X.(*ast.CallExpr)
	return ok && slices.Contains([]string{"tier.Integration", "tier.Full", "tier.Alone"}, types.ExprString(call.Fun))
}

func aloneArguments(files []file) string {
	const tier = "internal/testutil/tier"
	return argumentsFor(testsThatReach(files, symbol{tier, "Alone"}, symbol{tier, "IsAlone"}))
}

// testsThatReach returns the tests that are among the symbols or refer to one of them, directly or not.
func testsThatReach(files []file, symbols ...symbol) (tests []symbol) {
	graph := users{}
	for _, f := range files {
		graph.addFile(f.name, f.File)
	}
	for queue := slices.Clone(symbols); len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if strings.HasPrefix(s.name, "Test") && s.name != "TestMain" {
			tests = append(tests, s)
		}
		queue = append(queue, graph[s]...)
		delete(graph, s)
	}
	return tests
}

// argumentsFor returns the packages of the tests, followed by a -run flag.
func argumentsFor(tests []symbol) string {
	names, packages := map[string]bool{}, map[string]bool{}
	for _, test := range tests {
		names[test.name], packages["./"+test.dir] = true, true
	}
	return fmt.Sprintf("%s -run=^(%s)$", strings.Join(slices.Sorted(maps.Keys(packages)), " "),
		strings.Join(slices.Sorted(maps.Keys(names)), "|"))
}

func parse(tree fs.FS) ([]file, error) {
	var files []file
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != "." {
			_, err := fs.Stat(tree, name+"/go.mod")
			if otherModule := err == nil; otherModule || d.Name()[0] == '.' || d.Name() == "testdata" {
				return fs.SkipDir
			}
		}
		if d.IsDir() || path.Ext(name) != ".go" { // make docs writes folders with such names
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		files = append(files, file{name, parsed})
		return err
	})
	return files, err
}

func (u users) addFile(name string, file *ast.File) {
	dir, isTest := path.Dir(name), strings.HasSuffix(name, "_test.go")
	imports := map[string]string{}
	for _, spec := range file.Imports {
		target := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module)
		imports[path.Base(target)] = target
		if spec.Name != nil {
			imports[spec.Name.Name] = target
		}
	}
	if !isTest && imports["testing"] == "" && imports["tier"] == "" {
		return // neither tests nor their helpers
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			u.add(symbol{dir, n.Name.Name}, n, imports)
			if n.Recv != nil && !isTest { // other packages reach a method through its type
				for part := range ast.Preorder(n.Recv.List[0].Type) {
					if id, ok := part.(*ast.Ident); ok {
						u.add(symbol{dir, id.Name}, n, imports)
					}
				}
			}
		case *ast.TypeSpec:
			u.add(symbol{dir, n.Name.Name}, n, imports)
		case *ast.ValueSpec:
			for _, id := range n.Names {
				u.add(symbol{dir, id.Name}, n, imports)
			}
		default:
			return true
		}
		return false
	})
}

// add records user as a user of every name in its declaration.
func (u users) add(user symbol, decl ast.Node, imports map[string]string) {
	for n := range ast.Preorder(decl) {
		var used symbol
		switch n := n.(type) {
		case *ast.Ident:
			used = symbol{user.dir, n.Name}
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok {
				used = symbol{imports[pkg.Name], n.Sel.Name}
			}
		}
		if used.dir != "" && used.name != "_" {
			u[used] = append(u[used], user)
		}
	}
}
