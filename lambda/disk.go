package lambda

import "github.com/sabot-stream/sabot/internal/storage/diskcache"

// maxDisk is the largest disk of a function. Only an emulator has more.
const maxDisk = 10 << 30

// cacheSize returns the default size of the disk cache in dir. A function has its disk to itself,
// so the cache takes three quarters. The rest is for temporary files, such as decompressed input.
func cacheSize(dir string) int64 {
	free, err := diskcache.Available(dir)
	if err != nil {
		return 0 // the engine then reports the same error, and runs without a cache
	}
	return min(free, maxDisk) / 4 * 3
}
