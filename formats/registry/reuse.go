package registry

import (
	"context"
	"fmt"
	"hash/fnv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// A checkpoint waits for the confirmation of its schemas. If a request times out, the following checkpoints
// do without for a while. Other failures cost no time.
const (
	confirmTimeout = 2 * time.Second
	confirmPause   = 20 * time.Second
)

// usedSchema is a cached schema, whose id a registry that has been reset may reuse.
type usedSchema struct {
	client *Client
	get    request[Schema]
	digest uint64

	mu           sync.Mutex   // held during a request
	requests     atomic.Int64 // that have begun
	isReassigned bool
}

// digestOf returns a digest that does not depend on the formatting of a schema.
func digestOf(s Schema) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, int(s.Type), strings.Join(strings.Fields(s.Text), ""))
	for _, r := range s.References {
		fmt.Fprint(h, " ", r.Name, " ", r.Subject, " ", r.Version)
	}
	return h.Sum64()
}

// SchemaUse implements Registry.
func (c *Client) SchemaUse(id formats.SchemaID) func() connectors.SchemaUse {
	found, ok := c.used.Load(id)
	if !ok {
		return nil
	}
	s, name := found.(*usedSchema), "schema "+id.String()
	return func() connectors.SchemaUse {
		before := s.requests.Load()
		return connectors.SchemaUse{
			Name:       name,
			Digest:     s.digest,
			Reassigned: func(ctx context.Context) bool { return s.reassigned(ctx, before) },
		}
	}
}

// reassigned reports whether the id has another meaning. Any request after the given number of requests
// will do, so the lanes of a process share one.
func (s *usedSchema) reassigned(ctx context.Context, before int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.client
	if s.isReassigned || s.requests.Load() > before || time.Now().UnixNano() < c.unresponsiveUntil.Load() {
		return s.isReassigned
	}
	s.requests.Add(1)
	// Other lanes rely on the answer, even if this one is stopped.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), confirmTimeout)
	defer cancel()
	now, err := send(ctx, c, s.get)
	switch {
	case err != nil && ctx.Err() != nil:
		c.unresponsiveUntil.Store(time.Now().Add(confirmPause).UnixNano())
	case err != nil:
		// The registry is down, or has lost the id. Producers cannot have got the id for another schema.
	case digestOf(now) != s.digest:
		s.isReassigned = true
		// The next run in this process must see the registry as it is.
		c.cache.Clear()
		c.used.Clear()
	}
	return s.isReassigned
}
