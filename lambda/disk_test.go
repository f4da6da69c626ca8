package lambda

import (
	"testing"

	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/run"
)

func TestCacheTakesMostOfTheDisk(t *testing.T) {
	dir := t.TempDir()
	prepared := func(size int64) int64 {
		f := function{opt: run.Options{CacheDir: dir, CacheSize: size}}
		f.prepare()
		return f.opt.CacheSize
	}
	free, err := diskcache.Available(dir)
	if err != nil {
		t.Fatal(err)
	}
	// Other tests use the disk meanwhile.
	if share := float64(prepared(0)) / float64(min(free, maxDisk)); share < 0.5 || share > 0.95 {
		t.Errorf("the cache takes %.2f of the disk, want three quarters", share)
	}
	for _, size := range []int64{-1, 1 << 20} {
		if got := prepared(size); got != size {
			t.Errorf("the configured size %d has become %d", size, got)
		}
	}
}
