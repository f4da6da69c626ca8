package node

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// By default, only a remote bucket gets a disk cache; --cache-dir and --cache-size override this.
func TestDiskCacheDefaults(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", home)
	for _, c := range []struct {
		what   string
		remote bool
		o      Execution
		under  string // "" if there is no cache
	}{
		{"local", false, Execution{}, ""},
		{"local, with a folder", false, Execution{CacheDir: filepath.Join(home, "mine")}, filepath.Join(home, "mine")},
		{"remote", true, Execution{}, filepath.Join(home, "sabot")},
		{"remote, with a folder", true, Execution{CacheDir: filepath.Join(home, "mine")}, filepath.Join(home, "mine")},
		{"remote, off", true, Execution{CacheSize: -1}, ""},
	} {
		p := Process{Bucket: ".sabot", Clock: clock.Real(), Log: slog.New(slog.DiscardHandler)}
		cache := openCache(p, c.o, place{mem.New(), c.remote})
		if (cache != nil) != (c.under != "") {
			t.Errorf("%s: has a cache: %v", c.what, cache != nil)
		}
		if cache == nil {
			continue
		}
		if rel, err := filepath.Rel(c.under, cache.Dir()); err != nil || !filepath.IsLocal(rel) {
			t.Errorf("%s: the cache is in %s, want it under %s", c.what, cache.Dir(), c.under)
		}
		if n := cache.Bytes(); n > 10<<30 || n < 1 {
			t.Errorf("%s: %d bytes", c.what, n)
		}
		if err := cache.Close(); err != nil {
			t.Error(err)
		}
	}
}

// place is a bucket that may claim to be remote.
type place struct {
	*mem.Bucket
	remote bool
}

func (p place) Limits() objstore.Limits { return objstore.Limits{Private: true, Remote: p.remote} }
