// Package tier assigns tests to the unit, integration and full tiers, and lets them wait for
// conditions.
//
// A test belongs to the unit tier unless it calls [Integration], [Full] or [Alone], or package
// selecttests assigns its whole package to the integration tier. If it calls [Pick] or [IsUnit], it
// has a short version in the unit tier, and a longer one in the other tiers. .ci/run runs the longer
// one only if the package also has a test that needs the integration tier. The environment
// variable SABOT_TIER names the highest tier that may run: unit (the default), integration, or
// full, for which all is a synonym.
//
// Tiers are declared at run time, because build tags would split files by tier, hide code from vet,
// and compile each package once per tier.
package tier

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

type level int

const (
	unit level = iota
	integration
	full
)

func selected() level {
	// Only the go command passes this flag. The testing package parses it just before the first test.
	if !flag.Parsed() && slices.Contains(os.Args, "-test.paniconexit0") {
		panic("the tier is read before the tests begin, so the test cache would reuse the result of another " +
			"tier: read it in a test")
	}
	switch name := os.Getenv("SABOT_TIER"); name {
	case "", "unit":
		return unit
	case "integration":
		return integration
	case "full", "all":
		return full
	default:
		panic(fmt.Sprintf("SABOT_TIER is %q: use unit, integration, full or all", name))
	}
}

// NeedsIntegration is the reason with which [Integration] skips a test. .ci/run looks for it in the
// output of the unit tier, to find the packages that it must run again.
const NeedsIntegration = "integration tier: run make test-integration, or set SABOT_TIER=integration"

// Integration marks a test or subtest that needs MinIO, Kafka, Postgres or DuckDB, that builds programs
// and kills them, or that takes more than about a second of CPU time. The helpers that start these
// servers call it themselves.
func Integration(t testing.TB) {
	t.Helper()
	if selected() < integration {
		t.Skip(NeedsIntegration)
	}
}

// Full marks a test or subtest that needs any other tool, or is slow.
func Full(t testing.TB) {
	t.Helper()
	if !IsFull() {
		t.Skip("full tier: run make test-full, or set SABOT_TIER=full")
	}
}

// Alone marks a test of the full tier that needs an idle machine, because it asserts elapsed time or
// resident memory. make test-full runs the callers of Alone and [IsAlone] last, one at a time.
func Alone(t testing.TB) {
	t.Helper()
	Full(t)
}

// IsAlone reports whether a test of a lower tier may assert elapsed time. See [Alone].
func IsAlone() bool { return IsFull() }

// IsUnit reports whether the unit tier is selected. A test uses it to try fewer cases there.
func IsUnit() bool { return selected() == unit }

// Pick returns short in the unit tier, and long in the others.
func Pick[T any](short, long T) T {
	if IsUnit() {
		return short
	}
	return long
}

// Scale returns full in the full tier, and usual in the others. It chooses the number of seeds or
// rounds of a random test.
func Scale[T any](usual, full T) T {
	if IsFull() {
		return full
	}
	return usual
}

// IsFull reports whether the full tier is selected. A test of a lower tier uses it to try more seeds.
func IsFull() bool { return selected() == full }

// Root returns the absolute path of the repository.
func Root() string { return repository }

// Tool returns the path at which the Makefile installs a test tool. The file may not exist.
func Tool(name string) string { return filepath.Join(repository, ".tools", name) }

// Find returns the value of the environment variable env or, if that is empty, the path of the tool
// that the Makefile has installed. It returns "" if there is neither.
func Find(env, tool string) string {
	if _, err := os.Stat(Tool(tool)); err != nil || os.Getenv(env) != "" {
		return os.Getenv(env)
	}
	return Tool(tool)
}

// repository is found at startup, because tests may change the working directory.
var repository = func() string {
	dir, _ := os.Getwd()
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".ci", "run")); err == nil {
			break
		}
	}
	return dir
}()
