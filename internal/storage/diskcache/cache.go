package diskcache

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// DefaultPageSize is the page size if Options.PageSize is 0.
const DefaultPageSize = 64 << 10

// Overhead is the approximate memory cost of a page, in bytes.
const Overhead = 100

// growPause is how long the cache stops growing after a failed write, which usually means a full
// disk.
const growPause = time.Minute

// Options configure a cache. Bytes and Bucket are required.
type Options struct {
	Bytes    int64       // maximum size of index and pages on disk, for this process
	Bucket   string      // identifies the bucket; pages of other buckets are never returned
	PageSize int         // bytes, a multiple of 4096; DefaultPageSize when 0
	Clock    clock.Clock // nil: the wall clock
	// OpenFile opens a file of the cache for reading and writing and creates it if necessary. Tests
	// use it to inject failures. Nil: os.OpenFile.
	OpenFile func(path string) (File, error)
}

// File is a file of the cache.
type File interface {
	ReadAt(b []byte, off int64) (int, error)
	WriteAt(b []byte, off int64) (int, error)
	Stat() (os.FileInfo, error)
	Truncate(size int64) error
	Close() error
}

// Stats counts the operations of a cache since it was opened.
type Stats struct {
	Hits, Misses  int64         // calls of Get
	Corrupt       int64         // misses because a page was unreadable or failed its checksum
	Puts, Evicted int64         // pages
	Failed        int64         // puts that failed on disk, or found every slot in use
	Pages         int64         // pages in the cache now
	Found         int64         // pages found when the cache was opened
	Opening       time.Duration // duration of Open
}

// Cache is a cache of pages on disk. It is safe for concurrent use.
type Cache struct {
	opt    Options
	folder *folder
	index  File
	pages  File

	mu            sync.RWMutex
	slots         slots
	noGrowthUntil time.Time // the cache does not grow before this time
	cleared       int       // number of calls of Clear
	closed        bool
	inFlight      sync.WaitGroup // calls that are using the files

	hits, misses, corrupt, puts, evicted, failed atomic.Int64
	found                                        int64
	opening                                      time.Duration
}

// Open locks an unused cache folder under dir until Close, and reuses the pages that an earlier
// process left there. It returns an error if the options are invalid or the folder is unusable.
func Open(dir string, o Options) (*Cache, error) {
	if o.PageSize == 0 {
		o.PageSize = DefaultPageSize
	}
	if o.Clock == nil {
		o.Clock = clock.Real()
	}
	if o.OpenFile == nil {
		o.OpenFile = func(path string) (File, error) { return os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600) }
	}
	// The budget covers the index too, so each page also costs one header.
	fits := (o.Bytes - superSize) / int64(o.PageSize+headerSize)
	switch {
	case o.PageSize < 4096 || o.PageSize%4096 != 0 || o.PageSize > 1<<30:
		return nil, base.WithKind(base.Invalid,
			fmt.Errorf("open disk cache %s: pages of %d bytes; the page size must be a multiple of 4096",
				dir, o.PageSize))
	case fits < 1 || fits > 1<<31:
		return nil, base.WithKind(base.Invalid,
			fmt.Errorf("open disk cache %s: %d bytes; they must hold at least one page of %d, and at most %d",
				dir, o.Bytes, o.PageSize, int64(1<<31)))
	}
	began := o.Clock.Now()
	// Sweep before claiming, because sweep skips locked folders and load marks the folder as used.
	sweep(dir, began)
	f, err := claim(dir, o.Bucket)
	if err != nil {
		return nil, fmt.Errorf("open disk cache %s: %w", dir, err)
	}
	c := &Cache{
		opt:    o,
		folder: f,
		slots:  slots{capacity: int(fits), index: map[pageID]uint32{}, free: int(fits) - 1, hand: int(fits) - 1},
	}
	// Loading may truncate the files, which is safe only while the folder is locked.
	if err := c.load(began); err != nil {
		return nil, errors.Join(fmt.Errorf("open disk cache %s: %w", f.path, err), f.lock.Close())
	}
	c.found, c.opening = int64(c.slots.used), o.Clock.Now().Sub(began)
	return c, nil
}

