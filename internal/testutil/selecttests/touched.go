package main

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"
)

// testedElsewhere maps files and folders to the package that tests them, if that is not the one around them.
var testedElsewhere = map[string]string{
	"README.md":                   "test/docs",
	"docs":                        "test/docs",
	"python":                      "test/docs",
	"cmd/sabot/testdata/recorded": "test/upgrade",
	"docs/internals":              "test/repo",
}

// changedFiles returns the files that differ from a Git revision, including those that Git does not track yet.
func changedFiles(revision string) (names []string, err error) {
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--no-renames", revision, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		cmd := exec.Command("git", args...)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("list the changes since %q: %w", revision, err)
		}
		names = append(names, strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })...)
	}
	return names, nil
}

// touchedArguments returns the packages to which the changed files belong. A file belongs to the nearest
// folder above it that has tests.
func touchedArguments(files []file, changed []string) string {
	tested, touched := testedFolders(files), map[string]bool{}
	for _, name := range changed {
		for dir := name; dir != "."; dir = path.Dir(dir) {
			if other := testedElsewhere[dir]; other != "" {
				touched[other] = true
				break
			}
			if tested[dir] {
				touched[dir] = true
				break
			}
		}
		if path.Dir(name) == "." && path.Ext(name) == ".go" { // The root contains all other files too.
			touched["."] = true
		}
	}
	return arguments(touched)
}
