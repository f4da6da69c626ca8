package bucketurl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/objstore"
)

// CheckAccess tests the permissions to list, read and write below a prefix. It creates nothing.
func CheckAccess(ctx context.Context, raw, prefix string) error {
	b, err := OpenExisting(ctx, raw)
	if path, _, _ := strings.Cut(strings.TrimPrefix(raw, "file://"), "?"); !strings.Contains(path, "://") {
		if err == nil {
			b.Close()
		} else if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return cmp.Or(checkFolder(filepath.Join(strings.TrimPrefix(path, "file:"), prefix)), err)
	}
	if err != nil {
		return err
	}
	defer b.Close()
	key := prefix + "_check-" + clock.Real().Random(8)
	var errs []error
	for _, err := range b.List(ctx, key) {
		if objstore.IsTransient(err) {
			return err
		} else if err != nil {
			errs = append(errs, fmt.Errorf("%w; check that the bucket exists and allows listing (s3:ListBucket)", err))
		}
	}
	// Without the permission to list, a missing object is reported as forbidden.
	if _, _, err := b.Get(ctx, key); errs == nil && err != nil && !errors.Is(err, objstore.ErrNotFound) {
		errs = append(errs, fmt.Errorf("%w; allow reading objects (s3:GetObject)", err))
	}
	// A store authorizes a write before it evaluates the precondition, which a missing object fails.
	switch _, err := b.PutIf(ctx, key, []byte("check"), "1"); {
	case err == nil:
		errs = append(errs, errors.New("the store ignores conditional writes: upgrade it, or choose another"),
			b.Delete(ctx, key))
	case !errors.Is(err, objstore.ErrPrecondition) && !errors.Is(err, objstore.ErrNotFound):
		errs = append(errs, fmt.Errorf("%w; allow writing objects (s3:PutObject)", err))
	}
	dryrun.Note(ctx, "not tested without writing: deleting objects, encryption keys and racing writes")
	return errors.Join(errs...)
}

// checkFolder tests that a folder is writable, or could be created.
func checkFolder(path string) error {
	const writeAndSearch = 0o3
	for dir := path; ; dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		switch {
		case errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir):
			continue
		case err == nil && !info.IsDir():
			err = syscall.ENOTDIR
		case err == nil:
			err = syscall.Access(dir, writeAndSearch)
		}
		if err != nil {
			return fmt.Errorf("cannot write to %s: %w; choose another folder, or change its permissions", dir, err)
		}
		return nil
	}
}
