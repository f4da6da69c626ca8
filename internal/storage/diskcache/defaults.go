package diskcache

import (
	"os"
	"path/filepath"
)

// maxDefaultBytes caps the default size of a cache.
const maxDefaultBytes = 10 << 30

// OpenWithDefaults is like Open, but an empty dir means the user's cache folder, and a size of 0 a
// quarter of the free space, up to 10 GiB.
func OpenWithDefaults(dir string, o Options) (*Cache, error) {
	if dir == "" {
		base, err := os.UserCacheDir()
		if err != nil {
			return nil, err
		}
		dir = filepath.Join(base, "sabot")
	}
	if o.Bytes == 0 {
		free, err := Available(dir)
		if err != nil {
			return nil, err
		}
		o.Bytes = min(maxDefaultBytes, free/4)
	}
	return Open(dir, o)
}
