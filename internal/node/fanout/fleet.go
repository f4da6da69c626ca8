package fanout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/coord"
)

// maxAbandoned is the number of consecutive abandoned checkpoints after which Run gives up.
const maxAbandoned = 4

// Config configures Run.
type Config struct {
	Policy
	Invoke Invoker
	Store  *checkpoint.Store
	Flow   checkpoint.Flow
	Lanes  int // of a task
	Log    *slog.Logger
}

// Stats describes a fan-out.
type Stats struct {
	Tasks   int // calls that were not throttled
	Workers int // tasks of the largest wave
}

// Tune adapts the options of a coordinator to Run, which decides when to take a checkpoint and when
// to give one up.
func Tune(o *coord.Options) {
	o.UntilIdle, o.Settle = false, time.Millisecond
	o.Interval, o.SnapshotTimeout = 24*time.Hour, 24*time.Hour
}

// fleet drives the checkpoints of one fan-out.
type fleet struct {
	Config
	driver  *coord.Driver
	changed chan struct{} // signaled when a slot has received a message
	waves   [][]uint32    // the stages of each wave
	slots   []*slot       // ordered by wave
	created int           // slots so far
	tasks   atomic.Int64
}

// Run works off a backlog with tasks, and then stops the driver, which must be running with tuned
// options and without workers. It returns nil if the backlog is gone, if the job has read all its
// input, if a sink has paused its sources, or if ctx has ended. After any other error, the job should
// continue without tasks.
func Run(ctx context.Context, cfg Config, driver *coord.Driver, b Backlog) (Stats, error) {
	f := &fleet{Config: cfg, driver: driver, waves: cfg.Flow.Waves(), changed: make(chan struct{}, 1)}
	defer f.stop(context.WithoutCancel(ctx))
	p := newPacer(cfg.Policy, f.waves, b)
	err := f.run(ctx, p)
	if ctx.Err() != nil {
		err = nil
	}
	return Stats{int(f.tasks.Load()), p.peak}, err
}

func (f *fleet) run(ctx context.Context, p *pacer) error {
	if !f.Until.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, f.Until, errors.New("the invocation has no time left"))
		defer cancel()
	}
	for abandoned := 0; ; {
		began := time.Now()
		shape, replace := p.shape()
		l, ok := p.limits(began)
		if !ok {
			return nil
		}
		if replace {
			f.Log.Info("fanning out", "tasks_by_wave", shape.tasks(), "lag_rows", p.Rows)
			if err := f.replace(ctx, shape); err != nil {
				return err
			}
		}
		failures := countSinkFailures(f.driver.Manifest())
		caughtUp, err := f.checkpoint(ctx, l)
		if err != nil {
			if abandoned++; abandoned == maxAbandoned || ctx.Err() != nil || base.KindOf(err) == base.Invalid {
				return err
			}
			f.Log.Warn("abandoning a checkpoint", "error", err)
			p.abandoned(errors.Is(err, ErrExhausted))
			continue
		}
		abandoned = 0
		st, err := f.driver.Status(ctx)
		if err != nil || caughtUp || st.Manifest.Ended { // the driver returns its own error
			return nil
		}
		if st.Congested() {
			return nil // further tasks could not read, and one function can wait for the sink as well
		}
		if countSinkFailures(st.Manifest) > failures { // each group waits for a broken sink only once
			p.resetTotals()
		}
		if more, err := p.committed(backlogOf(st), time.Since(began)); !more {
			return err
		}
	}
}

// countSinkFailures returns the number of outputs with an error. A failed sink has one for each group that
// has tried it.
func countSinkFailures(manifest *pb.Manifest) (n int) {
	for _, o := range manifest.GetOutputs() {
		if o.Failure != nil {
			n++
		}
	}
	return n
}

// replace closes and recreates all slots, which makes the coordinator abandon any open checkpoint
// and deal the work out again.
func (f *fleet) replace(ctx context.Context, to shape) error {
	var slots []*slot
	for wave, n := range to.tasks() {
		for i := range n {
			f.created++
			s := &slot{
				id:      coord.WorkerID(fmt.Sprint("task-", f.created)),
				name:    fmt.Sprintf("task %d of wave %d", i, wave),
				wave:    wave,
				stages:  f.waves[wave],
				changed: f.changed,
			}
			if !f.driver.Attach(ctx, s.id, s) {
				return errors.New("the coordinator has stopped")
			}
			slots = append(slots, s)
		}
	}
	return f.driver.Do(ctx, func(m *coord.Machine, now time.Time) {
		for _, s := range slots {
			r := &pb.Register{Worker: s.name, Lanes: uint32(f.Lanes), Stages: s.stages}
			m.Step(s.id, &pb.FromWorker{Message: &pb.FromWorker_Register{Register: r}}, now)
		}
		for _, s := range f.slots {
			m.Step(s.id, &pb.FromWorker{Message: &pb.FromWorker_Leave{Leave: &pb.Leave{}}}, now)
		}
		f.restart(m, now)
		f.slots = slots
	})
}

