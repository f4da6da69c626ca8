// Package fleet runs as many processes of one command as are wanted. It starts them, asks surplus ones to
// stop, and replaces those that fail.
package fleet

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// Fleet is a number of processes of one command. Its methods are called from one goroutine.
type Fleet struct {
	Command []string
	Log     *slog.Logger
	Output  io.Writer // receives the output of all processes

	members []*member
	exits   chan *member
	next    int // number of the next process
	retry   time.Time
	wait    time.Duration // before the next start after a failure
	done    int           // processes that have ended without being asked to, and without a failure
}

type member struct {
	name     string
	cmd      *exec.Cmd
	began    time.Time
	stopping bool
	err      error
}

const (
	firstWait = time.Second
	lastWait  = time.Minute
	// stable is how long a process must have run for its failure to count as the first one.
	stable = time.Minute
)

// New returns a fleet without processes.
func New(command []string, log *slog.Logger, output io.Writer) *Fleet {
	return &Fleet{Command: command, Log: log, Output: output, exits: make(chan *member)}
}

// Size returns the number of processes that run and have not been asked to stop.
func (f *Fleet) Size() (n int) {
	for _, m := range f.members {
		if !m.stopping {
			n++
		}
	}
	return n
}

// Released reports whether a process has ended by itself, without a failure, since the last call. Workers do
// so when their job has finished or was stopped.
func (f *Fleet) Released() bool {
	n := f.done
	f.done = 0
	return n > 0
}

// Exits returns the channel whose values must be passed to Exited.
func (f *Fleet) Exits() <-chan *member { return f.exits }

// Exited handles the end of a process.
func (f *Fleet) Exited(m *member) {
	f.members = slices.DeleteFunc(f.members, func(x *member) bool { return x == m })
	switch {
	case m.stopping:
		f.Log.Info("process has stopped", "name", m.name)
	case m.err == nil:
		f.done++
		f.Log.Info("process has ended", "name", m.name)
	default:
		f.wait = min(max(firstWait, 2*f.wait), lastWait)
		if time.Since(m.began) >= stable {
			f.wait = firstWait
		}
		f.retry = time.Now().Add(f.wait)
		f.Log.Warn("process has failed", "name", m.name, "error", m.err, "restart_in", f.wait)
	}
}

// Resize starts or stops processes until n are running. The newest ones are stopped first. After a failure
// it waits before it starts the next one.
func (f *Fleet) Resize(n int) error {
	for f.Size() < n && !time.Now().Before(f.retry) {
		if err := f.start(); err != nil {
			return err
		}
	}
	for i := len(f.members) - 1; i >= 0 && f.Size() > n; i-- {
		f.stop(f.members[i])
	}
	return nil
}

func (f *Fleet) start() error {
	f.next++
	m := &member{name: fmt.Sprintf("worker-%d", f.next), began: time.Now()}
	m.cmd = exec.Command(f.Command[0], f.Command[1:]...)
	m.cmd.Env = append(os.Environ(), "SABOT_NAME="+m.name)
	m.cmd.Stdout, m.cmd.Stderr = f.Output, f.Output
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C reaches only this process, which stops the others
	if err := m.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", f.Command[0], err)
	}
	f.members = append(f.members, m)
	f.Log.Info("process started", "name", m.name, "pid", m.cmd.Process.Pid)
	go func() {
		m.err = m.cmd.Wait()
		f.exits <- m
	}()
	return nil
}

func (f *Fleet) stop(m *member) {
	if m.stopping {
		return
	}
	m.stopping = true
	f.Log.Info("stopping a process after a last checkpoint", "name", m.name)
	_ = m.cmd.Process.Signal(syscall.SIGTERM) // fails only if the process has ended
}

// Close stops all processes and waits for them. If ctx ends first, it kills them.
func (f *Fleet) Close(ctx context.Context) {
	for _, m := range f.members {
		f.stop(m)
	}
	killed := ctx.Done()
	for len(f.members) > 0 {
		select {
		case m := <-f.exits:
			f.Exited(m)
		case <-killed:
			killed = nil
			for _, m := range f.members {
				_ = m.cmd.Process.Kill()
			}
		}
	}
}
