package node

import (
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/objstore"
)

// openCache opens the disk cache if CacheDir is set or the bucket is remote. The cache is optional,
// so errors are logged and nil is returned.
func openCache(p Process, e Execution, bucket objstore.Bucket) *diskcache.Cache {
	dir, size := e.CacheDir, e.CacheSize
	// A local bucket is already on disk, so by default a cache would only duplicate it.
	if size < 0 || (dir == "" && !bucket.Limits().Remote) {
		return nil
	}
	// Cached pages outlive the process. The bucket's identity keeps them apart from the pages of
	// other buckets, whose objects may have the same names.
	c, err := diskcache.OpenWithDefaults(dir, diskcache.Options{
		Bytes:    size,
		Bucket:   CacheIdentity(p.Bucket),
		Clock:    p.Clock,
		OpenFile: e.CacheFile,
	})
	if err != nil {
		p.Log.Warn("running without a disk cache; use another --cache-dir, or disable it with --cache-size=0",
			"error", err)
		return nil
	}
	s := c.Stats()
	p.Log.Info("using a disk cache", "folder", c.Dir(), "bytes", c.Bytes(), "pages", s.Found, "opened_in", s.Opening)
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
