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

// input is an open file, which may be local or an object in a bucket.
type input interface {
	io.Reader
	io.ReaderAt
	io.Seeker
	io.Closer
	Size() int64
	// stamp returns the version of the content at the time of opening, without reading the content.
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

// withQuery adds the query parameters of the source's URL to the id of an object, which has none.
func withQuery(id, url string) string {
	if _, query, ok := strings.Cut(url, "?"); ok && remote(id) {
		return id + "?" + query
	}
	return id
}

// openInput opens a location.
func openInput(ctx context.Context, location string) (input, error) {
	if remote(location) {
		return openObject(ctx, location)
	}
	f, err := os.Open(location)
	if errors.Is(err, fs.ErrNotExist) {
		err = &movedError{err}
	}
	if err != nil {
		return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("open input: %w", err))
	}
	in := &localInput{File: f}
	if err := in.open(); err != nil {
		f.Close()
		return nil, fmt.Errorf("open input %s: %w", location, err)
	}
	return in, nil
}

// localInput is a file in a file system.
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

// localStamp returns the part of a version that the file system keeps.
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
		return fmt.Errorf("its time was %s and is %s", l.opened.modified, stampTime(st.ModTime()))
	}
	return nil
}

// movedError reports that a location no longer has the file of a split.
type movedError struct{ error }

func (e *movedError) Unwrap() error { return e.error }

// causeOf returns the failed request behind a decoder's error, if there is one. Decoders would report
// an outage of the bucket as a damaged file.
func causeOf(in input, err error) error {
	if o, ok := in.(*objectInput); ok && err != nil && o.failed != nil {
		return o.failed
	}
	return err
}

// noMatchError reports that a pattern matches nothing, although the place exists.
type noMatchError struct{ error }

// Unwrap returns connectors.ErrNoInput: files may follow.
func (*noMatchError) Unwrap() error { return connectors.ErrNoInput }

// globs are the characters that make a name a pattern.
const globs = "*?[{"

// Objects are read in blocks. The last two are cached, because file formats read back and forth.
// Long reads from larger objects bypass the cache: columns that are read side by side would
// otherwise evict each other's blocks.
const (
	blockBytes = 4 << 20
	keptBlocks = 2
	ownRequest = 128 << 10
)

// objectInput is an object that is being read.
type objectInput struct {
	bucket    objstore.Bucket
	key       string
	opened    version
	pos       int64
	blocks    []block // the most recently used one last
	gone      error   // set if the object has been replaced or deleted
	failed    error   // the last request that failed
	blockSize int64
}

type block struct {
	at   int64
	data []byte
}

func openObject(ctx context.Context, location string) (input, error) {
	root, key := bucketurl.Split(location)
	ctx = context.WithoutCancel(ctx)
	b, err := bucketurl.Open(ctx, root)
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
	return &objectInput{bucket: b, key: key, opened: version{size: size, tag: string(v)}, blockSize: blockBytes}, nil
}

func (o *objectInput) Size() int64 { return o.opened.size }

func (o *objectInput) stamp() version { return o.opened }

func (o *objectInput) changed() error { return o.gone }

func (o *objectInput) Close() error {
	o.blocks = nil // the engine may keep the reader of a file that it has read
	return o.bucket.Close()
}

// ReadAt implements io.ReaderAt.
func (o *objectInput) ReadAt(p []byte, off int64) (n int, err error) {
	if len(p) < ownRequest || o.opened.size <= keptBlocks*blockBytes || off >= o.opened.size {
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

// block returns the block that begins at an offset.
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
	if len(o.blocks) == keptBlocks {
		o.blocks = slices.Delete(o.blocks, 0, 1)
	}
	o.blocks = append(o.blocks, block{at, data})
	return o.blocks[len(o.blocks)-1], nil
}

// Read implements io.Reader.
func (o *objectInput) Read(p []byte) (int, error) {
	n, err := o.readBlocks(p, o.pos)
	o.pos += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

// Seek implements io.Seeker.
func (o *objectInput) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += o.pos
	case io.SeekEnd:
		offset += o.opened.size
	}
	if offset < 0 {
		return 0, fmt.Errorf("seek to %d in %s", offset, o.key)
	}
	o.pos = offset
	return offset, nil
}
