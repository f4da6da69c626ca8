package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// testedFolders returns the set of folders that have tests.
func testedFolders(files []file) map[string]bool {
	folders := map[string]bool{}
	for _, f := range files {
		if len(f.tests()) > 0 {
			folders[path.Dir(f.name)] = true
		}
	}
	return folders
}

// arguments returns a set of folders as arguments of go test.
func arguments(folders map[string]bool) string {
	var packages []string
	for _, dir := range slices.Sorted(maps.Keys(folders)) {
		packages = append(packages, "./"+dir)
	}
	return strings.Join(packages, " ")
}

// remainingArguments returns the packages that are left for the integration tier, given the output of go
// test -json for the unit tier. It omits only a package that has passed there without skipping a test
// for the integration tier. The tests themselves thus decide, and no analysis of their code can be wrong.
func remainingArguments(files []file, unitEvents io.Reader) (string, error) {
	hasPassed, hasMore := map[string]bool{}, map[string]bool{}
	for events := json.NewDecoder(unitEvents); events.More(); {
		var e struct{ Action, Package, Test, Output string }
		if err := events.Decode(&e); err != nil {
			return "", fmt.Errorf("read the results of the unit tier: %w", err)
		}
		dir := path.Clean(strings.TrimPrefix(e.Package+"/", module))
		if e.Action == "pass" && e.Test == "" {
			hasPassed[dir] = true
		}
		if strings.Contains(e.Output, tier.NeedsIntegration) {
			hasMore[dir] = true
		}
	}
	folders := testedFolders(files)
	maps.DeleteFunc(folders, func(dir string, _ bool) bool { return hasPassed[dir] && !hasMore[dir] })
	return arguments(folders), nil
}
