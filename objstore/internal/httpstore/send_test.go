package httpstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/connectors/silence"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore"
)

const usual = 25 * time.Millisecond

type statusError int

func (s statusError) Error() string { return fmt.Sprint("status ", int(s)) }

// scripted is a store whose response to each request is chosen by its number, from 1. It enforces the
// deadline on progress and notes throttling, as the Transport would.
type scripted struct {
	Driver
	transport Transport
	respond   func(n int) (after time.Duration, status int)

	mu       sync.Mutex
	requests int
}

func newScripted(respond func(n int) (time.Duration, int)) (*Bucket, *scripted) {
	s := &scripted{respond: respond}
	return New(Config{Name: "bucket", Driver: s, Transport: &s.transport}), s
}

func (s *scripted) serve(ctx context.Context) error {
	s.mu.Lock()
	s.requests++
	after, status := s.respond(s.requests)
	s.mu.Unlock()
	deadline := ctx.Value(deadlineKey{}).(time.Duration)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(min(after, deadline)):
	}
	switch {
	case after > deadline:
		return &silence.Error{Peer: "store", For: deadline}
	case isThrottling(status):
		s.transport.throttled.Store(new(time.Now()))
		return statusError(status)
	}
	return nil
}

func (s *scripted) Read(ctx context.Context, _ string, _, _ int64, _ *objstore.Version) ([]byte, objstore.Version, error) {
	return nil, "v", s.serve(ctx)
}

func (s *scripted) Write(ctx context.Context, _ string, _ *io.SectionReader, _ *objstore.Version) (objstore.Version, error) {
	return "v", s.serve(ctx)
}

func (*scripted) Classify(err error) Response {
	status, _ := errors.AsType[statusError](err)
	return Response{Status: int(status)}
}

func get(ctx context.Context, b *Bucket) error {
	_, _, err := b.Get(ctx, "k")
	return err
}

func put(ctx context.Context, b *Bucket) error { return b.Put(ctx, "k", nil) }

func putUnique(ctx context.Context, b *Bucket) error { return put(objstore.WithUniqueKeys(ctx), b) }

func putIf(ctx context.Context, b *Bucket) error {
	_, err := b.PutIf(ctx, "k", nil, objstore.Absent)
	return err
}

// repeat sends n requests in a row, and returns the longest duration.
func repeat(t *testing.T, b *Bucket, n int, do func(context.Context, *Bucket) error) (longest time.Duration) {
	t.Helper()
	for range n {
		began := time.Now()
		if err := do(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		longest = max(longest, time.Since(began))
	}
	return longest
}

func TestPauseAfterAnUnansweredRequest(t *testing.T) {
	for _, c := range []struct {
		name   string
		do     func(context.Context, *Bucket) error
		before int // answered requests
		most   time.Duration
	}{
		{"the first read", get, 0, 2 * time.Second},
		{"a later read is hedged", get, 50, minHedgeDelay + usual},
		{"a unique write is hedged", putUnique, 50, minHedgeDelay + usual},
		{"another write is not", put, 50, 2 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, store := newScripted(func(n int) (time.Duration, int) {
					if n == c.before+1 {
						return time.Hour, http.StatusOK
					}
					return usual, http.StatusOK
				})
				pause := repeat(t, b, c.before+1, c.do)
				if pause > c.most || pause < c.most/2 || store.requests != c.before+2 {
					t.Errorf("paused for %v and sent %d requests, want about %v and %d", pause, store.requests, c.most, c.before+2)
				}
			})
		})
	}
}

func TestAnUnansweredConditionalWriteIsAmbiguous(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := newScripted(func(int) (time.Duration, int) { return time.Hour, http.StatusOK })
		began := time.Now()
		err := putIf(t.Context(), b)
		if took := time.Since(began); !errors.Is(err, objstore.ErrAmbiguous) || took != minDeadline || store.requests != 1 {
			t.Errorf("got %v after %v and %d requests", err, took, store.requests)
		}
	})
}

// A fixed deadline would abandon every request to a distant or overloaded store.
func TestTheDeadlineAdaptsToASlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := newScripted(func(int) (time.Duration, int) { return 10 * time.Second, http.StatusOK })
		failures := 0
		for range 50 {
			if putIf(t.Context(), b) != nil {
				failures++
			}
		}
		if failures != 3 {
			t.Errorf("%d of %d writes failed, want the first 3", failures, store.requests)
		}
	})
}

