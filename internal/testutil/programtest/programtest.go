// Package programtest builds the repository's programs for the tests that run them. Linking takes
// seconds, so a test binary builds each program only once, and tests must not modify the files.
package programtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	mu    sync.Mutex
	built = map[string]bool{} // by package
)

// Path builds a program and returns its path. The package is relative to the root of the
// repository, as in "cmd/sabot".
func Path(t testing.TB, pkg string) string {
	t.Helper()
	dir, err := Build(pkg)
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, filepath.Base(pkg))
}

// Build is like [Path] for several programs, and returns their folder. The folder is next to the
// test binary, so the go command removes it.
func Build(packages ...string) (dir string, err error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	dir = self + "-programs"

	mu.Lock()
	defer mu.Unlock()
	var missing []string
	for _, pkg := range packages {
		if !built[pkg] {
			missing = append(missing, "./"+pkg)
		}
	}
	if len(missing) == 0 {
		return dir, nil
	}
	build := exec.Command("go", append([]string{"build", "-ldflags=-s", "-o", dir + "/"}, missing...)...)
	build.Dir = filepath.Dir(tier.Tool("")) // the root of the repository
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %v: %w\n%s", missing, err, out)
	}
	for _, pkg := range packages {
		built[pkg] = true
	}
	return dir, nil
}
