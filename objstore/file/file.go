// Package file implements a bucket in a folder of a local file system. Several processes of one
// machine may use it at the same time.
//
// An object is a file whose path is its key. Everything else has a name that begins with a dot,
// which no element of a key may:
//
//	.tmp/           files being written, one folder per bucket
//	x/.CAS          lock for conditional writes to objects of folder x
//	x/.CAS-*        body of a conditional write in progress
//	x/.LEADER       leader of the job in folder x, see Lead
//
// Writes are atomic and durable: write to .tmp, fsync, rename to the key (or link, to create
// exclusively), and fsync the folder and the parents of any new folders.
//
// A conditional write compares and renames; see replace for its fencing. An object's version is a
// hash of its content. Network file systems do not guarantee the flock, rename and sync semantics
// that this needs, so Open refuses them unless Options.Force is set.
//
// The umask of the process determines the permissions of new files and folders.
package file

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Options configure a bucket. The zero value is suitable for production.
type Options struct {
	ReadOnly bool        // for inspection: Open creates nothing, and the folder must exist
	Force    bool        // allow network file systems
	NoSync   bool        // skip fsync, for tests and benchmarks that need not survive a machine crash
	Clock    clock.Clock // nil: the wall clock
}

// Bucket is a bucket in a folder.
type Bucket struct {
	dir     string
	opt     Options
	network bool // see networkFS

	mu    sync.Mutex
	known map[string]bool // folders that exist and are synced
}

// Open opens the bucket in dir and creates the folder if necessary.
func Open(dir string, opt Options) (*Bucket, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("open bucket %s: %w", dir, err)
	}
	if opt.Clock == nil {
		opt.Clock = clock.Real()
	}
	b := &Bucket{dir: abs, opt: opt, known: map[string]bool{}}
	if opt.ReadOnly {
		if err := b.checkFS(); err != nil {
			return nil, err
		}
		return b, nil
	}
	if err := os.MkdirAll(filepath.Join(abs, tmpDir), folderMode); err != nil {
		return nil, b.explain("open bucket "+abs, err)
	}
	if err := b.checkFS(); err != nil {
		return nil, err
	}
	b.sweepTemp()
	return b, nil
}

const tmpDir = ".tmp"

// Modes of new files and folders; the process's umask narrows them.
const (
	fileMode   = 0o666
	folderMode = 0o777
)

// networkFS lists, by magic number, the file systems with unsafe lock and rename semantics.
var networkFS = map[int64]string{0x6969: "NFS", 0x517b: "SMB", 0xff534d42: "CIFS", 0xfe534d42: "SMB2",
	0x65735546: "FUSE", 0x01021997: "9p"}

func (b *Bucket) checkFS() error {
	var st unix.Statfs_t
	if err := unix.Statfs(b.dir, &st); err != nil {
		return b.explain("open bucket "+b.dir, err)
	}
	name, bad := networkFS[int64(st.Type)&0xffffffff]
	b.network = bad
	if bad && !b.opt.Force {
		return base.WithKind(base.Invalid,
			fmt.Errorf("open bucket %s: the folder is on %s, whose locks and renames are not safe for commits; "+
				"choose a local folder, or append ?force=true to the URL to use it anyway", b.dir, name))
	}
	return nil
}

// Verified implements objstore.Verified.
func (b *Bucket) Verified() bool { return !b.network }

// explain wraps a file system error with its kind and advice for the user.
func (b *Bucket) explain(doing string, err error) error {
	advice := ""
	switch {
	case errors.Is(err, fs.ErrPermission):
		advice = ": grant this user write permission, or choose another --bucket"
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		advice = ": the disk is full; free space and restart the job to resume from its last checkpoint"
	case errors.Is(err, syscall.EROFS):
		advice = ": the file system is read-only; choose another --bucket"
	case errors.Is(err, syscall.ENOTDIR):
		advice = ": part of the path is a file, not a folder; choose another --bucket"
	default:
		return fmt.Errorf("%s: %w", doing, err)
	}
	return base.WithKind(base.Invalid, fmt.Errorf("%s: %w%s", doing, err, advice))
}

func (b *Bucket) path(ctx context.Context, key string) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if err := objstore.CheckKey(key); err != nil {
		return "", err
	}
	return filepath.Join(b.dir, filepath.FromSlash(key)), nil
}

func (b *Bucket) readError(key string, err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EISDIR) {
		return fmt.Errorf("read %s: %w", key, objstore.ErrNotFound)
	}
	return b.explain("read "+key, err)
}

