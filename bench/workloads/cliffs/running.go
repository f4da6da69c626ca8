package cliffs

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/process"
)

// A runningJob is a job with a process that watches its folders.
type runningJob struct {
	*job
	*process.Child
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
	child, err := process.Start(cmd)
	if err != nil {
		return err
	}
	defer func() {
		child.Stop(os.Interrupt)
		if err != nil {
			err = fmt.Errorf("%w; the job's log is: %s", err, bytes.TrimSpace(log.Bytes()))
		}
	}()
	r := runningJob{j, child}
	if err := r.awaitCommit(ctx); err != nil {
		return err
	}
	if err := r.AwaitIdle(600 * time.Millisecond); err != nil {
		return err
	}
	return f(r)
}

func (r runningJob) awaitCommit(ctx context.Context) error {
	return r.Await(20*time.Millisecond, func() bool {
		s, err := r.committed(ctx) // fails until the job has created its manifest
		return err == nil && s.RowsRead >= r.rows
	})
}

// commit releases the staged files, and returns the CPU time in seconds until they are committed.
func (r runningJob) commit(ctx context.Context) (float64, error) {
	before, err := r.CPUTime()
	if err != nil {
		return 0, err
	}
	if err := r.release(); err != nil {
		return 0, err
	}
	if err := r.awaitCommit(ctx); err != nil {
		return 0, err
	}
	after, err := r.CPUTime()
	return after - before, err
}
