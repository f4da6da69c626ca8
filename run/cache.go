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

// maxCache is the default upper limit of the disk cache.
const maxCache = 10 << 30

// byteSize is a number of bytes on the command line; unsetSize stands for auto.
type byteSize int64

const unsetSize byteSize = -1

// Decode implements kong.MapperValue. In a file, a size may also be a plain number.
func (s *byteSize) Decode(ctx *kong.DecodeContext) error {
	t, err := ctx.Scan.PopValue("size")
	if err != nil {
		return err
	}
	return s.parse(fmt.Sprint(t.Value))
}

// memorySize is a byteSize of at least 1 MiB. Less is a number whose unit was forgotten.
type memorySize byteSize

// Decode implements kong.MapperValue.
func (s *memorySize) Decode(ctx *kong.DecodeContext) error {
	var size byteSize
	if err := size.Decode(ctx); err != nil {
		return err
	}
	if size > 0 && size < 1<<20 {
		return fmt.Errorf("%d bytes are less than 1 MiB: add a unit, as in 512MiB", size)
	}
	*s = memorySize(size)
	return nil
}

// parse accepts a number of bytes with an optional unit, such as 4096, 512MiB or 1.5GB, and auto.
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

// stateShare is the fraction of --memory, less the program's own pages, that keyed state may take.
// The rest is for batches in transit, snapshots, compactions and the garbage collector.
const stateShare = 0.3

// stateMemory returns the limit of keyed state in bytes; 0: no limit.
func (o Options) stateMemory() int64 {
	if o.Memory <= 0 {
		return 0
	}
	return max(1, int64(stateShare*float64(max(o.Memory/2, o.Memory-programBytes))))
}

// The Go runtime gets the memory limit minus the program's own pages and a reserve, because the
// garbage collector may overshoot its target.
const (
	programBytes = 56 << 20
	reserveShare = 0.15
)

// roomyMemory is the limit from which a program spends some memory on speed.
const roomyMemory = 1 << 30

// laneMemory is the part of the limit that each lane needs for its batches and buffers.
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

// boundMemory sets the memory limit of the Go runtime, unless GOMEMLIMIT is set.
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

// guard returns the guard of the memory limit, or nil. A job that is embedded in another program has
// none, because the memory of the process is not its own.
func (o Options) guard() *memlimit.Guard {
	if !o.program || o.Memory <= 0 {
		return nil
	}
	return memlimit.NewGuard(o.Memory, memlimit.Available(), clock.Real())
}

// ballast makes the garbage collector wait until a small heap has grown to twice ballastBytes. Without
// it, a heap of a few MB is collected many times a second. The bytes are never touched, so they take no
// memory.
var ballast = sync.OnceValue(func() []byte { return make([]byte, ballastBytes) })

const ballastBytes = 32 << 20

// openFetcher opens the reader of state in the bucket, with a disk cache if the options ask for
// one. If the cache cannot be opened, the job runs without it.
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

// openCache opens the disk cache if a folder is named or the bucket is remote. It returns nil if
// there is no cache.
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

// bucketIdentity returns a name that distinguishes the bucket from all others that this machine
// has cached pages of.
func (r *localRun) bucketIdentity() string {
	if path, _, _ := strings.Cut(r.opt.Bucket, "?"); !strings.Contains(path, ":") {
		if abs, err := filepath.Abs(path); err == nil {
			return abs
		}
	}
	return r.opt.Bucket
}
