// Package programtest builds programs for tests, and runs them. Linking takes seconds, so a test
// binary builds each program of the repository only once, and tests must not modify the files.
package programtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	built    sync.Map   // the path of each program, by package
	building sync.Mutex // Concurrent builds would each compile the packages that the programs share.
)

// Path builds a program and returns its path. The package is relative to the root of the repository,
// as in "cmd/sabot". The test runs again whenever a source of the program changes.
//
// The first call for a package can take minutes, so make it before a process or a timeout starts. All
// programs are in one folder next to the test binary, which the go command removes.
func Path(t testing.TB, pkg string) string {
	t.Helper()
	testcache.Sources(t, ".", "./"+pkg)
	if path, ok := built.Load(pkg); ok {
		return path.(string)
	}
	path, err := build(pkg)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func build(pkg string) (string, error) {
	building.Lock()
	defer building.Unlock()
	if path, ok := built.Load(pkg); ok {
		return path.(string), nil
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	path := filepath.Join(self+"-programs", filepath.Base(pkg))
	cmd := exec.Command("go", "build", "-ldflags=-s", "-o", path, "./"+pkg)
	cmd.Dir = tier.Root()
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	built.Store(pkg, path)
	return path, nil
}
