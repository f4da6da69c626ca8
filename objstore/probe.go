package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	// probers is the number of goroutines that race in a probe.
	probers = 8
	// A probe makes about twenty requests. If it started over after each transient error, it would
	// rarely complete on a store that throttles, so it repeats only the step that has failed.
	probeAttempts = 8
	probeBackoff  = 20 * time.Millisecond
)

// Probe tests the guarantees that commits depend on: racing creates and racing replacements each
// have exactly one winner, stale versions are rejected, and reads and listings see earlier writes.
// If a check fails, it returns an Invalid error that names the operation. It retries each check for
// a few seconds after transient errors. It uses, and then deletes, an object named prefix-random.
func Probe(ctx context.Context, b Bucket, prefix string, c clock.Clock) error {
	p := prober{ctx, b, prefix + "-" + c.Random(8), c}
	defer func() { _ = b.Delete(ctx, p.key) }() // best effort: a leftover probe object is harmless
	// Test create and replace separately: some stores honor If-None-Match but ignore If-Match.
	first, err := p.race("create if absent", Absent, 0)
	if err != nil {
		return err
	}
	second, err := p.race("replace if unchanged", first, 100)
	if err != nil {
		return err
	}
	var body []byte
	err = p.together(
		func() error { return p.refused("replace at an old version", first) },
		func() error { return p.refused("create an existing object", Absent) },
		func() (err error) {
			body, err = p.read(second)
			return err
		})
	if err != nil {
		return err
	}
	return p.together(func() error { return p.readRange(body) }, func() error { return p.list(body) })
}

type prober struct {
	ctx   context.Context
	b     Bucket
	key   string
	clock clock.Clock
}

// retry repeats a step after transient errors.
func (p prober) retry(step func() error) error {
	for attempt, wait := 1, probeBackoff; ; attempt, wait = attempt+1, 2*wait {
		err := step()
		if err == nil || !IsTransient(err) || attempt == probeAttempts || p.clock.Sleep(p.ctx, wait) != nil {
			return err
		}
	}
}

// together runs independent steps concurrently, with retries. It returns the error of the first step in the list
// that has failed, because a write that is wrongly accepted also makes a later read fail.
func (p prober) together(steps ...func() error) error {
	errs := make([]error, len(steps))
	var wg sync.WaitGroup
	for i, step := range steps {
		wg.Go(func() { errs[i] = p.retry(step) })
	}
	wg.Wait()
	return cmp.Or(errs...)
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
func (p prober) race(operation string, expected Version, salt int) (won Version, err error) {
	err = p.retry(func() error {
		won, err = p.raceOnce(operation, expected, salt)
		return err
	})
	return won, err
}

func (p prober) raceOnce(operation string, expected Version, salt int) (Version, error) {
	versions, errs := make([]Version, probers), make([]error, probers)
	var wg sync.WaitGroup
	for i := range probers {
		wg.Go(func() {
			versions[i], errs[i] = p.b.PutIf(p.ctx, p.key, fmt.Appendf(nil, "probe %d", salt+i), expected)
		})
	}
	wg.Wait()
	var won Version
	var transient error
	winners := 0
	for i, err := range errs {
		switch {
		case err == nil:
			won = versions[i]
			winners++
		case errors.Is(err, ErrPrecondition):
		case IsTransient(err): // includes writers that have aborted each other
			transient = err
		default:
			return "", fmt.Errorf("probe the store, %s: %w", operation, err)
		}
	}
	if winners == 1 {
		return won, nil
	}
	if winners == 0 {
		// The winner's response may have been lost, in this attempt or an earlier one.
		_, now, err := p.b.Get(p.ctx, p.key)
		switch {
		case err == nil && now != expected:
			return now, nil
		case err != nil && !errors.Is(err, ErrNotFound):
			return "", fmt.Errorf("probe the store, %s: %w", operation, err)
		case transient != nil:
			return "", fmt.Errorf("probe the store, %s: no racing writer won: %w", operation, transient)
		}
	}
	return "", p.refuse(operation, fmt.Sprintf("%d of %d racing writers reported success, want 1", winners, probers))
}

// read returns the object's body. Recovery from an ambiguous commit reads the object back, so reads
// must be strongly consistent.
func (p prober) read(written Version) ([]byte, error) {
	body, v, err := p.b.Get(p.ctx, p.key)
	if err != nil {
		return nil, fmt.Errorf("probe the store: %w", err)
	}
	if v != written {
		return nil, p.refuse("read after write", "it returned a different version than the write")
	}
	return body, nil
}

func (p prober) readRange(body []byte) error {
	part, err := p.b.GetRange(p.ctx, p.key, 1, int64(len(body))-1)
	if err != nil {
		return fmt.Errorf("probe the store: %w", err)
	}
	if string(part) != string(body[1:]) {
		return p.refuse("read a range", "it returned the wrong bytes")
	}
	return nil
}

func (p prober) list(body []byte) error {
	for o, err := range p.b.List(p.ctx, p.key) {
		if err != nil {
			return fmt.Errorf("probe the store: %w", err)
		}
		if o.Key == p.key && o.Size == int64(len(body)) {
			return nil
		}
	}
	return p.refuse("list after write", "the object is missing")
}
