package iceberg

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// fileCache keeps what a sink has read from files, which are immutable. It is safe for concurrent use.
type fileCache struct {
	shared *atomic.Int64 // the bytes that several caches have left for keys; nil if there is only this one

	mu       sync.Mutex
	key      string // describes the key columns
	keys     map[string][]rowkey.Column
	keyBytes map[string]int64
	deletes  map[string]map[string]*roaring64.Bitmap // by delete file and data file; never modified
}

// useKey empties the cache, unless it is for the same key.
func (c *fileCache) useKey(key string) {
	if c.key != key {
		c.retain(nil)
		c.key, c.keys, c.keyBytes = key, map[string][]rowkey.Column{}, map[string]int64{}
		c.deletes = map[string]map[string]*roaring64.Bitmap{}
	}
}

// retain forgets all other files.
func (c *fileCache) retain(files []lake.File) {
	live := map[string]bool{}
	for _, f := range files {
		live[f.FilePath()] = true
	}
	maps.DeleteFunc(c.keys, func(file string, _ []rowkey.Column) bool { return !live[file] })
	for file, size := range c.keyBytes {
		if !live[file] {
			delete(c.keyBytes, file)
			c.share(size)
		}
	}
	maps.DeleteFunc(c.deletes, func(file string, _ map[string]*roaring64.Bitmap) bool { return !live[file] })
}

// has reports whether the cache has the keys of a data file, or the positions of a delete file.
func (c *fileCache) has(f lake.File) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys[f.FilePath()] != nil || c.deletes[f.FilePath()] != nil
}

// scanKeys passes the keys of a file to use. It caches them if they fit: every commit scans all files, so
// evicting one for another would gain nothing.
func (c *fileCache) scanKeys(f ice.DataFile, room int64, use func(rowkey.Column),
	read func(func(rowkey.Column)) error) error {
	c.mu.Lock()
	cached := c.keys[f.FilePath()]
	// Other searches may be collecting keys too.
	most := c.roomLeft(room) / largeSearches
	c.mu.Unlock()
	if cached != nil {
		for _, keys := range cached {
			use(keys)
		}
		return nil
	}
	size := int64(0)
	err := read(func(keys rowkey.Column) {
		use(keys)
		if size += int64(cap(keys.Bytes) + 4*cap(keys.Offsets)); size <= most {
			cached = append(cached, keys)
		} else {
			cached = nil
		}
	})
	if err == nil && cached != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if size <= c.roomLeft(room) {
			c.keys[f.FilePath()], c.keyBytes[f.FilePath()] = cached, size
			c.share(-size)
		}
	}
	return err
}

// roomLeft returns how many more bytes of keys fit, if the cache may have room in all. The caller
// holds the lock.
func (c *fileCache) roomLeft(room int64) int64 {
	for _, size := range c.keyBytes {
		room -= size
	}
	if c.shared != nil {
		room = min(room, c.shared.Load())
	}
	return room
}

// share leaves more bytes to the other caches, or fewer.
func (c *fileCache) share(bytes int64) {
	if c.shared != nil {
		c.shared.Add(bytes)
	}
}

// positions returns the content of a file of position deletes, by data file.
func (c *fileCache) positions(ctx context.Context, t *lake.Table, f ice.DataFile) (
	map[string]*roaring64.Bitmap, error) {
	c.mu.Lock()
	cached := c.deletes[f.FilePath()]
	c.mu.Unlock()
	if cached != nil {
		return cached, nil
	}
	positions, err := scan.New(t, nil).Positions(ctx, f)
	if err == nil {
		c.addPositions(f.FilePath(), positions)
	}
	return positions, err
}

// deletedFrom returns the positions in a data file that files of position deletes list. The caller owns the result.
func (c *fileCache) deletedFrom(ctx context.Context, t *lake.Table, f lake.File, deletes []lake.File) (
	*roaring64.Bitmap, error) {
	all := roaring64.New()
	for _, d := range deletes {
		positions, err := c.positions(ctx, t, d.DataFile)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", d.FilePath(), err)
		}
		if p := positions[f.FilePath()]; p != nil {
			all.Or(p)
		}
	}
	return all, nil
}

func (c *fileCache) addPositions(file string, positions map[string]*roaring64.Bitmap) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deletes == nil {
		c.deletes = map[string]map[string]*roaring64.Bitmap{}
	}
	c.deletes[file] = positions
}