// load opens the files, truncates them to the budget and reads the index.
func (c *Cache) load(now time.Time) (err error) {
	if c.index, err = c.opt.OpenFile(filepath.Join(c.folder.path, "index")); err != nil {
		return err
	}
	if c.pages, err = c.opt.OpenFile(filepath.Join(c.folder.path, "pages")); err != nil {
		return errors.Join(err, c.index.Close())
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.index.Close(), c.pages.Close())
		}
	}()
	// The lock file's mtime records the last use, for sweep.
	if err := os.Chtimes(c.folder.lock.Name(), now, now); err != nil {
		return err
	}
	// The budget may have shrunk since the previous process.
	size, err := c.fit(c.pages, int64(c.slots.capacity)*int64(c.opt.PageSize))
	if err != nil {
		return err
	}
	held := size
	c.slots.high = int(held / int64(c.opt.PageSize))
	size, err = c.fit(c.index, superSize+headerSize*int64(c.slots.capacity))
	if err != nil {
		return err
	}
	index := make([]byte, size)
	if n, _ := c.index.ReadAt(index, 0); int64(n) < size || !readable(index, c.opt.Bucket, c.opt.PageSize) {
		return c.begin() // also if the index cannot be read
	}
	most := min(c.slots.capacity, int(size-superSize)/headerSize)
	c.slots.index = make(map[pageID]uint32, most)
	// Load every valid entry whose page lies within the pages file. Extending a partial page leaves
	// its old entry on disk, so a page may appear twice. The longer copy wins.
	for i := range most {
		h, ok := decodeHeader(index[superSize+i*headerSize:][:headerSize], c.opt.PageSize)
		if !ok || int64(i)*int64(c.opt.PageSize)+int64(h.n) > held {
			continue
		}
		if was, twice := c.slots.find(h.id()); twice {
			if c.slots.at(was).n >= h.n {
				continue
			}
			c.slots.drop(was)
		}
		c.slots.fill(i, &h)
	}
	return nil
}

// fit truncates a file to at most the given size and returns its new size.
func (c *Cache) fit(f File, most int64) (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if st.Size() <= most {
		return st.Size(), nil
	}
	return most, f.Truncate(most)
}

// begin starts an empty index.
func (c *Cache) begin() error {
	if err := c.index.Truncate(0); err != nil {
		return err
	}
	if _, err := c.index.WriteAt(superblock(c.opt.Bucket, c.opt.PageSize), 0); err != nil {
		c.noGrowthUntil = c.opt.Clock.Now().Add(growPause) // the next process will start empty
	}
	return nil
}

// PageSize returns the size of a whole page in bytes.
func (c *Cache) PageSize() int { return c.opt.PageSize }

// Bytes returns the maximum size of the cache on disk.
func (c *Cache) Bytes() int64 { return c.opt.Bytes }

// Dir returns the folder of this process.
func (c *Cache) Dir() string { return c.folder.path }

// Has reports whether the index lists at least the first n bytes of a page. Get may still miss.
func (c *Cache) Has(key string, page int64, n int) bool { return c.has(key, page, n, false) }

// Retain is like Has for a page that will be read soon. It counts as a hit for eviction.
func (c *Cache) Retain(key string, page int64, n int) bool { return c.has(key, page, n, true) }

func (c *Cache) has(key string, page int64, n int, hit bool) bool {
	h := header{key: xxh3.HashString128(key), page: uint64(page)}
	c.mu.RLock()
	defer c.mu.RUnlock()
	i, ok := c.slots.find(h.id())
	if ok && hit {
		c.slots.at(i).hit.Store(true)
	}
	return ok && int(c.slots.at(i).n) >= n && !c.closed
}

// Get copies the cached prefix of a page into dst and returns its length. It misses if dst is too
// short. After a miss, the contents of dst are undefined.
func (c *Cache) Get(key string, page int64, dst []byte) (n int, ok bool) {
	h := header{key: xxh3.HashString128(key), page: uint64(page)}
	id := h.id()
	c.mu.RLock()
	i, ok := c.slots.find(id)
	if !ok || int(c.slots.at(i).n) > len(dst) || c.closed {
		c.mu.RUnlock()
		c.misses.Add(1)
		return 0, false
	}
	s := c.slots.at(i)
	s.pins.Add(1)
	if !s.hit.Load() {
		s.hit.Store(true)
	}
	h.n, h.crc = s.n, s.crc
	c.inFlight.Add(1)
	c.mu.RUnlock()

	got, _ := c.pages.ReadAt(dst[:h.n], int64(i)*int64(c.opt.PageSize)) // an error shows as a short read
	whole := got == int(h.n) && h.checksum(dst[:h.n]) == h.crc
	c.inFlight.Done()
	if !whole {
		c.dropCorrupt(i, id)
		return 0, false
	}
	s.pins.Add(-1)
	c.hits.Add(1)
	return int(h.n), true
}

