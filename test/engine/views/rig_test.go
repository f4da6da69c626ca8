package views_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/testutil/tap"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	. "github.com/sabot-stream/sabot/view"
)

// reading is an input row of the jobs. There is about one a minute, in order, from 60 users.
type reading struct {
	At     time.Time
	User   string
	Region *int64 // second part of the key; null for some
	V      int64
	X      float64
	Up     bool
	Word   string
}

// pair is a struct that is kept as a value.
type pair struct{ A, B int64 }

const (
	maxDelay  = 3 * time.Minute
	shortLife = 90 * time.Minute
	hop       = 20 * time.Minute
	hopSize   = time.Hour
	lateness  = 30 * time.Minute
)

func readings(n int) []reading {
	out := make([]reading, n)
	for i := range out {
		e := reading{
			At:   time.Unix(1_700_000_000, 0).UTC().Add(time.Duration(i-i%3) * time.Minute),
			User: fmt.Sprint("user ", i*i%37),
			V:    int64(i*7919%1000) - 300,
			X:    float64(i%17) / 4,
			Up:   i%5 == 0,
			Word: fmt.Sprint("w", i*31%11),
		}
		if r := int64(i % 3); r > 0 {
			e.Region = &r
		}
		out[i] = e
	}
	return out
}

type nothing struct{ User string }

// function is a process function with state of every kind.
func function(p *sabot.Proc[userKey, reading, nothing]) {
	sum := sabot.NewValue[int64](p, "sum")
	word := sabot.NewValue[string](p, "word", sabot.TTL(shortLife))
	both := sabot.NewValue[pair](p, "both")
	hits := sabot.NewCounter(p, "hits")
	largest := sabot.NewReducing(p, "largest", func(a, b float64) float64 { return max(a, b) })
	words := sabot.NewMap[string, int64](p, "words")
	floats := sabot.NewMap[float64, bool](p, "floats", sabot.TTL(shortLife))
	list := sabot.NewList[string](p, "list")
	lately := sabot.NewList[int64](p, "lately", sabot.TTL(shortLife))
	due := p.Timer("due", sabot.ByEventTime, func(time.Time) error { return nil })
	far := p.Timer("far", sabot.ByProcessingTime, func(time.Time) error { return nil })
	last := p.Timer("last", sabot.ByEventTime, func(time.Time) error { return nil })
	p.OnRow(func(e reading) error {
		n, _ := sum.Get()
		sum.Put(n + e.V)
		word.Put(e.Word)
		if e.V%2 == 0 {
			both.Put(pair{e.V, n})
		}
		hits.Add(1)
		largest.Add(e.X)
		k, _ := words.Get(e.Word)
		words.Put(e.Word, k+1)
		if e.V%7 == 0 {
			words.Remove("w3")
		}
		floats.Put(e.X, e.Up)
		list.Append(e.Word)
		lately.Append(e.V)
		due.Set(e.At.Add(2 * time.Hour))
		if e.V%3 == 0 {
			due.Cancel(e.At.Add(2 * time.Hour))
		}
		far.Set(e.At.AddDate(200, 0, 0))
		last.Set(e.At.Add(24 * time.Hour))
		return nil
	})
}

type userKey struct {
	User   string
	Region *int64
}

type rig struct {
	t      testing.TB
	bucket objstore.Bucket
	rows   []reading
	limit  atomic.Int64
	opt    run.Options
}

func newRig(t testing.TB, rows int) *rig {
	r := &rig{t: t, bucket: mem.New(), rows: readings(rows)}
	r.opt = run.Options{Checkpoint: 2 * time.Millisecond, Lanes: 2, Log: slog.New(slog.DiscardHandler),
		RetainEvery: 10 * time.Millisecond}
	return r
}

