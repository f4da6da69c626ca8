package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstore"
)

// storage reads and writes the objects of a job. Any goroutine may use it.
type storage struct {
	bucket  objstore.Bucket
	fetcher *fetch.Fetcher // reads packs
	paths   checkpoint.Paths
	clock   clock.Clock
	log     *slog.Logger
	retries *retryTracker
	written atomic.Int64 // bytes
}

// newPack returns the key of a new pack for checkpoint n.
func (s *storage) newPack(term, n uint64) string { return s.paths.Pack(term, n, s.clock.Random(8)) }

// putPack writes a pack like put, and through to the disk cache, because lanes and compactions will read it.
func (s *storage) putPack(ctx context.Context, key string, body objstore.Pieces) error {
	var caching sync.WaitGroup
	defer caching.Wait()
	caching.Go(func() { s.fetcher.Keep(key, body) })
	return s.put(objstore.WithUniqueKeys(ctx), key, body)
}

// put writes an object and retries until it succeeds, the context ends, or the request is invalid.
func (s *storage) put(ctx context.Context, key string, body objstore.Pieces) error {
	t := retryState{of: s.retries}
	defer t.over()
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, 5*time.Second) {
		err := objstore.PutPieces(ctx, s.bucket, key, body)
		switch {
		case err == nil:
			s.written.Add(int64(body.Len()))
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case base.KindOf(err) == base.Invalid:
			return err // the error names the key
		}
		t.failed(s.clock.Now(), fmt.Errorf("write %s: %w", key, err))
		s.log.Warn("write failed, retrying", "key", key, "bytes", body.Len(), "wait", wait, "error", err)
		if err := s.clock.Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// GetRange reads part of a committed object from the bucket.
func (s *storage) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	b, err := s.bucket.GetRange(ctx, key, off, n)
	return b, readFailed(key, off, checkpoint.ExplainShortRead(ctx, s.bucket, key, off+n, err))
}

// readsAtOnce bounds the sections that one call reads in parallel.
const readsAtOnce = 16

// section reads a section and verifies its checksum.
func (s *storage) section(ctx context.Context, manifest *pb.Manifest, x *pb.Section) ([]byte, error) {
	key := manifest.Objects[x.Object].Key
	b, err := checkpoint.GetRange(ctx, cachedPacks{s}, manifest.Objects[x.Object], x.Offset, x.Length)
	if err != nil {
		if _, ok := errors.AsType[*missingError](err); ok {
			err = base.Damaged(err)
		}
		return nil, fmt.Errorf("output section: %w", err)
	}
	if got := pack.Checksum(b); got != x.Crc {
		s.fetcher.Forget(fetch.Range{Object: key, Off: x.Offset, N: x.Length})
		return nil, base.Damaged(fmt.Errorf(
			"read output section of %s at %d: checksum %08x, want %08x", key, x.Offset, got, x.Crc))
	}
	return b, nil
}

// cachedPacks is a checkpoint.RangeReader that finds this worker's own packs in the disk cache.
type cachedPacks struct{ storage *storage }

func (c cachedPacks) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	return c.storage.scan(ctx).One(objstate.Span{Object: key, Off: off, N: n})
}

// State returns a reader of keyed state.
func (s *storage) State(ctx context.Context) objstate.Fetch {
	return s.download(s.fetcher.Fetch).In(ctx)
}

// StateCache implements lane.Storage.
func (s *storage) StateCache(ctx context.Context) *lane.StateCache {
	if !s.bucket.Limits().Remote {
		return nil
	}
	if s.fetcher.CacheBytes() == 0 {
		return &lane.StateCache{}
	}
	load := func(spans []objstate.Span, limit int64) bool { return s.fetcher.Prefetch(ctx, rangesOf(spans), limit) }
	return &lane.StateCache{Load: load, Bytes: s.fetcher.CacheBytes(), PageBytes: s.fetcher.PageBytes()}
}

