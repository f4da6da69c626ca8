package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// load is an input rate at which requests are counted.
type load struct {
	name         string
	coordinators int
	params       []string
}

const requestWorkers = 2

// requests measures the rate of requests to the bucket, and computes their cost.
func (b *Bench) requests(ctx context.Context) error {
	for _, l := range []load{
		{"idle", 1, nil},
		{"idle_with_standby", 2, nil},
		{"1k", 1, []string{"--pace=1000", "--emit=100"}},
		{"100k", 1, []string{"--pace=100000", "--emit=10000"}},
	} {
		b.logf("requests, %s", l.name)
		if err := b.requestsOf(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bench) requestsOf(ctx context.Context, l load) error {
	c, err := b.cluster("requests-"+l.name, time.Second, l.params...)
	if err != nil {
		return err
	}
	defer c.close()
	if l.params == nil { // build up some state, then go idle
		if err := c.prepare(ctx, "--pace=5000", 1, requestWorkers, 20_000); err != nil {
			return err
		}
		c.params = append(c.params, "--pace=0.001")
	}
	w, err := c.launch(ctx, l.coordinators, requestWorkers)
	if err != nil {
		return err
	}
	defer w.close()
	// Count only once the cluster is steady. Starting processes read the manifest, list the bucket and
	// run compactions, which would distort the rates.
	if err := c.waitForMetrics(ctx); err != nil {
		return err
	}
	if err := c.waitSteady(ctx, l.params == nil); err != nil {
		return err
	}
	// The coordinator commits its first advice on the number of workers once it has measured the load. For an
	// idle job, that one commit would count as hundreds an hour.
	isSteady := func(m *pb.Manifest) bool { return l.params != nil || m.Advice != nil }
	if _, err := w.until(ctx, "a steady checkpoint", isSteady); err != nil {
		return err
	}
	period := 30 * time.Second
	if l.params == nil {
		period = time.Minute // a standby reads the lease once a minute
	}
	began, first := time.Now(), w.count()
	n, err := c.callsDuring(ctx, pick(b, 4*time.Second, period))
	if err != nil {
		return err
	}
	took := time.Since(began).Seconds()
	commits := float64(w.count() - first)
	if commits == 0 && l.params != nil {
		return fmt.Errorf("no checkpoint was committed at a load of %s", l.name)
	}
	// An idle job has no checkpoints, so its requests are reported per hour.
	rate := requestsPerSecond{}
	for _, op := range metered.Ops {
		rate[op] = n[op] / took
		name := fmt.Sprintf("requests_%s_%s", l.name, op)
		if l.params == nil {
			b.figure(name, "1/h", rate[op]*3600)
		} else {
			b.figure(name, "1/checkpoint", n[op]/commits)
		}
	}
	if l.params != nil {
		b.figure(fmt.Sprintf("requests_%s_checkpoints", l.name), "1/s", commits/took)
	}
	stored, err := c.stored(ctx)
	if err != nil {
		return err
	}
	b.figure("stored_"+l.name, "MB", stored.bytes/1e6)
	b.figure("dollars_"+l.name, "$/month", dollarsPerMonth(rate, stored.bytes))
	return nil
}

// prepare builds up state: it runs the job until the given number of rows is committed, then stops
// it cleanly.
func (c *cluster) prepare(ctx context.Context, pace string, coordinators, workers int, rows int64) error {
	params := c.params
	c.params = append(params[:len(params):len(params)], pace)
	w, err := c.up(ctx, coordinators, workers)
	if err != nil {
		return err
	}
	defer w.close()
	if err := w.rows(ctx, rows); err != nil {
		return err
	}
	c.down(true)
	c.params = params
	return nil
}

// waitSteady waits until every worker has an assignment and, if idle is set, until compaction and
// garbage collection have finished.
func (c *cluster) waitSteady(ctx context.Context, idle bool) error {
	wasSteady := false // one period may have passed before the workers have begun
	for until := time.Now().Add(waitTimeout); ; {
		n, err := c.callsDuring(ctx, 3*time.Second)
		if err != nil {
			return err
		}
		_, s, err := c.leader(ctx) // an error is expected until the previous leader's lease has expired
		assigned := err == nil && len(s.Workers) == requestWorkers && !slices.ContainsFunc(s.Workers,
			func(w *controlpb.WorkerStatus) bool { return !w.HasGroup })
		isQuiet := n[metered.GetRange]+n[metered.Put]+n[metered.Delete] == 0 // ignore lease renewals
		isSteady := assigned && (!idle || isQuiet)
		if isSteady && (wasSteady || !idle) {
			return nil
		}
		wasSteady = isSteady
		if time.Now().After(until) {
			return errors.Join(fmt.Errorf("the job has not reached a steady state after %s: %s", waitTimeout, s), err)
		}
		if err := c.alive(); err != nil {
			return err
		}
	}
}

// stored holds the number and size of the objects in a cluster's bucket.
type stored struct{ objects, bytes float64 }

func (c *cluster) stored(ctx context.Context) (s stored, err error) {
	bucket, err := bucketurl.Open(ctx, c.url)
	if err != nil {
		return s, err
	}
	defer bucket.Close()
	for o, err := range bucket.List(ctx, "") {
		if err != nil {
			return s, err
		}
		s.objects++
		s.bytes += float64(o.Size)
	}
	return s, nil
}
