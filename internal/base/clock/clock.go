// Package clock abstracts time and randomness, so that tests and simulations are deterministic.
package clock

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"time"
)

// Clock is a source of time, timers and random ids.
type Clock interface {
	Now() time.Time
	// Sleep waits for d. It returns the context's error if the context ends first.
	Sleep(ctx context.Context, d time.Duration) error
	// NewTimer returns a timer that fires once.
	NewTimer(d time.Duration) *time.Timer
	// Random returns n random bytes in hexadecimal.
	Random(n int) string
}

// Real returns the system clock, with cryptographic randomness.
func Real() Clock { return real{} }

type real struct{}

func (real) Now() time.Time { return time.Now() }

func (real) Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

func (real) NewTimer(d time.Duration) *time.Timer { return time.NewTimer(d) }

func (real) Random(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails: it crashes the program instead
	return hex.EncodeToString(b)
}
