package objstate

import (
	"bytes"
	"container/list"
	"sync"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// Cache lets short-lived stores share what they have read from the segments of one bucket: block
// indexes, bloom filters, and the blocks of point lookups. Segments are immutable, so an entry is
// never outdated. Entries have passed their checksums, and the least recently used are evicted.
//
// A Cache is safe for concurrent use. A nil Cache holds nothing.
type Cache struct {
	Limit       int64 // in bytes
	IndexesOnly bool  // keep indexes and filters, but no blocks

	mu       sync.Mutex
	bytes    int64
	byObject map[string]map[cacheKey]*list.Element
	recency  list.List // of *cacheEntry, the most recently used first
}

// cacheKey identifies a segment or a block within its object.
type cacheKey struct {
	offset   int64
	indexCRC uint32 // of the segment
}

// cacheEntry has either a reader without a source and its filter, or a block.
type cacheEntry struct {
	object string
	key    cacheKey
	bytes  int64

	reader *segment.Reader
	filter segment.Filter
	block  []byte
}

// These estimate the memory of an entry apart from its data, and of a reader apart from its index.
const cacheEntryBytes, readerBytes = 256, 1024

// Bytes returns the estimated size of the entries.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// Forget frees the entries of an object that is no longer needed.
func (c *Cache) Forget(object string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, element := range c.byObject[object] {
		c.remove(element)
	}
}

// segment returns an open segment that reads its blocks with get, or nil.
func (c *Cache) segment(r Ref, get func(off, n int64) ([]byte, error)) *openSegment {
	e := c.get(r.Object, cacheKey{r.Offset, r.IndexCRC})
	if e == nil {
		return nil
	}
	return &openSegment{Reader: e.reader.WithSource(get), filter: e.filter}
}

// addSegment adds the index and the filter of a segment, which it may have to read.
func (c *Cache) addSegment(r Ref, seg *openSegment) (err error) {
	if c == nil {
		return nil
	}
	if seg.filter, err = seg.Filter(); err != nil {
		return err
	}
	size := readerBytes + seg.IndexBytes() + seg.FilterBytes()
	// The source belongs to one store, and to the context of its caller.
	c.add(&cacheEntry{object: r.Object, key: cacheKey{r.Offset, r.IndexCRC}, bytes: size,
		reader: seg.WithSource(nil), filter: seg.filter})
	return nil
}

// block returns the bytes of a block of a segment, or nil.
func (c *Cache) block(r Ref, at Span) []byte {
	if e := c.get(r.Object, cacheKey{at.Off, r.IndexCRC}); e != nil {
		return e.block
	}
	return nil
}

// addBlock adds a copy of a block, whose bytes may alias a much larger read.
func (c *Cache) addBlock(r Ref, at Span, block []byte) {
	if c != nil && !c.IndexesOnly {
		block = bytes.Clone(block)
		c.add(&cacheEntry{object: r.Object, key: cacheKey{at.Off, r.IndexCRC}, bytes: int64(cap(block)), block: block})
	}
}

func (c *Cache) get(object string, key cacheKey) *cacheEntry {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.byObject[object][key]
	if element == nil {
		return nil
	}
	c.recency.MoveToFront(element)
	return element.Value.(*cacheEntry)
}

func (c *Cache) add(e *cacheEntry) {
	e.bytes += cacheEntryBytes
	c.mu.Lock()
	defer c.mu.Unlock()
	// Two stores may have missed the entry at the same time.
	if e.bytes > c.Limit || c.byObject[e.object][e.key] != nil {
		return
	}
	for c.bytes+e.bytes > c.Limit {
		c.remove(c.recency.Back())
	}
	if c.byObject == nil {
		c.byObject = map[string]map[cacheKey]*list.Element{}
	}
	if c.byObject[e.object] == nil {
		c.byObject[e.object] = map[cacheKey]*list.Element{}
	}
	c.byObject[e.object][e.key] = c.recency.PushFront(e)
	c.bytes += e.bytes
}

func (c *Cache) remove(element *list.Element) {
	e := c.recency.Remove(element).(*cacheEntry)
	c.bytes -= e.bytes
	delete(c.byObject[e.object], e.key)
	if len(c.byObject[e.object]) == 0 {
		delete(c.byObject, e.object)
	}
}