func TestLaterBucketsAndWritesProfitFromSlowReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, store := newScripted(func(int) (time.Duration, int) { return 4 * time.Second, http.StatusOK })
		config := Config{Address: t.Name(), Driver: store, Transport: &store.transport}
		defer experiences.Delete(config.Address)
		repeat(t, New(config), 1, get)
		repeat(t, New(config), 1, putIf)
	})
}

func TestHedgesAreAtMostFivePercent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Each run of slow responses begins far above the percentile of the earlier ones.
		b, store := newScripted(func(n int) (time.Duration, int) {
			if n%200 < 150 {
				return usual, http.StatusOK
			}
			return time.Second, http.StatusOK
		})
		const reads = 2000
		for i := 1; i <= reads; i++ {
			repeat(t, b, 1, get)
			if hedges := store.requests - i; hedges*requestsPerHedge > i {
				t.Fatalf("%d reads had %d hedges", i, hedges)
			}
		}
		if store.requests == reads {
			t.Error("no read was hedged")
		}
	})
}

func TestNoHedgesWhileTheStoreThrottles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := newScripted(func(n int) (time.Duration, int) {
			switch n {
			case 101:
				return usual, http.StatusServiceUnavailable
			case 102:
				return time.Second, http.StatusOK
			}
			return usual, http.StatusOK
		})
		repeat(t, b, 101, get)
		if store.requests != 102 {
			t.Errorf("%d requests were sent, want one retry and no hedge", store.requests)
		}
	})
}

func TestRequestsSurviveMuchThrottling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newScripted(func(n int) (time.Duration, int) {
			if n%maxRefusals != 0 {
				return usual, http.StatusServiceUnavailable
			}
			return usual, http.StatusOK
		})
		repeat(t, b, 3, get)
		if interval := b.Limits().WriteInterval; interval != 0 {
			t.Errorf("the write interval is %v, want none", interval)
		}
	})
}

func TestTheWriteIntervalIsLearned(t *testing.T) {
	for _, limit := range []time.Duration{time.Second, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var last time.Time
			b, store := newScripted(func(int) (time.Duration, int) {
				if time.Since(last) < limit {
					return usual, http.StatusTooManyRequests
				}
				last = time.Now()
				return usual, http.StatusOK
			})
			repeat(t, b, 100, putIf)
			refused := store.requests - 100
			if got := b.Limits().WriteInterval; got != limit || refused != int(limit/time.Second) {
				t.Errorf("learned %v from %d refusals, want %v", got, refused, limit)
			}
			began := time.Now()
			time.Sleep(limit)
			if err := b.Put(t.Context(), "other", nil); err != nil || time.Since(began) != limit+usual {
				t.Errorf("the write of another key ended with %v after %v", err, time.Since(began)-limit)
			}
			time.Sleep(relearnAfter)
			if got := b.Limits().WriteInterval; got != 0 {
				t.Errorf("the interval is still %v", got)
			}
		})
	}
}

// partless is a store that refuses the second part of an upload.
type partless struct {
	*scripted
	aborted bool
}

func (*partless) BeginUpload(context.Context, string) (string, error) { return "upload", nil }

func (*partless) WritePart(_ context.Context, _, _ string, part int, _ *io.SectionReader) (string, error) {
	if part == 1 {
		return "", statusError(http.StatusNotFound)
	}
	return "receipt", nil
}

func (*partless) CompleteUpload(context.Context, string, string, []string) error {
	panic("an incomplete upload was completed")
}

func (p *partless) AbortUpload(context.Context, string, string) error {
	p.aborted = true
	return nil
}

func TestAFailedUploadIsRepeatedInOneRequest(t *testing.T) {
	_, store := newScripted(func(int) (time.Duration, int) { return 0, http.StatusOK })
	driver := &partless{scripted: store}
	b := New(Config{Driver: driver, Transport: &store.transport})
	if err := b.Put(t.Context(), "k", make([]byte, minPartedBytes)); err != nil || !driver.aborted || store.requests != 1 {
		t.Errorf("got %v after %d whole writes; aborted: %v", err, store.requests, driver.aborted)
	}
}

func TestDeadlineNamesTheEarlierFailure(t *testing.T) {
	// The first deadline expires in the pause, and the second one during the next attempt.
	for _, deadline := range []time.Duration{usual + time.Millisecond, 4 * usual} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := newScripted(func(n int) (time.Duration, int) {
				if n == 1 {
					return usual, http.StatusServiceUnavailable
				}
				return time.Hour, 0
			})
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			err := get(ctx, b)
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "status 503") {
				t.Errorf("after %v: got %v, want the deadline and the status", deadline, err)
			}
		})
	}
}
