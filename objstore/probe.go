package objstore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/sabot-stream/sabot/internal/base"
)

// probers is the number of goroutines that race in a probe.
const probers = 8

// Probe tests the guarantees that commits depend on: racing creates and racing replacements each
// have exactly one winner, stale versions are rejected, and reads and listings see earlier writes.
// If a check fails, it returns an Invalid error that names the operation. It uses, and then
// deletes, the object prefix-random.
func Probe(ctx context.Context, b Bucket, prefix, random string) error {
	key := prefix + "-" + random
	defer func() { _ = b.Delete(ctx, key) }() // best effort: a leftover probe object is harmless
	p := prober{ctx, b, key}
	// Test create and replace separately: some stores honor If-None-Match but ignore If-Match.
	first, err := p.race("create if absent", Absent, 0)
	if err != nil {
		return err
	}
	second, err := p.race("replace if unchanged", first, 100)
	if err != nil {
		return err
	}
	if err := p.refused("replace at an old version", first); err != nil {
		return err
	}
	if err := p.refused("create an existing object", Absent); err != nil {
		return err
	}
	// Recovery from an ambiguous commit reads the object back, so reads must be strongly
	// consistent.
	body, v, err := b.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("probe the store: %w", err)
	}
	if v != second {
		return p.refuse("read after write", "it returned a different version than the write")
	}
	part, err := b.GetRange(ctx, key, 1, int64(len(body))-1)
	if err != nil {
		return fmt.Errorf("probe the store: %w", err)
	}
	if string(part) != string(body[1:]) {
		return p.refuse("read a range", "it returned the wrong bytes")
	}
	for o, err := range b.List(ctx, key) {
		if err != nil {
			return fmt.Errorf("probe the store: %w", err)
		}
		if o.Key == key && o.Size == int64(len(body)) {
			return nil
		}
	}
	return p.refuse("list after write", "the object is missing")
}

type prober struct {
	ctx context.Context
	b   Bucket
	key string
}

func (p prober) refuse(operation, what string) error {
	return base.WithKind(base.Invalid,
		fmt.Errorf("this store does not guarantee safe commits, choose another one: %s: %s", operation, what))
}

// refused checks that a write with a stale version is rejected.
func (p prober) refused(operation string, expected Version) error {
	_, err := p.b.PutIf(p.ctx, p.key, []byte("probe"), expected)
	switch {
	case err == nil:
		return p.refuse(operation, "it reported success instead of a failed precondition")
	case errors.Is(err, ErrPrecondition), errors.Is(err, ErrConflict):
		return nil
	}
	return fmt.Errorf("probe the store, %s: %w", operation, err)
}

// race runs concurrent writes with the same expected version and returns the winner's version.
func (p prober) race(operation string, expected Version, salt int) (Version, error) {
	versions, errs := make([]Version, probers), make([]error, probers)
	var wg sync.WaitGroup
	for i := range probers {
		wg.Go(func() {
			versions[i], errs[i] = p.b.PutIf(p.ctx, p.key, fmt.Appendf(nil, "probe %d", salt+i), expected)
		})
	}
	wg.Wait()
	var won Version
	winners, conflicts := 0, 0
	for i, err := range errs {
		switch {
		case err == nil:
			won = versions[i]
			winners++
		case errors.Is(err, ErrPrecondition):
		case errors.Is(err, ErrConflict):
			conflicts++
		default:
			return "", fmt.Errorf("probe the store, %s: %w", operation, err)
		}
	}
	if winners == 0 && conflicts > 0 { // all writers may have aborted each other
		return "", fmt.Errorf("probe the store, %s: none of %d racing writers won: %w", operation, probers, ErrConflict)
	}
	if winners != 1 {
		return "", p.refuse(operation,
			fmt.Sprintf("%d of %d racing writers reported success, want 1", winners, probers))
	}
	return won, nil
}