func (r *rig) job() *sabot.Job {
	job := sabot.NewJob("seen")
	in := job.Source("in", tap.New("tap", r.rows, &r.limit, 20), sabot.EventTime("at", sabot.MaxDelay(maxDelay)))
	sabot.Process(in.KeyBy("user", "region"), "all", function).Sink("none",
		callback.Committed(func(context.Context, connectors.OutputID, []nothing) error { return nil }))
	col := sabot.Col
	in.Select(col("user"), col("v"), col("x"), col("up"), col("word"), col("at"),
		sabot.Cast(col("v"), &arrow.Decimal128Type{Precision: 10, Scale: 2}).As("money")).
		KeyBy("user").Window(sabot.Hopping(hopSize, hop).Lateness(lateness)).
		Aggregate("hops", sabot.Count(), sabot.Sum("v").As("sum"), sabot.Avg("x").As("avg"), sabot.Max("up").As("up"),
			sabot.Min("word").As("least"), sabot.Last("at").As("latest"),
			sabot.Sum("money").As("total"), sabot.Min("money").As("cheapest"), sabot.Avg("money").As("mean")).
		Sink("results", callback.Committed(func(context.Context, connectors.OutputID, []result) error { return nil }))
	return job
}

type result struct{ User string }

func (r *rig) store() checkpoint.Store {
	return checkpoint.Store{Bucket: r.bucket, Paths: checkpoint.NewPaths("seen"), Clock: clock.Real()}
}

func (r *rig) manifest() *pb.Manifest {
	r.t.Helper()
	manifest, _, err := r.store().Read(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return manifest
}

var errEnoughRead = errors.New("enough is read")

// until runs the job until n rows are committed, and stops it. Meanwhile it calls the function
// again and again.
func (r *rig) until(n int, meanwhile func()) {
	r.t.Helper()
	r.limit.Store(int64(n))
	ctx, cancel := context.WithCancelCause(r.t.Context())
	defer cancel(nil)
	o := r.opt
	o.Store = r.bucket
	before := "" // the run that --fresh replaces
	if o.Fresh {
		before = r.manifest().Run
	}
	done := make(chan error, 1)
	go func() {
		_, err := run.Run(ctx, r.job(), o)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			if !errors.Is(err, errEnoughRead) {
				r.t.Fatalf("the job ended with %v before %d rows were read", err, n)
			}
			return
		case <-time.After(time.Millisecond): // until the next checkpoint
			manifest, _, err := r.store().Read(ctx)
			if err != nil || manifest.Run == before {
				continue // the new run has no checkpoint yet, or the job is stopping
			}
			if meanwhile != nil && ctx.Err() == nil {
				meanwhile()
			}
			if checkpoint.RowsRead(manifest) >= int64(n) {
				cancel(errEnoughRead)
			}
		}
	}
}

// end runs the job until its input ends.
func (r *rig) end() {
	r.t.Helper()
	r.limit.Store(int64(len(r.rows)))
	o := r.opt
	o.Store = r.bucket
	if res, err := run.Run(r.t.Context(), r.job(), o); err != nil || !res.Finished {
		r.t.Fatalf("the job ended with %+v, %v", res, err)
	}
}

func (r *rig) savepoint(name string) {
	r.t.Helper()
	if err := (savepoint.Offline{Bucket: r.bucket, Job: "seen", Clock: clock.Real()}).Create(r.t.Context(), name+"id",
		name); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) view(opts ...Option) *View {
	r.t.Helper()
	v, err := Open(r.t.Context(), r.bucket, "seen", opts...)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(v.Close)
	return v
}

// repartition changes the number of partitions of the stopped job.
func (r *rig) repartition(n int) {
	r.t.Helper()
	manifest, version, err := r.store().Read(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	manifest.Nonce = ""
	manifest.Term++
	if err := checkpoint.Repartition(manifest, n, n); err != nil {
		r.t.Fatal(err)
	}
	checkpoint.BumpGeneration(manifest)
	if _, err := r.store().Commit(r.t.Context(), manifest, version); err != nil {
		r.t.Fatal(err)
	}
}
