package cluster

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	valueBytes    = 1000 // bytes of state for each key
	pauseInterval = 200 * time.Millisecond
	pauseWorkers  = 3
)

// pauses measures downtime during membership changes, failures and repartitioning, with small and
// large state.
func (b *Bench) pauses(ctx context.Context) error {
	for _, s := range []struct {
		name string
		keys int64
	}{{"small", pick[int64](b, 1000, 10_000)}, {"large", pick[int64](b, 5000, 1_000_000)}} {
		if err := b.pausesAt(ctx, s.name, s.keys); err != nil {
			return fmt.Errorf("with %s state: %w", s.name, err)
		}
	}
	return nil
}

// scenario is a running job whose pauses are measured.
type scenario struct {
	*Bench
	c     *cluster
	w     *watch
	state string
}

func (b *Bench) pausesAt(ctx context.Context, state string, keys int64) error {
	b.logf("pauses with %s state: filling %d keys", state, keys)
	c, err := b.cluster("pauses-"+state, pauseInterval, "--keys", fmt.Sprint(keys), "--value", fmt.Sprint(valueBytes),
		"--emit=20")
	if err != nil {
		return err
	}
	defer c.close()
	pace := min(40_000, keys/2) // slow enough that few keys are overwritten before shutdown
	if err := c.prepare(ctx, fmt.Sprint("--pace=", pace), 1, 2, keys); err != nil {
		return err
	}
	c.params = append(c.params, "--pace=1000")
	b.logf("pauses with %s state", state)
	w, err := c.up(ctx, 2, pauseWorkers)
	if err != nil {
		return err
	}
	defer w.close()
	b.figure("state_"+state, "MB", float64(checkpoint.Summarize(w.last()).Bytes)/1e6)
	s := scenario{b, c, w, state}
	// Let the compactions of the initial state finish.
	if err := clock.Real().Sleep(ctx, pick(b, 0, 10*time.Second)); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{s.undisturbed, s.planned, s.workerDies, s.coordinatorDies} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// undisturbed measures the pause of an undisturbed job.
func (s scenario) undisturbed(ctx context.Context) error {
	return s.pause(ctx, "pause_none", pauseWorkers,
		func() error { return clock.Real().Sleep(ctx, pick(s.Bench, time.Second, 5*time.Second)) })
}

// pause calls do and waits until the job is stable with the given number of workers. It reports the
// longest stall in between.
func (s scenario) pause(ctx context.Context, name string, workers int, do func() error) error {
	from := time.Now()
	if err := do(); err != nil {
		return err
	}
	if err := s.w.settle(ctx, workers); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	to := time.Now()
	s.seconds(name+"_"+s.state, s.w.gap(from, to))
	published, err := s.publishedGap(from, to)
	s.seconds(name+"_"+s.state+"_output", published)
	return err
}

// publishedGap returns the longest time in which no sink received rows.
func (s scenario) publishedGap(from, to time.Time) (time.Duration, error) {
	var at []int64
	err := samples(s.c.samples(), func(x sample) { at = append(at, x.at) })
	return gapOf(marksOf(at), from, to), err
}

// planned measures graceful handoffs, which follow a final checkpoint and replay nothing.
func (s scenario) planned(ctx context.Context) error {
	if err := s.pause(ctx, "pause_join", pauseWorkers+1, func() error { return s.c.workers(1) }); err != nil {
		return err
	}
	last := s.c.names("worker")[pauseWorkers]
	if err := s.pause(ctx, "pause_drain", pauseWorkers, func() error {
		s.c.end(last, syscall.SIGTERM)
		return nil
	}); err != nil {
		return err
	}
	parts := 2 * checkpoint.CountOf(s.w.last().Stages[0])
	return s.pause(ctx, "pause_rescale", pauseWorkers, func() error {
		if err := s.c.rescale(ctx, parts); err != nil {
			return err
		}
		_, err := s.w.until(ctx, fmt.Sprint(parts, " partitions"),
			func(manifest *pb.Manifest) bool { return checkpoint.CountOf(manifest.Stages[0]) == parts })
		return err
	})
}

// workerDies measures the time until the job advances again after a worker is killed.
func (s scenario) workerDies(ctx context.Context) error {
	took, err := s.w.replaceWorker(ctx)
	if err == nil {
		s.seconds("recovery_worker_"+s.state, took)
	}
	return err
}

// replaceWorker kills a worker, and returns the time until the others have committed progress for
// all splits and partitions. A checkpoint that was in flight at the kill does not count. It then
// starts a new worker, and waits until the job is stable.
func (w *watch) replaceWorker(ctx context.Context) (time.Duration, error) {
	names := w.c.names("worker")
	from := time.Now()
	w.c.kill(names[0])
	if _, err := w.until(ctx, "the reassignment", func(manifest *pb.Manifest) bool {
		return !slices.ContainsFunc(manifest.Groups, func(g *pb.Group) bool { return g.Worker == names[0] })
	}); err != nil {
		return 0, err
	}
	to, err := w.beyond(ctx, w.last())
	if err != nil {
		return 0, err
	}
	if err := w.c.workers(1); err != nil {
		return 0, err
	}
	return to.Sub(from), w.settle(ctx, len(names))
}

// coordinatorDies measures the failover time after the leader is killed.
func (s scenario) coordinatorDies(ctx context.Context) error {
	i, _, err := s.c.leader(ctx)
	if err != nil {
		return err
	}
	from := time.Now()
	s.c.kill(fmt.Sprint("coordinator-", i))
	if err := clock.Real().Sleep(ctx, 2*pollInterval); err != nil { // observe its last commit
		return err
	}
	to, err := s.w.beyond(ctx, s.w.last())
	if err != nil {
		return err
	}
	s.seconds("recovery_coordinator_"+s.state, to.Sub(from))
	return nil
}
