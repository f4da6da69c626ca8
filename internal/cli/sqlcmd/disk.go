package sqlcmd

import (
	"github.com/dustin/go-humanize"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/storage/diskcache"
)

// cacheLimit returns --cache-size for openDisk.
func (f Flags) cacheLimit() (int64, error) {
	if f.CacheSize == "auto" || f.CacheSize == "" {
		return 0, nil
	}
	bytes, err := humanize.ParseBytes(f.CacheSize)
	switch {
	case err != nil || int64(bytes) < 0:
		return 0, usage("--cache-size: %q is not a size such as 20GiB", f.CacheSize)
	case bytes == 0:
		return -1, nil
	}
	return int64(bytes), nil
}

// openDisk gives a server a disk cache if its bucket, which has the given URL, is remote. A size of 0
// selects the default, and a negative size disables the cache.
func openDisk(opt *session.Options, url, dir string, size int64) (closeDisk func()) {
	if size < 0 || opt.Bucket == nil || !opt.Bucket.Limits().Remote {
		return func() {}
	}
	// With the same name, a server and a worker could get each other's pages after a restart.
	disk, err := diskcache.OpenWithDefaults(dir, diskcache.Options{Bytes: size, Bucket: url + " (SQL)"})
	if err != nil {
		opt.Log.Warn("serving without a disk cache; use another --cache-dir, or disable it with --cache-size=0",
			"error", err)
		return func() {}
	}
	opt.Disk = disk
	return func() { _ = disk.Close() } // Its pages can be fetched again.
}
