package cliffs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/process"
)

// A runningJob is a job with a process that watches its folders.
type runningJob struct {
	*job
	pid    int
	exited <-chan struct{}
}

// whileRunning starts a process, waits until it is idle, calls f, and stops the process.
func (j *job) whileRunning(ctx context.Context, f func(runningJob) error) error {
	// Frequent checkpoints only shorten the wait for each commit.
	return j.whileRunningWith(ctx, []string{"--checkpoint", "200ms"}, f)
}

func (j *job) whileRunningWith(ctx context.Context, flags []string, f func(runningJob) error) (err error) {
	cmd, err := j.start(ctx, flags...)
	if err != nil {
		return err
	}
	var log bytes.Buffer
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // it is stopped by a signal, and await notices an earlier exit
	}()
	defer func() {
		_ = cmd.Process.Signal(os.Interrupt) // fails only if it has exited
		<-exited
		if err != nil {
			err = fmt.Errorf("%w; the job's log is: %s", err, bytes.TrimSpace(log.Bytes()))
		}
	}()
	r := runningJob{j, cmd.Process.Pid, exited}
	if err := r.awaitCommit(ctx); err != nil {
		return err
	}
	if err := r.awaitIdle(); err != nil {
		return err
	}
	return f(r)
}

// await polls a condition at an interval, for as long as the process runs.
func (r runningJob) await(interval time.Duration, done func() bool) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-r.exited:
			return errors.New("the job has stopped")
		case <-ticker.C:
			if done() {
				return nil
			}
		}
	}
}

func (r runningJob) awaitCommit(ctx context.Context) error {
	return r.await(20*time.Millisecond, func() bool {
		s, err := r.committed(ctx) // fails until the job has created its manifest
		return err == nil && s.RowsRead >= r.rows
	})
}

// awaitIdle waits until compactions have ended, which is when the process uses under 5 % of a core.
func (r runningJob) awaitIdle() error {
	const interval = 600 * time.Millisecond
	last := 0.0
	return r.await(interval, func() bool {
		now, err := process.CPUTime(r.pid)
		used := now - last
		last = now
		return err == nil && used < 0.05*interval.Seconds()
	})
}

// commit releases the staged files, and returns the CPU time in seconds until they are committed.
func (r runningJob) commit(ctx context.Context) (float64, error) {
	before, err := process.CPUTime(r.pid)
	if err != nil {
		return 0, err
	}
	if err := r.release(); err != nil {
		return 0, err
	}
	if err := r.awaitCommit(ctx); err != nil {
		return 0, err
	}
	after, err := process.CPUTime(r.pid)
	return after - before, err
}
