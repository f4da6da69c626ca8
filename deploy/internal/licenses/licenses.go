// Package licenses collects the licenses of a Go program's dependencies, for redistribution.
package licenses

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"golang.org/x/mod/module"

	"github.com/sabot-stream/sabot/deploy/internal/program"
)

// legal matches the names of license and notice files.
var legal = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)([-.].*)?$`)

// Of returns the deduplicated licenses of a program's modules and the standard library.
func Of(p program.Program) ([]byte, error) {
	out, err := exec.Command("go", "env", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return nil, fmt.Errorf("find the folders of the Go toolchain: %w", err)
	}
	folders := strings.Split(strings.TrimSpace(string(out)), "\n")
	modules := map[string][]string{} // by text
	if err := collect(folders[0], "Go "+strings.TrimPrefix(p.Info.GoVersion, "go"), modules); err != nil {
		return nil, err
	}
	for _, m := range p.Info.Deps {
		dir, err := folder(folders[1], m)
		if err != nil {
			return nil, err
		}
		if dir == "" {
			continue
		}
		if err := collect(dir, m.Path+" "+m.Version, modules); err != nil {
			return nil, err
		}
	}
	return document(p.Name, modules), nil
}

// folder returns a module's cache directory, or "" for a local replacement (first-party code).
func folder(cache string, m *debug.Module) (string, error) {
	if m.Replace != nil {
		m = m.Replace
	}
	if m.Version == "" || m.Version == "(devel)" {
		return "", nil
	}
	path, err := module.EscapePath(m.Path)
	if err != nil {
		return "", err
	}
	version, err := module.EscapeVersion(m.Version)
	return filepath.Join(cache, filepath.FromSlash(path)+"@"+version), err
}

// collect records a module under the content of each of its license files.
func collect(dir, name string, modules map[string][]string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the license of %s: %w; go mod download fetches missing modules", name, err)
	}
	for _, e := range entries {
		if e.IsDir() || !legal.MatchString(e.Name()) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return fmt.Errorf("read the license of %s: %w", name, err)
		}
		key := strings.TrimSpace(string(text))
		modules[key] = append(modules[key], name)
	}
	return nil
}

// document formats the licenses, sorted by module.
func document(program string, modules map[string][]string) []byte {
	sorted := slices.SortedFunc(maps.Keys(modules), func(a, b string) int {
		return slices.Compare(append(modules[a], a), append(modules[b], b))
	})
	var b strings.Builder
	fmt.Fprintf(&b, "%s contains the following software.\n", program)
	for _, text := range sorted {
		fmt.Fprintf(&b, "\n%s\n%s\n\n%s\n", strings.Repeat("-", 80), strings.Join(modules[text], "\n"), text)
	}
	return []byte(b.String())
}
