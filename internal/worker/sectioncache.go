package worker

import (
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// sectionCache is a bounded write-through cache that saves reading output rows back to publish
// them.
type sectionCache struct {
	mu    sync.Mutex
	free  int64 // bytes left of the budget
	items map[sectionAt]cached
}

type sectionAt struct {
	object string
	offset int64
}

type cached struct {
	recs  []arrow.RecordBatch
	bytes int64
}

func newSectionCache(budget int64) *sectionCache {
	return &sectionCache{free: budget, items: map[sectionAt]cached{}}
}

// put takes ownership of a section's records, and drops them if the cache is full. It drops
// those of an inline object too, which may move to a pack and would then stay in the cache forever.
func (c *sectionCache) put(object *pb.Object, offset int64, recs []arrow.RecordBatch, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.free < bytes || checkpoint.IsInline(object) {
		pack.Release(recs)
		return
	}
	c.free -= bytes
	c.items[sectionAt{object.Key, offset}] = cached{recs, bytes}
}

// get returns the records of a section, or nil. The caller releases them.
func (c *sectionCache) get(object string, offset int64) []arrow.RecordBatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	return pack.Retain(c.items[sectionAt{object, offset}].recs)
}

func (c *sectionCache) drop(object string, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := sectionAt{object, offset}
	pack.Release(c.items[at].recs)
	c.free += c.items[at].bytes
	delete(c.items, at)
}
