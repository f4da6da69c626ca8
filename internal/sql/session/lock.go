package session

import (
	"context"
	"errors"
)

// lock waits for the lock until ctx ends. If the lock is free, it succeeds even after that.
func (db *DB) lock(ctx context.Context) error {
	select {
	case db.mu <- struct{}{}:
		return nil
	default:
	}
	select {
	case db.mu <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (db *DB) unlock() { <-db.mu }

// locked calls f with the lock. If fetch fails f because the relations have changed, it calls f
// again.
func (x *execution) locked(ctx context.Context, f func() error) error {
	if err := x.db.lock(ctx); err != nil {
		return err
	}
	defer x.db.unlock()
	for {
		x.outdated = false
		if err := f(); err == nil || !x.outdated {
			return err
		}
	}
}

var errOutdated = errors.New("the tables have changed")

// fetched is the result of a call of fetch.
type fetched struct {
	value any
	err   error
}

// fetch does the I/O of binding, once for each key. The caller holds the lock, which fetch releases
// in the meantime. If another statement then writes, the earlier snapshots of this one are
// outdated: fetch returns an error, and locked starts over with the results so far.
func fetch[T any](x *execution, key any, load func() (T, error)) (value T, err error) {
	if f, ok := x.fetched[key]; ok {
		return f.value.(T), f.err
	}
	version := x.db.version
	func() {
		x.db.unlock()
		defer x.db.lock(context.Background()) // it cannot fail
		value, err = load()
	}()
	x.fetched[key] = (fetched{value, err})
	if x.db.version != version {
		x.outdated, err = true, errOutdated
	}
	return value, err
}
