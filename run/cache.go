package run

import (
	"os"
	"path/filepath"

	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore/diskcache"
	"github.com/sabot-stream/sabot/objstore/fetch"
)

// maxCache caps the default size of the disk cache.
const maxCache = 10 << 30

// openFetcher sets up state reads from the bucket. The caller must call done.
func (r *jobProcess) openFetcher() (done func()) {
	cache := r.openCache()
	r.fetch = fetch.New(r.bucket, fetch.Options{Cache: cache, Clock: r.opt.Clock})
	if r.telemetry != nil {
		r.telemetry.RegisterFetch(r.fetch.Stats)
	}
	return func() {
		r.fetch.Close()
		if r.opt.onFetched != nil {
			r.opt.onFetched(r.fetch.Stats())
		}
		if cache != nil {
			if err := cache.Close(); err != nil {
				r.opt.Log.Warn("close the disk cache", "error", err)
			}
		}
	}
}

// openCache opens the disk cache if CacheDir is set or the bucket is remote. The cache is optional,
// so errors are logged and nil is returned.
func (r *jobProcess) openCache() *diskcache.Cache {
	dir, size := r.opt.CacheDir, r.opt.CacheSize
	// A local bucket is already on disk, so by default a cache would only duplicate it.
	if size < 0 || (dir == "" && !r.bucket.Limits().Remote) {
		return nil
	}
	without := func(err error) *diskcache.Cache {
		r.opt.Log.Warn("running without a disk cache; use another --cache-dir, or disable it with --cache-size=0",
			"error", err)
		return nil
	}
	if dir == "" {
		base, err := os.UserCacheDir()
		if err != nil {
			return without(err)
		}
		dir = filepath.Join(base, "sabot")
	}
	if size == 0 {
		free, err := diskcache.DefaultSize(dir)
		if err != nil {
			return without(err)
		}
		size = min(maxCache, free)
	}
	// Cached pages outlive the process. The bucket's identity keeps them apart from the pages of
	// other buckets, whose objects may have the same names.
	c, err := diskcache.Open(dir, diskcache.Options{
		Bytes:    size,
		Bucket:   startup.BucketIdentity(r.opt.Bucket),
		Clock:    r.opt.Clock,
		OpenFile: r.opt.cacheFile,
	})
	if err != nil {
		return without(err)
	}
	s := c.Stats()
	r.opt.Log.Info("using a disk cache", "folder", c.Dir(), "bytes", size, "pages", s.Found, "opened_in", s.Opening)
	return c
}
