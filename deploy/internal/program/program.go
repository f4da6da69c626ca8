// Package program builds static Go programs and reads their embedded build information.
package program

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"
)

// defaultFlags match Sabot's Makefile. They go in front of the user's GOFLAGS instead of on the
// command line, where they would replace the user's build tags.
const defaultFlags = "-trimpath -ldflags=-s -tags=disable_grpc_modules,lambda.norpc"

// Program is an executable file.
type Program struct {
	Name     string // base name
	Path     string
	OS, Arch string
	Version  string // main module version; "" if unknown
	Revision string // commit; "" if unknown
	Time     time.Time
	Info     *debug.BuildInfo
}

// Build compiles a package reproducibly for a platform such as linux/arm64.
func Build(ctx context.Context, dir, pkg, platform, output string, flags ...string) (Program, error) {
	system, arch, ok := strings.Cut(platform, "/")
	if !ok {
		return Program{}, fmt.Errorf("platform %q: want a form such as linux/arm64", platform)
	}
	userFlags, err := exec.CommandContext(ctx, "go", "env", "GOFLAGS").Output()
	if err != nil {
		return Program{}, fmt.Errorf("go env GOFLAGS: %w", err)
	}
	args := append([]string{"build", "-o", output}, flags...)
	cmd := exec.CommandContext(ctx, "go", append(args, pkg)...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+arch,
		"GOFLAGS="+defaultFlags+" "+strings.TrimSpace(string(userFlags)))
	if err := cmd.Run(); err != nil {
		return Program{}, fmt.Errorf("build %s for %s: %w", pkg, platform, err)
	}
	return Read(output)
}

// Read describes an executable. It rejects cgo builds, because the images have no C library.
func Read(path string) (Program, error) {
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return Program{}, fmt.Errorf("read the build information of %s: %w", path, err)
	}
	of := map[string]string{}
	for _, s := range info.Settings {
		of[s.Key] = s.Value
	}
	if of["CGO_ENABLED"] == "1" {
		return Program{}, fmt.Errorf("%s may need the C library: build it with CGO_ENABLED=0", path)
	}
	p := Program{Name: filepath.Base(path), Path: path, OS: of["GOOS"], Arch: of["GOARCH"],
		Revision: of["vcs.revision"], Time: time.Unix(0, 0).UTC(), Info: info}
	if v := info.Main.Version; v != "(devel)" {
		p.Version = v
	}
	if at := of["vcs.time"]; at != "" {
		if p.Time, err = time.Parse(time.RFC3339, at); err != nil {
			return Program{}, fmt.Errorf("time of the commit in %s: %w", path, err)
		}
	}
	return p, nil
}

// Name returns the executable name of a main package.
func Name(ctx context.Context, dir, pkg string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", "list", "-f", "{{.Name}} {{.ImportPath}}", pkg)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			err = errors.New(strings.TrimSpace(string(exit.Stderr)))
		}
		return "", fmt.Errorf("find package %s in %s: %w", pkg, cmp.Or(dir, "."), err)
	}
	kind, path, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
	if kind != "main" {
		return "", fmt.Errorf("package %s is not a program: it has the name %s, not main", path, kind)
	}
	return path[strings.LastIndex(path, "/")+1:], nil
}
