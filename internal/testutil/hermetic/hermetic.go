// Package hermetic isolates a test binary from the environment of the user who runs it. The tests
// of every package import it for its side effect:
//
//	import _ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
//
// Before any test runs, the package removes all environment variables except those that find tools,
// and replaces the home folder with an empty one. The time zone is UTC, and the AWS SDK does not
// ask for an instance role. If make has installed a Python for the tests, that is python3. Processes
// that a test starts inherit all this.
//
// The exception is the go command, which needs the user's build cache, settings and proxy. A script
// at the front of PATH restores them for it.
//
// Only test files may import this package, because the tests of Sabot's users must keep their
// environment.
//
// Clearing the environment in the Makefile would not cover a plain go test, and a list of harmful
// variables would miss those that libraries add.
package hermetic

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// kept has the patterns of the variables that tests inherit.
var kept = []string{
	// Other programs need these to start.
	"PATH", "TMPDIR", "USER", "LOGNAME", "LD_LIBRARY_PATH", "JAVA_HOME", "SSL_CERT_*",
	// Tests build programs with the flags of the go command that runs them, to share its cache.
	"GOFLAGS", "CGO_*", "GOCOVERDIR", "GORACE", "GOTRACEBACK",
	// The tier, and the tools that docs/internals/tests.md lists.
	"SABOT_TIER", "SABOT_AZURITE", "SABOT_DUCKDB", "SABOT_FLIGHTS_3M", "SABOT_ICEBERG_CATALOG",
	"SABOT_ICEBERG_READERS", "SABOT_JDBC", "SABOT_KAFKA", "SABOT_KINESIS", "SABOT_KUBERNETES", "SABOT_MINIO",
	"SABOT_MARIADB", "SABOT_MOTO", "SABOT_MYSQL", "SABOT_POSTGRES", "SABOT_POSTGRES18", "SABOT_PROVIDERS",
	"SABOT_RIE", "SABOT_SQL_CLIENTS", "SABOT_TERRAFORM", "SABOT_TPCH", "SABOT_VERSITYGW", "SABOT_ICEBERG_WRITERS",
}

// forGo has the patterns of the variables that only the go command inherits.
var forGo = []string{"GO*", "CC", "CXX", "HOME", "XDG_*", "NETRC", "*_PROXY", "*_proxy", "GIT_*", "SSH_AUTH_SOCK"}

func init() {
	// The go command passes this flag. A test that starts its own binary does not, so that the child
	// keeps the variables that the test has set for it.
	if !slices.Contains(os.Args, "-test.paniconexit0") {
		return
	}
	if err := errors.Join(isolate(), economize()); err != nil {
		fmt.Fprintln(os.Stderr, "isolate the tests from the environment:", err)
		os.Exit(1)
	}
}

// economize saves CPU time in the lower tiers. The full tier measures memory, so it keeps the defaults.
func economize() error {
	if name := os.Getenv("SABOT_TIER"); name != "unit" && name != "integration" {
		return nil
	}
	// Most tests and their programs have a heap of a few MB, which the default would collect many
	// times a second.
	debug.SetGCPercent(400)
	// By default, pgx connects twice to a server without TLS, and each connection forks the server.
	return errors.Join(os.Setenv("GOGC", "400"), os.Setenv("PGSSLMODE", "disable"))
}

func isolate() error {
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	// No code of ours runs after the tests, but the go command removes the folder of the binary.
	home, err := os.MkdirTemp(filepath.Dir(binary), "home")
	if err != nil {
		return err
	}
	tools := filepath.Join(home, "bin")
	if err := wrapGo(tools); err != nil {
		return err
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); !matches(kept, name) {
			if err := os.Unsetenv(name); err != nil {
				return err
			}
		}
	}
	folders := []string{tools, tier.Tool("python/bin"), os.Getenv("PATH")}
	for name, value := range map[string]string{
		"HOME":                      home,
		"PATH":                      strings.Join(folders, string(os.PathListSeparator)),
		"TZ":                        "UTC",
		"AWS_EC2_METADATA_DISABLED": "true",
	} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}

// wrapGo writes a script named go to dir, which runs the go command with the current values of the
// variables in forGo. A test may still override any of them except HOME.
func wrapGo(dir string) error {
	program, err := exec.LookPath("go")
	if err != nil {
		return nil // only the tests that need the command should fail
	}
	var script strings.Builder
	script.WriteString("#!/bin/sh\nunset HOME\n")
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if matches(forGo, name) && !matches(kept, name) && !strings.ContainsFunc(name, isSpecialToShell) {
			fmt.Fprintf(&script, "[ -n \"${%[1]s+set}\" ] || export %[1]s=%s\n", name, quote(value))
		}
	}
	fmt.Fprintf(&script, "exec %s \"$@\"\n", quote(program))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "go"), []byte(script.String()), 0o700)
}

func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, _ := path.Match(pattern, name) // the patterns are valid
		return ok
	})
}

// isSpecialToShell reports whether r cannot be part of the name of a shell variable.
func isSpecialToShell(r rune) bool {
	return !strings.ContainsRune("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_", r)
}

// quote returns text as one word of a shell script.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
