package objstate

import (
	"bytes"
	"container/list"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// Cache lets short-lived stores share what they have read from the segments of one bucket: block
// indexes, bloom filters, the blocks of point lookups, whole segments, and decoded rows. Segments
// are immutable, so an entry is never outdated. Entries have passed their checksums, and the least
// recently used are evicted.
//
// A Cache is safe for concurrent use. A nil Cache holds nothing.
type Cache struct {
	Limit       int64 // in bytes
	IndexesOnly bool  // keep indexes and filters, but no blocks

	mu       sync.Mutex
	bytes    int64
	byObject map[string]map[cacheKey]*list.Element
	whole    map[string][]*list.Element // the whole segments of each object
	recency  list.List                  // of *cacheEntry, the most recently used first
}

// cacheKey identifies a segment or a block within its object.
type cacheKey struct {
	offset   int64
	indexCRC uint32 // of the segment
	isWhole  bool
	name     string // of a decoded value, which has no other fields
}

// cacheEntry has a reader without a source and its filter, stored bytes, or a decoded value.
type cacheEntry struct {
	object string
	key    cacheKey
	bytes  int64

	reader  *segment.Reader
	filter  segment.Filter
	block   []byte // or a whole segment
	decoded any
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
	e := c.get(r.Object, cacheKey{offset: r.Offset, indexCRC: r.IndexCRC})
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
	c.add(&cacheEntry{object: r.Object, key: cacheKey{offset: r.Offset, indexCRC: r.IndexCRC}, bytes: size,
		reader: seg.WithSource(nil), filter: seg.filter})
	return nil
}

// block returns the bytes of a block of a segment, or nil.
func (c *Cache) block(r Ref, at Span) []byte {
	if e := c.get(r.Object, cacheKey{offset: at.Off, indexCRC: r.IndexCRC}); e != nil {
		return e.block
	}
	return nil
}

// addBlock adds a copy of a block, whose bytes may alias a much larger read.
func (c *Cache) addBlock(r Ref, at Span, block []byte) {
	if c != nil && !c.IndexesOnly {
		block = bytes.Clone(block)
		c.add(&cacheEntry{object: r.Object, key: cacheKey{offset: at.Off, indexCRC: r.IndexCRC},
			bytes: int64(cap(block)), block: block})
	}
}

// StoredSegments returns one reference to each segment that is not inline, and their total size.
func StoredSegments(refs []Ref) (distinct []Ref, bytes int64) {
	seen := map[segmentID]bool{}
	for _, r := range refs {
		if id := (segmentID{r.Object, r.Offset}); r.Inline == nil && !seen[id] {
			seen[id] = true
			distinct = append(distinct, r)
			bytes += r.Length
		}
	}
	return distinct, bytes
}

// Load adds whole segments from StoredSegments, in at most one round of requests.
func (c *Cache) Load(ctx context.Context, download Download, refs []Ref) error {
	var missing []Ref
	var spans []Span
	for _, r := range refs {
		if all := r.span(0, r.Length); c.slice(all) == nil {
			missing = append(missing, r)
			spans = append(spans, all)
		}
	}
	if missing == nil {
		return nil
	}
	bodies, err := download(ctx, spans)
	if err != nil {
		return err
	}
	for i, r := range missing {
		if _, err := r.open(bodies[i]); err != nil {
			return fmt.Errorf("segment at offset %d of %s: %w", r.Offset, r.Object, err)
		}
		body := bytes.Clone(bodies[i])
		key := cacheKey{offset: r.Offset, isWhole: true}
		c.add(&cacheEntry{object: r.Object, key: key, bytes: int64(cap(body)), block: body})
	}
	return nil
}

// Before returns a Download that serves the segments of Load from the cache, and passes other spans on.
func (c *Cache) Before(download Download) Download {
	return func(ctx context.Context, spans []Span) ([][]byte, error) {
		bodies := make([][]byte, len(spans))
		var missing []Span
		for i, s := range spans {
			if bodies[i] = c.slice(s); bodies[i] == nil {
				missing = append(missing, s)
			}
		}
		fetched, err := download(ctx, missing)
		if err != nil {
			return nil, err
		}
		for i := range bodies {
			if bodies[i] == nil {
				bodies[i], fetched = fetched[0], fetched[1:]
			}
		}
		return bodies, nil
	}
}

// slice returns the bytes of a span if they lie in a whole segment, and otherwise nil.
func (c *Cache) slice(s Span) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, element := range c.whole[s.Object] {
		e := element.Value.(*cacheEntry)
		if from := s.Off - e.key.offset; from >= 0 && s.N >= 0 && from <= int64(len(e.block))-s.N {
			c.recency.MoveToFront(element)
			return e.block[from : from+s.N : from+s.N]
		}
	}
	return nil
}

// Decoded returns the value of the last SetDecoded with these names, or nil if it has been evicted.
func (c *Cache) Decoded(group, name string) any {
	if e := c.get(group, cacheKey{name: name}); e != nil {
		return e.decoded
	}
	return nil
}

// SetDecoded adds or replaces an immutable value that takes about that many bytes. Forget frees
// the values of a group, which may be an object.
func (c *Cache) SetDecoded(group, name string, value any, bytes int64) {
	c.add(&cacheEntry{object: group, key: cacheKey{name: name}, bytes: bytes + int64(len(name)), decoded: value})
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
	if old := c.byObject[e.object][e.key]; old != nil {
		c.remove(old)
	}
	if e.bytes > c.Limit {
		return
	}
	for c.bytes+e.bytes > c.Limit {
		c.remove(c.recency.Back())
	}
	if c.byObject == nil {
		c.byObject = map[string]map[cacheKey]*list.Element{}
		c.whole = map[string][]*list.Element{}
	}
	if c.byObject[e.object] == nil {
		c.byObject[e.object] = map[cacheKey]*list.Element{}
	}
	c.byObject[e.object][e.key] = c.recency.PushFront(e)
	c.bytes += e.bytes
	if e.key.isWhole {
		c.whole[e.object] = append(c.whole[e.object], c.recency.Front())
	}
}

func (c *Cache) remove(element *list.Element) {
	e := c.recency.Remove(element).(*cacheEntry)
	c.bytes -= e.bytes
	delete(c.byObject[e.object], e.key)
	if e.key.isWhole {
		i := slices.Index(c.whole[e.object], element)
		c.whole[e.object] = slices.Delete(c.whole[e.object], i, i+1)
	}
	if len(c.byObject[e.object]) == 0 {
		delete(c.whole, e.object)
		delete(c.byObject, e.object)
	}
}
