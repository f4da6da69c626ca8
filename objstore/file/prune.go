package file

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Prune implements objstore.Pruner.
func (b *Bucket) Prune(ctx context.Context, prefix string) error {
	dir, err := b.path(ctx, strings.TrimSuffix(prefix, "/"))
	if err != nil {
		return err
	}
	if _, err := prune(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return b.explain("prune "+prefix, err)
	}
	return nil
}

// prune removes a folder if it has nothing but this driver's lock files and such folders. It reports whether the
// folder is gone.
func prune(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	var locks []string
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if e.Name() == leaderFile || strings.HasPrefix(e.Name(), casLockFile) {
			locks = append(locks, path)
			continue
		}
		if !e.IsDir() {
			return false, nil
		}
		if isGone, err := prune(path); !isGone {
			return false, err
		}
	}
	for _, path := range append(locks, dir) {
		if err := os.Remove(path); err != nil {
			return false, err
		}
	}
	return true, nil
}
