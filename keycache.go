package sabot

import (
	"math"
	"math/bits"
	"reflect"
	"time"

	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// keyCache is a direct-mapped cache of decoded keys. It saves a string allocation per call of
// Proc.Key.
type keyCache[K any] struct {
	host    udf.Host
	read    func() K
	entries []cachedKey[K] // indexed by the low bits of the key's number
}

type cachedKey[K any] struct {
	key    K
	number uint32
}

const (
	maxCachedKeys     = 8 << 10 // must be a power of two
	maxCachedKeyBytes = 64      // bounds the cache to about a megabyte
)

// key returns the current key.
func (c *keyCache[K]) key() K {
	number, same := c.host.KeyNumber()
	if k := int(number) & (len(c.entries) - 1); same && k < len(c.entries) && c.entries[k].number == number {
		return c.entries[k].key
	}
	return c.add(number)
}

func (c *keyCache[K]) add(number uint32) K {
	if int(number) >= len(c.entries) && len(c.entries) < maxCachedKeys {
		c.grow(int(number))
	}
	k := &c.entries[int(number)&(len(c.entries)-1)]
	key := c.read()
	if c.host.KeyLength() > maxCachedKeyBytes {
		*k = cachedKey[K]{number: math.MaxUint32}
		return key
	}
	*k = cachedKey[K]{key, number}
	return key
}

// grow doubles the cache until it covers number or reaches maxCachedKeys.
func (c *keyCache[K]) grow(number int) {
	n := min(maxCachedKeys, max(64, 1<<bits.Len(uint(number))))
	grown := make([]cachedKey[K], n)
	for i := copy(grown, c.entries); i < n; i++ { // existing entries keep their slots
		grown[i].number = math.MaxUint32
	}
	c.entries = grown
}

// immutable reports whether copies of a value share no mutable memory, so that caching is safe.
func immutable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return false
	case reflect.Array:
		return immutable(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if t != reflect.TypeFor[time.Time]() && !immutable(t.Field(i).Type) {
				return false
			}
		}
	}
	return true
}
