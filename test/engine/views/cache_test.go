package views_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/objstore"
	. "github.com/sabot-stream/sabot/view"
)

// watched counts the reads of a bucket, and can delay or damage their answers.
type watched struct {
	objstore.Bucket
	gets, ranges atomic.Int64
	answers      chan struct{} // if set, each answer to Get waits for an element
	damaging     bool          // ranges arrive with a wrong byte
}

func (b *watched) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	body, version, err := b.Bucket.Get(ctx, key)
	b.gets.Add(1)
	if b.answers == nil {
		return body, version, err
	}
	select {
	case <-b.answers:
		return body, version, err
	case <-ctx.Done():
		return nil, "", ctx.Err()
	}
}

func (b *watched) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	b.ranges.Add(1)
	body, err := b.Bucket.GetRange(ctx, key, off, n)
	if err == nil && b.damaging {
		body = bytes.Clone(body)
		body[n/2]++
	}
	return body, err
}

func (r *rig) cache(t *testing.T, size int64) (*Cache, *watched) {
	bucket := &watched{Bucket: r.bucket}
	c := NewCache(bucket, size)
	t.Cleanup(c.Close)
	return c, bucket
}

func newest(t *testing.T, c *Cache) *View {
	t.Helper()
	v, err := c.Newest(t.Context(), "seen")
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// allUsers looks up the windows of each user.
func allUsers(t *testing.T, v *View) (rows [][]any) {
	t.Helper()
	for i := range 37 {
		found, err := v.Get(t.Context(), "hops", fmt.Sprint("user ", i))
		if err != nil {
			t.Error(err)
		}
		for _, row := range found {
			rows = append(rows, row.Values())
		}
	}
	return rows
}

func TestRepeatedLookupsTakeOneRequest(t *testing.T) {
	r := newRig(t, 1000)
	c, bucket := r.cache(t, 1<<30)
	for _, rows := range []int{100, 400} {
		r.until(rows, nil)
		want := allUsers(t, r.view())
		first := allUsers(t, newest(t, c))
		before := bucket.gets.Load() + bucket.ranges.Load()
		again := allUsers(t, newest(t, c))
		if len(want) == 0 || !reflect.DeepEqual(first, want) || !reflect.DeepEqual(again, want) {
			t.Errorf("after %d rows: got %v and then %v, want %v", rows, first, again, want)
		}
		if n := bucket.gets.Load() + bucket.ranges.Load() - before; n != 1 {
			t.Errorf("after %d rows: the repetition has made %d requests, want 1", rows, n)
		}
	}
}

func TestCacheKeepsToItsLimit(t *testing.T) {
	r := newRig(t, 1000)
	r.until(400, nil)
	ample, _ := r.cache(t, 1<<30)
	want := allUsers(t, newest(t, ample))
	for _, limit := range []int64{0, ample.Bytes() / 3} {
		c, _ := r.cache(t, limit)
		v := newest(t, c)
		var readers sync.WaitGroup
		for range 3 {
			readers.Go(func() {
				if got := allUsers(t, v); !reflect.DeepEqual(got, want) {
					t.Errorf("with %d bytes: got %v, want %v", limit, got, want)
				}
			})
		}
		readers.Wait()
		if c.Bytes() > limit {
			t.Errorf("the cache has %d bytes, want at most %d", c.Bytes(), limit)
		}
	}
}

func TestCacheKeepsNoDamagedBlock(t *testing.T) {
	r := newRig(t, 1000)
	r.until(100, nil)
	c, bucket := r.cache(t, 1<<30)
	v := newest(t, c)
	// Absent keys read the indexes, and few blocks.
	for i := range 8 {
		if _, err := v.Get(t.Context(), "hops", fmt.Sprint("nobody ", i)); err != nil {
			t.Fatal(err)
		}
	}
	bucket.damaging = true
	damaged := 0
	for i := range 37 {
		if _, err := v.Get(t.Context(), "hops", fmt.Sprint("user ", i)); base.KindOf(err) == base.Corrupt {
			damaged++
		}
	}
	bucket.damaging = false
	if got, want := allUsers(t, v), allUsers(t, r.view()); damaged == 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("after %d damaged lookups: got %v, want %v", damaged, got, want)
	}
}

