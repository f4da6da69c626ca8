package objstore_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// Each of these stores breaks one promise.

type ignoresConditions struct{ *mem.Bucket }

func (b ignoresConditions) PutIf(
	ctx context.Context, key string, body []byte, _ objstore.Version,
) (objstore.Version, error) {
	if err := b.Put(ctx, key, body); err != nil {
		return "", err
	}
	_, v, err := b.Get(ctx, key)
	return v, err
}

// createsOnly honors conditions on creation only, like stores that know If-None-Match but not
// If-Match.
type createsOnly struct{ *mem.Bucket }

func (b createsOnly) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (objstore.Version, error) {
	if expected == objstore.Absent {
		return b.Bucket.PutIf(ctx, key, body, expected)
	}
	return ignoresConditions(b).PutIf(ctx, key, body, expected)
}

// checksThenWrites compares the version and writes in two separate steps.
type checksThenWrites struct {
	*mem.Bucket
	all *sync.WaitGroup
}

func (b checksThenWrites) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (objstore.Version, error) {
	_, v, err := b.Get(ctx, key)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return "", err
	}
	if v != expected {
		return "", objstore.ErrPrecondition
	}
	b.all.Done()
	b.all.Wait() // every racer has compared before the first one writes
	return ignoresConditions{b.Bucket}.PutIf(ctx, key, body, expected)
}

type readsOld struct{ *mem.Bucket }

func (b readsOld) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	body, _, err := b.Bucket.Get(ctx, key)
	return body, "old", err
}

type ignoresRanges struct{ *mem.Bucket }

func (b ignoresRanges) GetRange(ctx context.Context, key string, _, _ int64) ([]byte, error) {
	body, _, err := b.Get(ctx, key)
	return body, err
}

type listsLate struct{ *mem.Bucket }

func (listsLate) List(context.Context, string) iter.Seq2[objstore.Object, error] {
	return func(func(objstore.Object, error) bool) {}
}

func TestProbeRefusesStores(t *testing.T) {
	racers := &sync.WaitGroup{}
	racers.Add(8)
	for name, c := range map[string]struct {
		bucket objstore.Bucket
		says   string
	}{
		"ignores conditions": {ignoresConditions{mem.New()},
			"create if absent: 8 of 8 racing writers reported success"},
		"honors creation only": {createsOnly{mem.New()},
			"replace if unchanged: 8 of 8 racing writers reported success"},
		"compares, then writes": {checksThenWrites{mem.New(), racers},
			"create if absent: 8 of 8 racing writers reported success"},
		"reads old versions": {readsOld{mem.New()}, "read after write"},
		"ignores ranges":     {ignoresRanges{mem.New()}, "read a range"},
		"lists late":         {listsLate{mem.New()}, "list after write: the object is missing"},
	} {
		t.Run(name, func(t *testing.T) {
			err := objstore.Probe(t.Context(), c.bucket, "job/probe", clock.Real())
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Fatalf("the probe says %v, want %q", err, c.says)
			}
			if base.KindOf(err) != base.Invalid {
				t.Errorf("its kind is %s, want invalid", base.KindOf(err))
			}
		})
	}
}

func TestCheckKey(t *testing.T) {
	for key, ok := range map[string]bool{"a": true, "a/b-c_d.e": true, "": false, "/a": false, "a/": false,
		"a//b": false, ".a": false, "a/..": false,
		"a\\b": false, "a\tb": false, strings.Repeat("x", 900): true, strings.Repeat("x", 901): false} {
		if err := objstore.CheckKey(key); (err == nil) != ok {
			t.Errorf("key %.20q: %v", key, err)
		}
	}
}

// neverDeletes answers no request to delete an object.
type neverDeletes struct{ *mem.Bucket }

func (neverDeletes) Delete(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestProbeEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := objstore.Probe(ctx, neverDeletes{mem.New()}, "probe", clock.Real()); err != nil {
			t.Error(err)
		}
	})
}

// A store that throttles a third of its requests, some after they have taken effect, passes.
func TestProbeRetriesTransientErrors(t *testing.T) {
	throttled := base.WithKind(base.Retry, errors.New("slow down"))
	for offset := range 6 {
		synctest.Test(t, func(t *testing.T) {
			bucket := fault.Wrap(mem.New(), func(c fault.Call) fault.Fault {
				switch (c.N + offset) % 6 {
				case 0:
					return fault.Fault{Before: throttled}
				case 1:
					return fault.Fault{After: throttled}
				}
				return fault.Fault{}
			})
			if err := objstore.Probe(t.Context(), bucket, "job/probe", clock.Real()); err != nil {
				t.Errorf("offset %d: %v", offset, err)
			}
		})
	}
}

func TestProbeGivesUpDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := fault.Wrap(mem.New(), nil)
		bucket.Kill(objstore.ErrAmbiguous)
		if err := objstore.Probe(t.Context(), bucket, "job/probe", clock.Real()); !objstore.IsTransient(err) {
			t.Errorf("got %v, want a transient error", err)
		}
	})
}

func TestProbeTakesFiveTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := fault.NewNetwork(fault.Fixed(time.Second))
		err := objstore.Probe(t.Context(), network.Bucket(mem.New()), "probe", clock.Real())
		if trips := network.Stats().Trips; err != nil || trips != 5 {
			t.Errorf("the probe took %d trips, %v; want 5", trips, err)
		}
	})
}