func versionOf(body objstore.Pieces) objstore.Version {
	var h [16]byte
	if len(body) == 1 {
		h = xxh3.Hash128(body[0]).Bytes()
	} else {
		all := xxh3.New()
		for _, b := range body {
			_, _ = all.Write(b) // cannot fail
		}
		h = all.Sum128().Bytes()
	}
	return objstore.Version(hex.EncodeToString(h[:]))
}

// Get implements objstore.Bucket.
func (b *Bucket) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	p, err := b.path(ctx, key)
	if err != nil {
		return nil, "", err
	}
	body, err := os.ReadFile(p)
	if err != nil {
		return nil, "", b.readError(key, err)
	}
	return body, versionOf(objstore.Pieces{body}), nil
}

// OpenObject implements objstore.Opener.
func (b *Bucket) OpenObject(ctx context.Context, key string) (objstore.ObjectReader, error) {
	f, _, err := b.open(ctx, key)
	if err != nil {
		return nil, err // a nil *os.File would be a non-nil interface
	}
	return f, nil
}

func (b *Bucket) open(ctx context.Context, key string) (*os.File, fs.FileInfo, error) {
	p, err := b.path(ctx, key)
	if err != nil {
		return nil, nil, err
	}
	f, err := os.Open(p)
	if err != nil {
		return nil, nil, b.readError(key, err)
	}
	st, err := f.Stat()
	if err != nil || st.IsDir() {
		_ = f.Close() // opened for reading only
		return nil, nil, b.readError(key, errors.Join(err, syscall.EISDIR))
	}
	return f, st, nil
}

// GetRange implements objstore.Bucket.
func (b *Bucket) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	f, st, err := b.open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if off < 0 || n < 0 || n > st.Size()-off {
		return nil, fmt.Errorf("read %s at %d, %d bytes of %d: %w", key, off, n, st.Size(), io.ErrUnexpectedEOF)
	}
	body := make([]byte, n)
	if _, err := f.ReadAt(body, off); err != nil && !errors.Is(err, io.EOF) {
		return nil, b.readError(key, err)
	}
	return body, nil
}

// GetRangeIf implements objstore.Bucket. It reads the whole object, because the version is a hash
// of its content.
func (b *Bucket) GetRangeIf(ctx context.Context, key string, off, n int64, expected objstore.Version) ([]byte, error) {
	body, v, err := b.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	if v != expected {
		return nil, fmt.Errorf("read %s: %w", key, objstore.ErrPrecondition)
	}
	if off < 0 || n < 0 || n > int64(len(body))-off {
		return nil, fmt.Errorf("read %s at %d, %d bytes of %d: %w", key, off, n, len(body), io.ErrUnexpectedEOF)
	}
	return body[off : off+n : off+n], nil
}

// Stat implements objstore.Bucket. It reads the whole object to compute its version.
func (b *Bucket) Stat(ctx context.Context, key string) (int64, objstore.Version, error) {
	body, v, err := b.Get(ctx, key)
	return int64(len(body)), v, err
}

// List implements objstore.Bucket.
func (b *Bucket) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		err := b.walk(ctx, "", prefix, yield)
		if err != nil && !errors.Is(err, errStop) {
			yield(objstore.Object{}, err)
		}
	}
}

var errStop = errors.New("listing stopped by the caller")

// walk yields the objects of a folder whose keys begin with prefix, ordered by key. Folder is empty
// or ends in a slash.
func (b *Bucket) walk(ctx context.Context, folder, prefix string, yield func(objstore.Object, error) bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	entries, err := os.ReadDir(filepath.Join(b.dir, filepath.FromSlash(folder)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return b.explain("list "+folder, err)
	}
	// Dot files are the bucket's own metadata. Folders that cannot match the prefix are pruned.
	for _, e := range ordered(entries) {
		key := folder + e.Name()
		if strings.HasPrefix(e.Name(), ".") {
			continue
		}
		if e.IsDir() {
			key += "/"
			if !strings.HasPrefix(key, prefix) && !strings.HasPrefix(prefix, key) {
				continue
			}
			if err := b.walk(ctx, key, prefix, yield); err != nil {
				return err
			}
			continue
		}
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted during the listing
		}
		if err != nil {
			return b.explain("list "+key, err)
		}
		if !yield(objstore.Object{Key: key, Size: info.Size(), Modified: info.ModTime()}, nil) {
			return errStop
		}
	}
	return nil
}

// Delete implements objstore.Bucket.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	p, err := b.path(ctx, key)
	if err != nil {
		return err
	}
	if err := os.Remove(p); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return b.explain("delete "+key, err)
	}
	return nil
}

// Limits implements objstore.Bucket.
func (b *Bucket) Limits() objstore.Limits { return objstore.Limits{} }

// Close implements objstore.Bucket.
func (b *Bucket) Close() error { return nil }
