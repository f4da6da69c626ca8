package scaffold

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

const module = "github.com/sabot-stream/sabot"

// FindCheckout returns a clone of the repository for a project in dir, or "". It looks above this
// program, its source code and the project, and for a folder named sabot next to any of them.
func FindCheckout(dir string) string {
	program, _ := os.Executable()
	_, source, _, _ := runtime.Caller(0) // absolute, unless the build had -trimpath
	dir, _ = filepath.Abs(dir)
	for _, path := range []string{program, source, dir} {
		for ; filepath.IsAbs(path) && path != filepath.Dir(path); path = filepath.Dir(path) {
			for _, candidate := range []string{path, filepath.Join(path, "sabot")} {
				if isCheckout(candidate) {
					return candidate
				}
			}
		}
	}
	return ""
}

func isCheckout(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	first, _, _ := strings.Cut(string(text), "\n")
	return err == nil && strings.TrimSpace(first) == "module "+module
}

// resolve returns an absolute path without symbolic links, so that ".." leads to its parent. The
// path need not exist.
func resolve(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) && path != filepath.Dir(path) {
		resolved, err = resolve(filepath.Dir(path))
		resolved = filepath.Join(resolved, filepath.Base(path))
	}
	return resolved, err
}
