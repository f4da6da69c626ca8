package node

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/objstore"
)

// maxCache caps the default size of the disk cache.
const maxCache = 10 << 30

// openCache opens the disk cache if CacheDir is set or the bucket is remote. The cache is optional,
// so errors are logged and nil is returned.
func openCache(p Process, e Execution, bucket objstore.Bucket) *diskcache.Cache {
	dir, size := e.CacheDir, e.CacheSize
	// A local bucket is already on disk, so by default a cache would only duplicate it.
	if size < 0 || (dir == "" && !bucket.Limits().Remote) {
		return nil
	}
	without := func(err error) *diskcache.Cache {
		p.Log.Warn("running without a disk cache; use another --cache-dir, or disable it with --cache-size=0",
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
		free, err := diskcache.Available(dir)
		if err != nil {
			return without(err)
		}
		size = min(maxCache, free/4)
	}
	// Cached pages outlive the process. The bucket's identity keeps them apart from the pages of
	// other buckets, whose objects may have the same names.
	c, err := diskcache.Open(dir, diskcache.Options{
		Bytes:    size,
		Bucket:   CacheIdentity(p.Bucket),
		Clock:    p.Clock,
		OpenFile: e.CacheFile,
	})
	if err != nil {
		return without(err)
	}
	s := c.Stats()
	p.Log.Info("using a disk cache", "folder", c.Dir(), "bytes", size, "pages", s.Found, "opened_in", s.Opening)
	return c
}

// CacheIdentity returns a name for a bucket that does not depend on the working directory.
func CacheIdentity(url string) string {
	if path, _, _ := strings.Cut(url, "?"); !strings.Contains(path, ":") {
		if abs, err := filepath.Abs(path); err == nil {
			return abs
		}
	}
	return url
}
