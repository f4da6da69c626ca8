// Package fleet supervises a resizable set of identical child processes. It restarts failed
// processes with exponential backoff and stops surplus processes with SIGTERM.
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

// Fleet is a set of processes that run the same command. It is not safe for concurrent use.
type Fleet struct {
	Command []string
	Log     *slog.Logger
	Output  io.Writer // receives the output of all processes

	members []*member
	exits   chan *member
	next    int // number of the next process
	retry   time.Time
	backoff time.Duration // current restart backoff
	done    int           // unrequested clean exits since the last call to Released
}

type member struct {
	name     string
	cmd      *exec.Cmd
	began    time.Time
	stopping bool
	err      error
}

const (
	minBackoff = time.Second
	maxBackoff = time.Minute
	// stableUptime is the uptime after which a failure resets the backoff.
	stableUptime = time.Minute
)

// New returns an empty fleet.
func New(command []string, log *slog.Logger, output io.Writer) *Fleet {
	return &Fleet{Command: command, Log: log, Output: output, exits: make(chan *member)}
}

// Size returns the number of running processes that have not been asked to stop.
func (f *Fleet) Size() (n int) {
	for _, m := range f.members {
		if !m.stopping {
			n++
		}
	}
	return n
}

// Released reports whether a process has exited cleanly on its own since the last call. Workers do
// so when their job finishes or is stopped.
func (f *Fleet) Released() bool {
	n := f.done
	f.done = 0
	return n > 0
}

// Exits returns the channel of exited processes. The caller must pass each value to Exited.
func (f *Fleet) Exits() <-chan *member { return f.exits }

// Exited removes a process from the fleet and, if it failed, starts the backoff.
func (f *Fleet) Exited(m *member) {
	f.members = slices.DeleteFunc(f.members, func(x *member) bool { return x == m })
	switch {
	case m.stopping:
		f.Log.Info("process has stopped", "name", m.name)
	case m.err == nil:
		f.done++
		f.Log.Info("process has ended", "name", m.name)
	default:
		f.backoff = min(max(minBackoff, 2*f.backoff), maxBackoff)
		if time.Since(m.began) >= stableUptime {
			f.backoff = minBackoff
		}
		f.retry = time.Now().Add(f.backoff)
		f.Log.Warn("process has failed", "name", m.name, "error", m.err, "restart_in", f.backoff)
	}
}

// Resize starts or stops processes until n are running, stopping the newest first. It starts none
// during a backoff, so the caller must call it periodically.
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
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // shield the child from Ctrl-C; Close stops it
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
	f.Log.Info("stopping process", "name", m.name)
	_ = m.cmd.Process.Signal(syscall.SIGTERM) // fails only if the process has ended
}

// Close stops all processes and waits for them. If ctx is canceled first, it kills them.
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
