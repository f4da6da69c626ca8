package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// input is an open local file or bucket object.
type input interface {
	io.Reader
	io.ReaderAt
	io.Seeker
	io.Closer
	Size() int64
	// stamp returns the version fields that were known from metadata when the input was opened.
	stamp() version
	// changed returns an error if the content has been replaced or modified since the input was
	// opened. The caller must then discard all data read from it.
	changed() error
}

// remote reports whether a location is an object in a bucket rather than a path.
func remote(location string) bool {
	scheme, _, ok := strings.Cut(location, "://")
	return ok && scheme != "file" && !strings.ContainsAny(scheme, "/.*")
}

// openInput opens a file that a listing of the source has returned. The name of an object is not a URL:
// it has no query, and may contain any character.
func (s Source) openInput(ctx context.Context, location string) (input, error) {
	if remote(location) {
		return s.openObject(ctx, location)
	}
	f, err := s.pattern().openLocal(location)
	if errors.Is(err, fs.ErrNotExist) {
		err = &movedError{err}
	}
	if err != nil {
		return nil, invalidf("open input: %w", err)
	}
	in := &localInput{File: f}
	if err := in.open(); err != nil {
		f.Close()
		return nil, fmt.Errorf("open input %s: %w", location, err)
	}
	return in, nil
}

type localInput struct {
	*os.File
	opened version
}

func (l *localInput) open() error {
	var st unix.Stat_t
	err := unix.Fstat(int(l.Fd()), &st)
	l.opened = localStamp(&st)
	return err
}

// localStamp returns the version fields that come from stat.
func localStamp(st *unix.Stat_t) version {
	return version{
		size:     st.Size,
		modified: stampTime(time.Unix(st.Mtim.Unix())),
		inode:    fmt.Sprintf("%d of %s", st.Ino, stampTime(time.Unix(st.Ctim.Unix()))),
	}
}

func (l *localInput) Size() int64 { return l.opened.size }

func (l *localInput) stamp() version { return l.opened }

func (l *localInput) changed() error {
	st, err := l.Stat()
	switch {
	case err != nil:
		return err
	case st.Size() != l.opened.size:
		return fmt.Errorf("it had %d bytes and has %d", l.opened.size, st.Size())
	case stampTime(st.ModTime()) != l.opened.modified:
		return fmt.Errorf("its modification time changed from %s to %s", l.opened.modified, stampTime(st.ModTime()))
	}
	return nil
}

// movedError reports that a split's file has been moved, deleted or modified.
type movedError struct{ error }

func (e *movedError) Unwrap() error { return e.error }

// causeOf returns the failed request that caused a decoder error, or else err. Decoders would
// otherwise report a bucket outage as a corrupt file.
func causeOf(in input, err error) error {
	if o, ok := in.(*objectInput); ok && err != nil && o.failed != nil {
		return o.failed
	}
	return err
}

// noMatchError reports that the folder or bucket exists, but no file matches the pattern.
type noMatchError struct{ error }

// Unwrap returns connectors.ErrNoInput, because files may still arrive.
func (*noMatchError) Unwrap() error { return connectors.ErrNoInput }

// globs are the characters that make a name a pattern.
const globs = "*?[{"

// Objects are read through a small LRU block cache, because decoders seek back and forth. Long
// reads of large objects bypass it: interleaved column reads would thrash the cache.
const (
	blockBytes        = 4 << 20
	cachedBlocks      = 2
	uncachedReadBytes = 128 << 10
)

// objectInput reads one version of an object using conditional range requests.
type objectInput struct {
	io.ReadSeeker
	bucket    objstore.Bucket
	key       string
	opened    version
	blocks    []block // most recently used last
	gone      error   // set if the object has been replaced or deleted
	failed    error   // the last request that failed
	blockSize int64
}

type block struct {
	at   int64
	data []byte
}

// openBucket opens the bucket of a source's URL, without its prefix.
func openBucket(ctx context.Context, url string) (objstore.Bucket, error) {
	root, _ := bucketurl.Split(url)
	b, err := bucketurl.Open(ctx, root)
	if err == nil {
		objstore.ForeignKeys(b)
	}
	return b, err
}

func (s Source) openObject(ctx context.Context, location string) (input, error) {
	_, rest, _ := strings.Cut(location, "://")
	_, key, _ := strings.Cut(rest, "/")
	ctx = context.WithoutCancel(ctx)
	b, err := openBucket(ctx, s.URL)
	if err != nil {
		return nil, err
	}
	size, v, err := b.Stat(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		err = sabot.WithKind(sabot.Invalid, &movedError{fmt.Errorf("no such object: %s", key)})
	} else if err != nil {
		err = fmt.Errorf("open input %s: %w", location, err)
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	o := &objectInput{bucket: b, key: key, opened: version{size: size, tag: string(v)}, blockSize: blockBytes}
	o.ReadSeeker = io.NewSectionReader(cachedObject{o}, 0, size)
	return o, nil
}

func (o *objectInput) Size() int64 { return o.opened.size }

func (o *objectInput) stamp() version { return o.opened }

func (o *objectInput) changed() error { return o.gone }

func (o *objectInput) Close() error {
	o.blocks = nil // the engine may retain a closed reader
	return o.bucket.Close()
}

// ReadAt implements io.ReaderAt.
func (o *objectInput) ReadAt(p []byte, off int64) (n int, err error) {
	if len(p) < uncachedReadBytes || o.opened.size <= cachedBlocks*blockBytes || off >= o.opened.size {
		return o.readBlocks(p, off)
	}
	data, err := o.get(off, int64(len(p)))
	if n = copy(p, data); n < len(p) && err == nil {
		err = io.EOF
	}
	return n, err
}

func (o *objectInput) readBlocks(p []byte, off int64) (n int, err error) {
	for n < len(p) && off+int64(n) < o.opened.size {
		b, err := o.block((off + int64(n)) / o.blockSize * o.blockSize)
		if err != nil {
			return n, err
		}
		n += copy(p[n:], b.data[off+int64(n)-b.at:])
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// get reads up to n bytes of the version that was opened.
func (o *objectInput) get(at, n int64) ([]byte, error) {
	n = min(n, o.opened.size-at)
	data, err := o.bucket.GetRangeIf(context.Background(), o.key, at, n, objstore.Version(o.opened.tag))
	if errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrNotFound) {
		err = &movedError{err}
		o.gone = err
	}
	if err != nil {
		o.failed = err
	}
	return data, err
}

// block returns the block that starts at an offset, fetching it on a cache miss.
func (o *objectInput) block(at int64) (block, error) {
	if i := slices.IndexFunc(o.blocks, func(b block) bool { return b.at == at }); i >= 0 {
		b := o.blocks[i]
		o.blocks = append(slices.Delete(o.blocks, i, i+1), b)
		return b, nil
	}
	data, err := o.get(at, o.blockSize)
	if err != nil {
		return block{}, err
	}
	if len(o.blocks) == cachedBlocks {
		o.blocks = slices.Delete(o.blocks, 0, 1)
	}
	o.blocks = append(o.blocks, block{at, data})
	return o.blocks[len(o.blocks)-1], nil
}

// cachedObject always reads through the block cache, which suits sequential access.
type cachedObject struct{ *objectInput }

func (o cachedObject) ReadAt(p []byte, off int64) (int, error) { return o.readBlocks(p, off) }