// restart ends the generation, as a worker does whose group has failed. The slots stay silent
// afterwards, so the coordinator requests no checkpoint.
func (f *fleet) restart(m *coord.Machine, now time.Time) {
	if len(f.slots) > 0 {
		r := &pb.Register{Worker: f.slots[0].name, Generation: f.slots[0].manifest.GetGeneration()}
		m.Step(f.slots[0].id, &pb.FromWorker{Message: &pb.FromWorker_Register{Register: r}}, now)
	}
}

func (f *fleet) stop(ctx context.Context) {
	_ = f.driver.Do(ctx, f.restart) // fails only if the driver has returned
	f.driver.RequestStop()
}

// checkpoint takes one checkpoint, and reports whether all source tasks have caught up.
func (f *fleet) checkpoint(ctx context.Context, l limits) (caughtUp bool, err error) {
	var open *pb.Snapshot
	err = f.await(ctx, func(m *coord.Machine, now time.Time) bool {
		if open = f.slots[0].snapshot.GetSnapshot(); open != nil {
			return true
		}
		for _, s := range f.slots {
			p := &pb.Progress{Generation: s.manifest.GetGeneration(), Pending: true, Urgent: true}
			m.Step(s.id, &pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: p}}, now)
		}
		return false
	})
	var reports []*pb.Report
	for wave := 0; wave < len(f.waves) && err == nil; wave++ {
		var results []result
		results, err = f.wave(ctx, wave, l, reports)
		for _, r := range results {
			reports = append(reports, r.messages[len(r.messages)-1].GetReport())
		}
		if wave == 0 {
			caughtUp = !slices.ContainsFunc(results, func(r result) bool { return !r.caughtUp })
		}
	}
	if err != nil {
		return false, err
	}
	var manifest *pb.Manifest
	err = f.await(ctx, func(*coord.Machine, time.Time) bool {
		manifest = f.slots[0].manifest
		return manifest.Epoch >= open.Snapshot || manifest.Generation != open.Generation
	})
	switch {
	case f.driver.Manifest().FinishedUs != 0:
		return true, nil
	case err == nil && manifest.Epoch < open.Snapshot:
		return false, errAbandoned
	}
	return caughtUp, err
}

var errAbandoned = errors.New("the coordinator has abandoned the checkpoint")

// await calls done between two steps of the machine, until it returns true.
func (f *fleet) await(ctx context.Context, done func(*coord.Machine, time.Time) bool) error {
	for {
		var ok bool
		if err := f.driver.Do(ctx, func(m *coord.Machine, now time.Time) { ok = done(m, now) }); ok || err != nil {
			return err
		}
		select {
		case <-f.changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// wave runs the tasks of a wave, and passes their messages to the coordinator. earlier is as for slot.take.
func (f *fleet) wave(ctx context.Context, wave int, l limits, earlier []*pb.Report) ([]result, error) {
	var calls []call
	err := f.driver.Do(ctx, func(*coord.Machine, time.Time) {
		for _, s := range f.slots {
			if s.wave == wave && s.snapshot != nil {
				calls = append(calls, s.take(f.driver.Manifest().Plan, f.Flow, earlier))
			}
		}
	})
	if err != nil {
		return nil, err
	} else if len(calls) == 0 {
		return nil, errAbandoned
	}
	results := make([]result, len(calls))
	tasks, running := errgroup.WithContext(ctx)
	for i, c := range calls {
		tasks.Go(func() (err error) {
			results[i], err = f.invoke(running, c, l)
			return err
		})
	}
	if err := tasks.Wait(); err != nil {
		return nil, err
	}
	return results, f.driver.Do(ctx, func(m *coord.Machine, now time.Time) {
		for i, r := range results {
			calls[i].slot.deliver(m, r.messages, now)
		}
	})
}
