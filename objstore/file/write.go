package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sabot-stream/sabot/objstore"
)

// Put implements objstore.Bucket.
func (b *Bucket) Put(ctx context.Context, key string, body []byte) error {
	return b.PutPieces(ctx, key, objstore.Pieces{body})
}

// PutPieces implements objstore.PieceWriter.
func (b *Bucket) PutPieces(ctx context.Context, key string, body objstore.Pieces) error {
	p, err := b.path(ctx, key)
	if err != nil {
		return err
	}
	tmp, err := b.temp(body)
	if err != nil {
		return b.explain("write "+key, err)
	}
	defer os.Remove(tmp) // fails after a successful rename
	if err := b.mkdir(filepath.Dir(p)); err != nil {
		return b.explain("write "+key, err)
	}
	if err := os.Rename(tmp, p); err != nil {
		return b.explain("write "+key, err)
	}
	return b.syncDir(filepath.Dir(p))
}

// PutIf implements objstore.Bucket.
func (b *Bucket) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (objstore.Version, error) {
	return b.PutPiecesIf(ctx, key, objstore.Pieces{body}, expected)
}

// PutPiecesIf implements objstore.PieceWriter. It writes and syncs the body before taking the lock,
// to keep the critical section short.
func (b *Bucket) PutPiecesIf(
	ctx context.Context, key string, body objstore.Pieces, expected objstore.Version,
) (objstore.Version, error) {
	p, err := b.path(ctx, key)
	if err != nil {
		return "", err
	}
	tmp, err := b.temp(body)
	if err != nil {
		return "", b.explain("write "+key, err)
	}
	defer os.Remove(tmp)
	if err := b.mkdir(filepath.Dir(p)); err != nil {
		return "", b.explain("write "+key, err)
	}
	unlock, err := lockFile(filepath.Join(filepath.Dir(p), casLockFile))
	if err != nil {
		return "", b.explain("lock for writing "+key, err)
	}
	defer unlock()
	if expected == objstore.Absent {
		err = os.Link(tmp, p) // fails if the object exists
	} else {
		err = replace(p, tmp, expected, os.Rename)
	}
	switch {
	case errors.Is(err, errRevoked):
		unlock()
		return b.PutPiecesIf(ctx, key, body, expected)
	case errors.Is(err, fs.ErrExist), errors.Is(err, objstore.ErrPrecondition):
		return "", fmt.Errorf("write %s: %w", key, objstore.ErrPrecondition)
	case err != nil:
		return "", b.explain("write "+key, err)
	}
	// The new object is visible now, but may not survive a crash until the folder is synced. If
	// that fails, the effect is unknown.
	if err := b.syncDir(filepath.Dir(p)); err != nil {
		return "", fmt.Errorf("write %s: %w: %w", key, objstore.ErrAmbiguous, err)
	}
	return versionOf(body), nil
}

// temp writes body to a synced temporary file and returns its path. It avoids os.CreateTemp, whose
// mode 0600 would survive the rename and ignore the umask.
func (b *Bucket) temp(body objstore.Pieces) (string, error) {
	if b.opt.ReadOnly { // Open has not created the folder, and a copy of a bucket may lack it.
		_ = os.Mkdir(filepath.Join(b.dir, tmpDir), folderMode) // the next call reports any problem
	}
	name := fmt.Sprintf("%d-%s", os.Getpid(), b.opt.Clock.Random(8))
	f, err := os.OpenFile(filepath.Join(b.dir, tmpDir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return "", err
	}
	for i := 0; i < len(body) && err == nil; i++ {
		_, err = f.Write(body[i])
	}
	if err == nil && !b.opt.NoSync {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		os.Remove(f.Name())
		return "", err
	}
	return f.Name(), nil
}

// mkdir creates a folder of the bucket with its parents and syncs the parents of new folders.
func (b *Bucket) mkdir(dir string) error {
	var fresh []string // folders that may not survive a crash yet
	for d := dir; d != b.dir && len(d) > len(b.dir) && !b.durable(d); d = filepath.Dir(d) {
		fresh = append(fresh, d)
	}
	if len(fresh) == 0 {
		return nil
	}
	if err := os.MkdirAll(dir, folderMode); err != nil {
		return err
	}
	for _, d := range fresh {
		if err := b.syncDir(filepath.Dir(d)); err != nil {
			return err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range fresh {
		b.known[d] = true
	}
	return nil
}

// durable reports whether a folder exists and has been synced.
func (b *Bucket) durable(dir string) bool {
	b.mu.Lock()
	known := b.known[dir]
	b.mu.Unlock()
	if !known {
		return false
	}
	_, err := os.Stat(dir)
	return err == nil
}

func (b *Bucket) syncDir(dir string) error {
	if b.opt.NoSync {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Time implements objstore.Timekeeper. It returns the time that the file system gives to a change.
// Unless the folder is on a network, that stems from this machine's clock too.
func (b *Bucket) Time() (time.Time, bool) {
	dir := filepath.Join(b.dir, tmpDir)
	if b.opt.ReadOnly || unix.Utimes(dir, nil) != nil {
		return time.Time{}, false
	}
	info, err := os.Stat(dir)
	if err != nil {
		return time.Time{}, false
	}
	return info.ModTime(), true
}

// sweepTemp removes temporary files that crashed writers left behind more than a day ago. It
// ignores errors, since the next Open tries again.
func (b *Bucket) sweepTemp() {
	entries, err := os.ReadDir(filepath.Join(b.dir, tmpDir))
	if err != nil || len(entries) == 0 {
		return
	}
	now, known := b.Time()
	for _, e := range entries {
		if info, err := e.Info(); err == nil && known && now.Sub(info.ModTime()) > 24*time.Hour {
			os.Remove(filepath.Join(b.dir, tmpDir, e.Name()))
		}
	}
}

// ordered sorts entries in key order: a folder sorts as its name followed by a slash.
func ordered(entries []os.DirEntry) []os.DirEntry {
	name := func(e os.DirEntry) string {
		if e.IsDir() {
			return e.Name() + "/"
		}
		return e.Name()
	}
	slices.SortFunc(entries, func(x, y os.DirEntry) int { return cmp.Compare(name(x), name(y)) })
	return entries
}
