package merges

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/sabot-stream/sabot/objstate"
)

// bucket is an in-memory object store that counts its traffic.
type bucket struct {
	mu            sync.Mutex // guards the fields while a compaction runs
	objects       map[string][]byte
	stored        int64 // bytes
	read, written int64 // total bytes read and written
	reported      int64 // bytes already returned by moved
}

func (b *bucket) put(key string, body []byte) {
	b.delete(key)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.objects[key] = bytes.Clone(body)
	b.stored += int64(len(body))
	b.written += int64(len(body))
}

func (b *bucket) delete(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stored -= int64(len(b.objects[key]))
	delete(b.objects, key)
}

// fetch implements objstate.Fetch.
func (b *bucket) fetch(spans []objstate.Span) ([][]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make([][]byte, len(spans))
	for i, s := range spans {
		body, ok := b.objects[s.Object]
		if !ok || s.Off < 0 || s.N < 0 || s.Off > int64(len(body))-s.N {
			return nil, fmt.Errorf("read bytes %d to %d of %s: out of range", s.Off, s.Off+s.N, s.Object)
		}
		out[i] = body[s.Off : s.Off+s.N : s.Off+s.N]
		b.read += s.N
	}
	return out, nil
}

// moved returns the number of bytes read and written since the last call.
func (b *bucket) moved() int64 {
	n := b.read + b.written - b.reported
	b.reported += n
	return n
}
