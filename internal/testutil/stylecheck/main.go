// Command stylecheck reports conditions that are hard to read. make lint runs it on the repository:
//
//	go run ./internal/testutil/stylecheck FOLDER...
//
// It enforces two rules, in every Go file that is not generated:
//
//   - The header of an if or switch statement may only declare or assign what its condition tests.
//     A reader who scans the conditions would miss any other statement there.
//   - An && inside an || has parentheses.
//
// It exits with 1 if it has reported anything.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	failed := false
	for _, root := range os.Args[1:] {
		findings, err := checkTree(root)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		for _, finding := range findings {
			fmt.Println(finding)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

// checkTree returns one line for each violation below root. Like the go command, it skips hidden
// folders and test data.
func checkTree(root string) ([]string, error) {
	var findings []string
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		ignored := strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata"
		if entry.IsDir() && ignored && path != root {
			return filepath.SkipDir
		}
		if entry.IsDir() || filepath.Ext(path) != ".go" {
			return nil
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil || ast.IsGenerated(file) {
			return err
		}
		for _, v := range check(file) {
			findings = append(findings, fmt.Sprintf("%s: %s", fset.Position(v.pos), v.message))
		}
		return nil
	})
	return findings, err
}
