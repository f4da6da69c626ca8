package sabot

import (
	"sync"
	"time"
)

// lookupCache caches lookup results, including empty results. It approximates LRU with two
// generations: a hit promotes a key to young, and when young is full it replaces old.
type lookupCache[K comparable, Row any] struct {
	size   int
	maxAge time.Duration

	mu         sync.Mutex
	young, old map[K]cachedRows[Row]
}

type cachedRows[Row any] struct {
	rows []Row
	at   time.Time
}

// get fills in the cached results and returns the indices of the missing keys.
func (c *lookupCache[K, Row]) get(keys []K, now time.Time, results [][]Row) (missing []int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, k := range keys {
		a, ok := c.young[k]
		if !ok {
			if a, ok = c.old[k]; ok {
				c.add(k, a)
			}
		}
		if !ok || now.Sub(a.at) > c.maxAge {
			missing = append(missing, int32(i))
			continue
		}
		results[i] = a.rows
	}
	return missing
}

// put caches the results for the missing keys, unless their lookup failed.
func (c *lookupCache[K, Row]) put(keys []K, missing []int32, bad map[int32]string, now time.Time, results [][]Row) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range missing {
		if _, failed := bad[i]; !failed {
			c.add(keys[i], cachedRows[Row]{results[i], now})
		}
	}
}

func (c *lookupCache[K, Row]) add(k K, a cachedRows[Row]) {
	if c.size < 0 {
		return
	}
	if c.young == nil || len(c.young) >= max(1, c.size/2) {
		c.young, c.old = map[K]cachedRows[Row]{}, c.young
	}
	c.young[k] = a
}
