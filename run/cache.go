package run

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/memlimit"
	"github.com/sabot-stream/sabot/objstore/diskcache"
	"github.com/sabot-stream/sabot/objstore/fetch"
)

// maxCache caps the default size of the disk cache.
const maxCache = 10 << 30

// byteSize is a flag value in bytes. "auto" is parsed as unsetSize.
type byteSize int64

const unsetSize byteSize = -1

// Decode implements kong.MapperValue. A config file may supply a number instead of a string.
func (s *byteSize) Decode(ctx *kong.DecodeContext) error {
	t, err := ctx.Scan.PopValue("size")
	if err != nil {
		return err
	}
	return s.parse(fmt.Sprint(t.Value))
}

// memorySize is a byteSize that rejects values below 1 MiB, where the unit is probably missing.
type memorySize byteSize

// Decode implements kong.MapperValue.
func (s *memorySize) Decode(ctx *kong.DecodeContext) error {
	var size byteSize
	if err := size.Decode(ctx); err != nil {
		return err
	}
	if size > 0 && size < 1<<20 {
		return fmt.Errorf("%d bytes is less than 1 MiB: add a unit, as in 512MiB", size)
	}
	*s = memorySize(size)
	return nil
}

// parse accepts "auto" or a number with an optional unit, such as 4096, 512MiB or 1.5GB.
func (s *byteSize) parse(text string) error {
	t := strings.TrimSpace(text)
	if t == "auto" {
		*s = unsetSize
		return nil
	}
	number := strings.TrimRight(t, "KMGTBikmgtb ")
	unit, ok := map[string]float64{"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "k": 1 << 10,
		"m": 1 << 20, "g": 1 << 30, "t": 1 << 40,
		"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30,
		"tib": 1 << 40}[strings.ToLower(strings.TrimSpace(t[len(number):]))]
	n, err := strconv.ParseFloat(number, 64)
	if err != nil || !ok || !(n >= 0 && n*unit < 1<<60) {
		return fmt.Errorf("%q is not a valid size: use auto, 0, or a number with a unit, such as 512MiB or 20GB", t)
	}
	*s = byteSize(n * unit)
	return nil
}

// stateFraction is the part of --memory, minus programBytes, that is available to keyed state. The
// rest is for in-flight batches, snapshots, compactions and the garbage collector.
const stateShare = 0.3

// stateMemory returns the budget for keyed state in bytes, or 0 for no limit.
func (o Options) stateMemory() int64 {
	if o.Memory <= 0 {
		return 0
	}
	return max(1, int64(stateShare*float64(max(o.Memory/2, o.Memory-programBytes))))
}

// The Go runtime's limit excludes the mapped binary and a reserve, because the garbage collector
// may overshoot its target.
const (
	programBytes = 56 << 20
	reserveShare = 0.15
)

// largeMemory is the lowest limit at which we enable the GC ballast and huge pages.
const roomyMemory = 1 << 30

// laneMemory is the estimated memory for one lane's batches and buffers.
const laneMemory = 64 << 20

// defaultResources sets the defaults of Memory and Lanes. A process may reach 1.5 times its limit, so
// the default is two thirds of the available memory.
func (o *Options) defaultResources() {
	if o.Memory == 0 && o.autoMemory {
		o.Memory = memlimit.Default()
	}
	if o.Lanes == 0 {
		if o.Lanes = min(256, runtime.GOMAXPROCS(0)); o.Memory > 0 {
			o.Lanes = min(o.Lanes, max(2, int(o.Memory/laneMemory)))
		}
	}
}

// limitMemory configures the Go runtime's memory limit and heap, unless GOMEMLIMIT is set.
func (o Options) boundMemory() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if o.program && (o.Memory <= 0 || o.Memory >= roomyMemory) {
		ballast()
		hugePages()
	}
	if m := float64(o.Memory); m > 0 {
		debug.SetMemoryLimit(int64(max(m/2, min((1-reserveShare)*m, m-programBytes))))
	}
}

// guard returns the watchdog for the memory limit. It returns nil if there is no limit, or if the
// job is embedded in another program, whose allocations it cannot control.
func (o Options) guard() *memlimit.Guard {
	if !o.program || o.Memory <= 0 {
		return nil
	}
	return memlimit.NewGuard(o.Memory, memlimit.Available(), clock.Real())
}

// ballast is a GC ballast: it delays collection until the heap reaches twice ballastBytes. Without
// it, a heap of a few MB is collected many times a second. Its pages are never touched, so they
// never become resident.
var ballast = sync.OnceValue(func() []byte { return make([]byte, ballastBytes) })

const ballastBytes = 32 << 20

// openFetcher sets up state reads from the bucket. The caller must call done.
func (r *localRun) openFetcher() (done func()) {
	cache := r.openCache()
	r.fetch = fetch.New(r.bucket, fetch.Options{Cache: cache, Clock: r.opt.Clock})
	if r.tele != nil {
		r.tele.RegisterFetch(r.fetch.Stats)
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
func (r *localRun) openCache() *diskcache.Cache {
	dir, size := r.opt.CacheDir, r.opt.CacheSize
	if size < 0 || dir == "" && !r.bucket.Limits().Remote {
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
		room, err := diskcache.Room(dir)
		if err != nil {
			return without(err)
		}
		size = min(maxCache, room)
	}
	c, err := diskcache.Open(dir, diskcache.Options{
		Bytes:    size,
		Bucket:   r.bucketIdentity(),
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

// bucketIdentity returns a name for the bucket that does not depend on the working directory.
func (r *localRun) bucketIdentity() string {
	if path, _, _ := strings.Cut(r.opt.Bucket, "?"); !strings.Contains(path, ":") {
		if abs, err := filepath.Abs(path); err == nil {
			return abs
		}
	}
	return r.opt.Bucket
}
