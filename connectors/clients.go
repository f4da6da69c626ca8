package connectors

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
)

// SharedClients is the per-process cache behind SharedClientFunc. The zero value is ready to use.
type SharedClients struct {
	mu     sync.Mutex
	byKey  map[clientKey]*sharedClient
	opened []io.Closer // in the order in which they were opened
	closed bool
}

type clientKey struct{ source, name string }

// sharedClient is opened by its first caller. Later callers wait for ready.
type sharedClient struct {
	ready  chan struct{}
	client io.Closer
	err    error
}

var errClosed = errors.New("the source is closed")

// Of returns the cache of a source.
func (v *SharedClients) Of(source string) SharedClientFunc {
	return func(name string, open func() (io.Closer, error)) (io.Closer, error) {
		return v.get(clientKey{source, name}, open)
	}
}

func (v *SharedClients) get(k clientKey, open func() (io.Closer, error)) (client io.Closer, err error) {
	v.mu.Lock()
	if v.closed {
		v.mu.Unlock()
		return nil, errClosed
	}
	if x := v.byKey[k]; x != nil {
		v.mu.Unlock()
		<-x.ready
		return x.client, x.err
	}
	x := &sharedClient{ready: make(chan struct{}), err: errors.New("opening the shared client panicked")}
	if v.byKey == nil {
		v.byKey = map[clientKey]*sharedClient{}
	}
	v.byKey[k] = x
	v.mu.Unlock()

	// Wake the waiting callers even if open panics.
	defer func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		defer close(x.ready)
		switch {
		case x.err != nil:
			delete(v.byKey, k) // the next call tries again
		case v.closed: // Close ran while the client was opening
			x.err = errors.Join(errClosed, x.client.Close())
		default:
			v.opened = append(v.opened, x.client)
		}
		client, err = x.client, x.err
	}()
	x.client, x.err = open()
	return x.client, x.err
}

// IsEmpty reports whether no client is open.
func (v *SharedClients) IsEmpty() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.opened) == 0
}

// Close closes all clients in reverse order of creation. Later requests for a client fail.
func (v *SharedClients) Close() error {
	v.mu.Lock()
	opened := v.opened
	v.opened, v.byKey, v.closed = nil, nil, true
	v.mu.Unlock()
	var errs []error
	for _, client := range slices.Backward(opened) {
		errs = append(errs, client.Close())
	}
	return errors.Join(errs...)
}

type processKey struct{}

// WithProcessClients returns a context whose connectors share clients across all sources, sinks and
// commands, until end is called. If ctx has such clients already, it keeps them, and end does nothing.
func WithProcessClients(ctx context.Context) (_ context.Context, end func()) {
	if clients, ok := ctx.Value(processKey{}).(*SharedClients); ok && !clients.isClosed() {
		return ctx, func() {}
	}
	clients := &SharedClients{}
	return context.WithValue(ctx, processKey{}, clients), func() {
		_ = clients.Close() // They hold only idle connections.
	}
}

// ProcessClient is like a SharedClientFunc whose cache is common to the whole process. The key must
// begin with the name of the connector. It reports false if ctx has no such cache, if the cache has been
// closed, or if open fails. The caller then opens a client of its own.
func ProcessClient(ctx context.Context, key string, open func() (io.Closer, error)) (io.Closer, bool) {
	clients, ok := ctx.Value(processKey{}).(*SharedClients)
	if !ok {
		return nil, false
	}
	client, err := clients.get(clientKey{name: key}, open)
	return client, err == nil
}

func (v *SharedClients) isClosed() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.closed
}