// scan returns a reader for bytes that will not be read again and need not be cached.
func (s *storage) scan(ctx context.Context) objstate.Fetch { return s.download(s.fetcher.Scan).In(ctx) }

// ReadAhead implements lane.Storage.
func (s *storage) ReadAhead(ctx context.Context) func() (*readahead.Reader, objstate.Download) {
	if !s.bucket.Limits().Remote {
		return nil
	}
	return func() (*readahead.Reader, objstate.Download) { return readahead.New(ctx), s.download(s.fetcher.Fetch) }
}

// Opener implements lane.Storage.
func (s *storage) Opener(ctx context.Context) func(object string) (objstore.ObjectReader, error) {
	o := objstore.OpenerOf(s.bucket)
	if o == nil {
		return nil
	}
	return func(object string) (objstore.ObjectReader, error) {
		f, err := o.OpenObject(ctx, object)
		return f, readFailed(object, 0, err)
	}
}

func rangesOf(spans []objstate.Span) []fetch.Range {
	ranges := make([]fetch.Range, len(spans))
	for i, x := range spans {
		ranges[i] = fetch.Range{Object: x.Object, Off: x.Off, N: x.N, Size: x.Size}
	}
	return ranges
}

// download adapts a method of the fetcher to objstate.
func (s *storage) download(read func(context.Context, []fetch.Range) ([][]byte, error)) objstate.Download {
	return func(ctx context.Context, spans []objstate.Span) ([][]byte, error) {
		b, err := read(ctx, rangesOf(spans))
		failed, ok := errors.AsType[*fetch.Error](err)
		if !ok {
			return b, err
		}
		// The fetcher may read beyond the spans, up to the size of their object.
		size := int64(0)
		for _, x := range spans {
			if x.Object == failed.Object {
				size = max(size, x.Size, x.Off+x.N)
			}
		}
		err = checkpoint.ExplainShortRead(ctx, s.bucket, failed.Object, size, failed.Err)
		return nil, readFailed(failed.Object, failed.Off, err)
	}
}

// forget evicts segments from the disk cache if err is Corrupt, so that a retry reads the bucket.
func (s *storage) forget(err error, refs []objstate.Ref) {
	if base.KindOf(err) != base.Corrupt {
		return
	}
	for _, r := range refs {
		s.fetcher.Forget(fetch.Range{Object: r.Object, Off: r.Offset, N: r.Length})
	}
}

// forgetPages empties the disk cache, and reports whether there was anything in it.
func (s *storage) forgetPages() bool { return s.fetcher.ForgetAll() }

// missingError reports that a referenced object does not exist.
type missingError struct {
	key string
	err error
}

func (e *missingError) Error() string { return e.err.Error() }

func (e *missingError) Unwrap() error { return e.err }

// readFailed adds the object and offset to the error of a read. It returns nil if err is nil.
func readFailed(key string, off int64, err error) error {
	if errors.Is(err, objstore.ErrNotFound) {
		err = &missingError{key, err}
	}
	if err != nil {
		return fmt.Errorf("read %s at %d: %w", key, off, err)
	}
	return nil
}

// checkMissing rereads CURRENT to classify a missing object. A newer term means Fenced, and an
// object that is no longer referenced means Retry. Otherwise the data is lost, and it returns err.
func (s *storage) checkMissing(ctx context.Context, manifest *pb.Manifest, gone *missingError, err error) error {
	now, _, readErr := checkpoint.Store{Bucket: s.bucket, Paths: s.paths, Clock: s.clock}.ReadBare(ctx)
	switch {
	case readErr != nil:
		return errors.Join(err, readErr)
	case now.Term > manifest.Term:
		return base.WithKind(base.Fenced, fmt.Errorf(
			"another process has taken the job over (term %d, ours is %d): %w", now.Term, manifest.Term, err))
	case !slices.ContainsFunc(now.Objects, func(o *pb.Object) bool { return o.Key == gone.key }):
		return base.WithKind(base.Retry, fmt.Errorf("checkpoint %d no longer names it: %w", now.Epoch, err))
	}
	return err
}
