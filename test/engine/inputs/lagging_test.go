package inputs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// A source that lags behind has the key of a join that does not read it. The join must not emit the same rows after
// each restart.
func TestLaggingInputOfStage(t *testing.T) {
	type trip struct {
		A    int64
		B, C *int64
	}
	var mu sync.Mutex
	published := map[string][]trip{}
	out := callbackEachSnapshot{callback.Committed(func(_ context.Context, id connectors.OutputID, rows []trip) error {
		mu.Lock()
		defer mu.Unlock()
		published[id.String()] = slices.Clone(rows)
		return nil
	})}
	var a, b, c days
	add := func(to *days, second int64, key string, value int64) {
		*to = append(*to, []runtest.Measure{{At: time.Unix(1_700_000_000+second, 0), Meter: key, Value: value}})
	}
	bucket := mem.New()
	invocation := func() {
		t.Helper()
		job := sabot.NewJob("trips")
		keyed := func(name string, in days) *sabot.Keyed {
			return job.Source(name, in, sabot.EventTime("at")).KeyBy("meter")
		}
		within := sabot.Within(10 * time.Second)
		third := keyed("c", c)
		keyed("a", a).LeftJoin("ab", keyed("b", b), within,
			sabot.Columns(sabot.Col("a.meter").As("meter"), sabot.Col("a.value").As("a"), sabot.Col("b.value").As("b"))).
			KeyBy("meter").LeftJoin("abc", third, within, sabot.Columns(sabot.Col("a"), sabot.Col("b"), sabot.Col("c.value").As("c"))).
			Sink("out", out)
		if _, err := run.Invoke(t.Context(), job, run.Options{Store: bucket}); err != nil {
			t.Fatal(err)
		}
	}
	add(&a, 0, "x", 1)
	add(&b, 0, "y", 2)
	add(&c, 0, "x", 3)
	invocation()
	for i := range int64(3) { // row 1 can have no match any more
		add(&a, 20+i, "y", 4+i)
		add(&b, 20+i, "z", 0)
		invocation()
	}
	for _, in := range []*days{&a, &b, &c} {
		add(in, 1000, "end", 7)
	}
	invocation()
	var got []string
	for _, rows := range published {
		for _, r := range rows {
			got = append(got, fmt.Sprint(r.A, r.B != nil, r.C != nil))
		}
	}
	slices.Sort(got)
	const want = "1 false true, 4 false false, 5 false false, 6 false false, 7 true true"
	if got := strings.Join(got, ", "); got != want {
		t.Errorf("published %s, want %s", got, want)
	}
}

// A source without event time has no watermark until it ends. Joins by time that have the same key do not wait for it.
func TestUntimedInputOfStage(t *testing.T) {
	p := &pages{out: map[string][]runtest.Measure{}}
	job := sabot.NewJob("trips")
	at := sabot.EventTime("at")
	library := func(books ...string) *library { // a minute apart
		l := newLibrary()
		for _, b := range books {
			l.add(b, 1, false)
		}
		return l
	}
	a := job.Source("a", library("x", "y"), at).KeyBy("meter")
	b := job.Source("b", library("z", "z2"), at).KeyBy("meter")
	standalone := a.AntiJoin("alone", b, sabot.Within(10*time.Second))
	standalone.Sink("out", callbackEachSnapshot{p.sink()})
	standalone.KeyBy("meter").Join("both", job.Source("names", library("x")).KeyBy("meter")).Sink("named",
		callback.Committed(func(context.Context, connectors.OutputID, []runtest.Measure) error { return nil }))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := run.Run(ctx, job, run.Options{Store: mem.New(), Checkpoint: 5 * time.Millisecond})
		ended <- err
	}()
	p.until(t, "x0") // it can have no match any more
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
