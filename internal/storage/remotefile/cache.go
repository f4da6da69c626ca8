package remotefile

import (
	"container/list"
	"context"
	"runtime/debug"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// maxCacheBytes limits a Cache, unless a sixteenth of the memory limit is less.
	maxCacheBytes = 32 << 20
	// entryBytes estimates the memory of an entry apart from its content.
	entryBytes = 1 << 10
	// lifetime is how long an entry waits for its reader, which may be in another process.
	lifetime = time.Minute
)

// Object is what has been downloaded of one version of an object.
type Object struct {
	Size    int64
	Version objstore.Version
	Listed  string // identifies the listing's entry that led to the download; may be empty
	Parts   []Part
}

// IsWhole reports whether the object has been downloaded completely.
func (o Object) IsWhole() bool { return len(o.Parts) == 1 && int64(len(o.Parts[0].Data)) == o.Size }

// Cache holds objects between the passes that fingerprint them, infer their schema and read their
// rows. Each pass takes the objects in the same order, so a full cache refuses new objects:
// evicting the oldest would leave no hits at all.
//
// The zero value is ready to use. It is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	entries map[string]*list.Element
	byAge   list.List // of *entry, oldest first
	bytes   int64
}

type entry struct {
	Object
	url     string
	bytes   int64
	expires time.Time
}

type cacheKey struct{}

// WithCache returns a context with a new Cache. It is for a job or a statement, whose calls of a
// source share no other state.
func WithCache(ctx context.Context) context.Context {
	return context.WithValue(ctx, cacheKey{}, new(Cache))
}

// CacheOf returns the cache of a context, or else a new one.
func CacheOf(ctx context.Context) *Cache {
	if c, ok := ctx.Value(cacheKey{}).(*Cache); ok {
		return c
	}
	return new(Cache)
}

// Get returns the object at a URL. The caller must check that it is the wanted version.
func (c *Cache) Get(url string) (Object, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()
	if e := c.entries[url]; e != nil {
		return e.Value.(*entry).Object, true
	}
	return Object{}, false
}

// Put replaces the object at a URL, if there is room for it.
func (c *Cache) Put(url string, o Object) {
	e := &entry{Object: o, url: url, bytes: entryBytes, expires: clock.Real().Now().Add(lifetime)}
	for _, part := range o.Parts {
		e.bytes += int64(cap(part.Data))
	}
	limit := min(maxCacheBytes, debug.SetMemoryLimit(-1)/16) // the engine derives that limit from --memory
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()
	c.remove(url)
	if c.bytes+e.bytes > limit {
		return
	}
	if c.entries == nil {
		c.entries = map[string]*list.Element{}
	}
	c.entries[url] = c.byAge.PushBack(e)
	c.bytes += e.bytes
}

// Remove makes room once an object has been read.
func (c *Cache) Remove(url string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(url)
}

func (c *Cache) remove(url string) {
	if e := c.entries[url]; e != nil {
		c.bytes -= c.byAge.Remove(e).(*entry).bytes
		delete(c.entries, url)
	}
}

func (c *Cache) expire() {
	for now := clock.Real().Now(); c.byAge.Len() > 0; {
		oldest := c.byAge.Front().Value.(*entry)
		if now.Before(oldest.expires) {
			return
		}
		c.remove(oldest.url)
	}
}