// dropCorrupt drops a page that failed its checksum, and releases the caller's pin.
func (c *Cache) dropCorrupt(i int, id pageID) {
	c.corrupt.Add(1)
	c.misses.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.slots.at(i); s.id == id { // otherwise another caller has already dropped it
		c.slots.drop(i)
	}
	c.slots.at(i).pins.Add(-1)
}

// Put caches a page or a prefix of it, on a best-effort basis. data must have 1 to PageSize bytes,
// and is not retained.
func (c *Cache) Put(key string, page int64, data []byte) {
	h := header{key: xxh3.HashString128(key), page: uint64(page), n: uint32(len(data))}
	i, cleared := c.reserve(&h)
	if i < 0 {
		return
	}
	defer c.inFlight.Done()
	// Write without the lock. The pin keeps the slot from being reused.
	h.crc = h.checksum(data)
	var enc [headerSize]byte
	h.encode(&enc)
	_, err := c.pages.WriteAt(data, int64(i)*int64(c.opt.PageSize))
	if err == nil {
		_, err = c.index.WriteAt(enc[:], superSize+int64(i)*headerSize)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots.at(i).pins.Add(-1)
	if err != nil {
		c.failed.Add(1)
		c.noGrowthUntil = c.opt.Clock.Now().Add(growPause)
		return
	}
	if was, ok := c.slots.find(h.id()); ok { // a concurrent Put, or a shorter prefix
		if c.slots.at(was).n >= h.n {
			return
		}
		c.slots.drop(was)
	}
	if c.cleared != cleared {
		// A page from before Clear must not reappear after a restart.
		_, _ = c.index.WriteAt(make([]byte, headerSize),
			superSize+int64(i)*headerSize)
		return
	}
	c.slots.fill(i, &h)
	c.puts.Add(1)
}

// reserve pins a slot for a page. It returns -1 if the page is already cached or cannot be cached.
// Otherwise the caller must call inFlight.Done when it has written the page.
func (c *Cache) reserve(h *header) (i, cleared int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.n == 0 || int(h.n) > c.opt.PageSize || c.closed {
		return -1, 0
	}
	if was, ok := c.slots.find(h.id()); ok && c.slots.at(was).n >= h.n {
		return -1, 0
	}
	i, evicted := c.slots.take(c.noGrowthUntil.IsZero() || !c.opt.Clock.Now().Before(c.noGrowthUntil))
	if i < 0 {
		c.failed.Add(1)
		return -1, 0
	}
	if evicted {
		c.evicted.Add(1)
	}
	c.inFlight.Add(1)
	return i, c.cleared
}

// Drop removes a page from the cache.
func (c *Cache) Drop(key string, page int64) {
	h := header{key: xxh3.HashString128(key), page: uint64(page)}
	c.mu.Lock()
	i, ok := c.slots.find(h.id())
	if ok {
		c.slots.drop(i)
		c.inFlight.Add(1)
	}
	c.mu.Unlock()
	if ok {
		c.erase(i)
	}
}

// erase clears the index entry of slot i on disk, so that the next process finds no page there,
// unless the slot is in use again.
func (c *Cache) erase(i int) {
	defer c.inFlight.Done()
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.slots.at(i); !s.used && s.pins.Load() == 0 {
		if _, err := c.index.WriteAt(make([]byte, headerSize), superSize+int64(i)*headerSize); err != nil {
			c.failed.Add(1)
		}
	}
}

// Clear removes all pages and returns their number.
func (c *Cache) Clear() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.slots.used
	if c.closed {
		return 0
	}
	for _, i := range c.slots.index {
		c.slots.drop(int(i))
	}
	c.cleared++
	if err := c.begin(); err != nil {
		c.failed.Add(1)
	}
	return n
}

// Stats returns the counters of the cache.
func (c *Cache) Stats() Stats {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return Stats{
		Hits:    c.hits.Load(),
		Misses:  c.misses.Load(),
		Corrupt: c.corrupt.Load(),
		Puts:    c.puts.Load(),
		Evicted: c.evicted.Load(),
		Failed:  c.failed.Load(),
		Pages:   int64(c.slots.used),
		Found:   c.found,
		Opening: c.opening,
	}
}

// Close releases the folder. Its pages remain for the next process.
func (c *Cache) Close() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil
	}
	c.closed = true
	c.mu.Unlock()
	c.inFlight.Wait()
	return errors.Join(c.index.Close(), c.pages.Close(), c.folder.lock.Close())
}