func TestCacheFollowsAJobThatIsDeletedAndCreatedAgain(t *testing.T) {
	r := newRig(t, 1000)
	r.until(400, nil)
	c, _ := r.cache(t, 1<<30)
	allUsers(t, newest(t, c))
	for o, err := range r.bucket.List(t.Context(), "") {
		if err := errors.Join(err, r.bucket.Delete(t.Context(), o.Key)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Newest(t.Context(), "seen"); !errors.Is(err, objstore.ErrNotFound) || c.Bytes() != 0 {
		t.Errorf("got %v and %d bytes, want neither the job nor its blocks", err, c.Bytes())
	}
	r.until(100, nil)
	if got, want := allUsers(t, newest(t, c)), allUsers(t, r.view()); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCallersShareOnlyRequestsThatBeginAfterThem(t *testing.T) {
	r := newRig(t, 1000)
	r.until(20, nil)
	synctest.Test(t, func(t *testing.T) {
		c, bucket := r.cache(t, 1<<30)
		newest(t, c)
		bucket.answers = make(chan struct{})
		var callers sync.WaitGroup
		defer callers.Wait()
		// These requests have read the old commit, but their answers are late.
		for range MaxRefreshes {
			callers.Go(func() { newest(t, c) })
		}
		synctest.Wait()
		r.repartition(4)
		want, before := r.manifest().Nonce, bucket.gets.Load()
		for range 50 {
			callers.Go(func() {
				if newest(t, c).Manifest().Nonce != want {
					t.Error("a caller has missed a commit that had returned before its call")
				}
			})
		}
		synctest.Wait()
		for range 2 * MaxRefreshes {
			select {
			case bucket.answers <- struct{}{}:
			default: // all callers have their answer
			}
			synctest.Wait()
		}
		close(bucket.answers)
		callers.Wait()
		if n := bucket.gets.Load() - before; n > MaxRefreshes {
			t.Errorf("50 callers have made %d requests, want at most %d", n, MaxRefreshes)
		}
	})
}

// slowToServe lets a test delay the next calls of Get, before or after they reach the bucket.
type slowToServe struct {
	objstore.Bucket
	steps chan func(get func())
}

func (b *slowToServe) Get(ctx context.Context, key string) (body []byte, v objstore.Version, err error) {
	get := func() { body, v, err = b.Bucket.Get(ctx, key) }
	select {
	case step := <-b.steps:
		step(get)
	default:
		get()
	}
	return body, v, err
}

func TestCacheNeverReturnsToAnOlderCommit(t *testing.T) {
	r := newRig(t, 1000)
	r.until(20, nil)
	synctest.Test(t, func(t *testing.T) {
		bucket := &slowToServe{r.bucket, make(chan func(func()), 2)}
		c := NewCache(bucket, 0)
		defer c.Close()
		newest(t, c)
		r.repartition(4)
		bucket.steps <- func(get func()) { time.Sleep(time.Second); get() }
		bucket.steps <- func(get func()) { get(); time.Sleep(time.Minute) }
		var callers sync.WaitGroup
		for range 2 {
			callers.Go(func() { newest(t, c) })
			synctest.Wait()
		}
		r.repartition(8)
		callers.Wait()
		if c.Known("seen").Manifest().Nonce != r.manifest().Nonce {
			t.Error("the answer to the later request has replaced a newer commit")
		}
	})
}

func TestCanceledCallerFailsNoOther(t *testing.T) {
	r := newRig(t, 1000)
	r.until(20, nil)
	synctest.Test(t, func(t *testing.T) {
		c, bucket := r.cache(t, 1<<30)
		bucket.answers = make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		for range 2 * MaxRefreshes {
			callers.Go(func() {
				if _, err := c.Newest(ctx, "seen"); !errors.Is(err, context.Canceled) {
					t.Errorf("got %v, want the cancellation", err)
				}
			})
		}
		synctest.Wait()
		callers.Go(func() { newest(t, c) })
		synctest.Wait()
		cancel()
		synctest.Wait()
		close(bucket.answers)
		callers.Wait()
	})
}

func TestFailureIsAtMostFiveSecondsOld(t *testing.T) {
	r := newRig(t, 1000)
	r.until(20, nil)
	synctest.Test(t, func(t *testing.T) {
		c, bucket := r.cache(t, 1<<30)
		log := health.Log{Store: r.store()}
		fail := func(text string, term uint64) {
			incident := checkpoint.NewIncident(pb.Incident_FAILURE, "", text, time.Now())
			if err := log.Fail(t.Context(), incident, term, time.Now()); err != nil {
				t.Fatal(err)
			}
		}
		want := func(when, cause string) {
			t.Helper()
			stall, err := c.Stall(t.Context(), newest(t, c))
			got := stall.Failure
			if err != nil || (got == "") != (cause == "") || !strings.Contains(got, cause) {
				t.Errorf("%s: got %q, %v, want %q", when, got, err, cause)
			}
		}
		want("at first", "")
		fail("no start", 0) // leaves the manifest as it is
		before := bucket.gets.Load()
		want("at once", "")
		if n := bucket.gets.Load() - before; n != 1 {
			t.Errorf("the second check has made %d requests, want only that for the manifest", n)
		}
		time.Sleep(5 * time.Second)
		want("after five seconds", "no start")
		r.repartition(4)
		want("after a commit", "")
		fail("bad row", r.manifest().Term)
		want("with a marked manifest", "bad row")
	})
}
