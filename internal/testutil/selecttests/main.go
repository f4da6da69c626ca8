// Command selecttests prints the go test arguments that run the integration tier without repeating
// the unit tier: a -run flag, followed by packages. Run it from the module root.
//
// It selects every test that reaches tier.Integration in the reference graph. References are
// matched by name without type checking, which errs on the side of selecting a test.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"log"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

const module = "github.com/sabot-stream/sabot/"

// symbol is a top-level declaration or a method in a directory.
type symbol struct{ dir, name string }

// users maps a symbol to the declarations that mention it.
type users map[symbol][]symbol

func main() {
	args, err := arguments(os.DirFS("."))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(args)
}

func arguments(tree fs.FS) (string, error) {
	graph, err := parse(tree)
	if err != nil {
		return "", err
	}
	tests, packages := map[string]bool{}, map[string]bool{}
	for queue := []symbol{{"internal/testutil/tier", "Integration"}}; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if strings.HasPrefix(s.name, "Test") && s.name != "TestMain" {
			tests[s.name], packages["./"+s.dir] = true, true
		}
		queue = append(queue, graph[s]...)
		delete(graph, s)
	}
	return fmt.Sprintf("-run=^(%s)$ %s", strings.Join(slices.Sorted(maps.Keys(tests)), "|"),
		strings.Join(slices.Sorted(maps.Keys(packages)), " ")), nil
}

func parse(tree fs.FS) (users, error) {
	graph := users{}
	return graph, fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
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
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err == nil {
			graph.addFile(name, file)
		}
		return err
	})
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
	if !isTest && imports["testing"] == "" {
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
func (u users) add(user symbol, declaration ast.Node, imports map[string]string) {
	for n := range ast.Preorder(declaration) {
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
