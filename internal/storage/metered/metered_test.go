package metered_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/objstore/storetest"
)

func TestConformance(t *testing.T) {
	storetest.Run(t, func(*testing.T) objstore.Bucket {
		return metered.Wrap(mem.New(), clock.Real(), func(metered.Call) {},
			&metered.Watch{})
	})
}

func TestObserver(t *testing.T) {
	var mu sync.Mutex
	var seen []string
	b := metered.Wrap(mem.New(), clock.Real(), func(c metered.Call) {
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, fmt.Sprint(c.Op, " ", c.Outcome, " ", c.Bytes))
	}, nil)
	ctx := t.Context()
	_, _, _ = b.Get(ctx, "k") // the observer sees the outcomes
	_, _ = b.PutIf(ctx, "k", []byte("body"), objstore.Absent)
	_, _ = b.PutIf(ctx, "k", []byte("body"), objstore.Absent)
	_, _ = b.GetRange(ctx, "k", 1, 2)
	_ = b.Put(ctx, "", nil)
	for range b.List(ctx, "") {
		break
	}
	_ = b.Delete(ctx, "k")
	want := []string{"get not_found 0", "put_if ok 4", "put_if precondition 4", "get_range ok 2", "put failed 0",
		"list ok 0", "delete ok 0"}
	if fmt.Sprint(seen) != fmt.Sprint(want) {
		t.Errorf("observed %v, want %v", seen, want)
	}
}

func TestLockerIsFoundBelow(t *testing.T) {
	b, err := file.Open(t.TempDir(), file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if objstore.LockerOf(metered.Wrap(b, clock.Real(), nil, nil)) == nil ||
		objstore.LockerOf(metered.Wrap(mem.New(), clock.Real(), nil, nil)) != nil {
		t.Error("LockerOf must return a Locker for a wrapper if and only if the wrapped bucket has one")
	}
}
