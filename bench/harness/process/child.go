package process

import (
	"errors"
	"os"
	"os/exec"
	"time"
)

// gracePeriod is how long Wait waits before it sends SIGKILL.
const gracePeriod = 2 * time.Minute

// Child is a process that runs until the benchmark stops it. Its exit code is ignored, because any
// earlier exit is a failure, which its log explains.
type Child struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

// Start starts a command. The caller must call Stop, or Signal and Wait.
func Start(cmd *exec.Cmd) (*Child, error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &Child{cmd, make(chan struct{})}
	go func() {
		defer close(c.exited)
		_ = cmd.Wait() // see Child
	}()
	return c, nil
}

// HasExited reports whether the process has exited, and all its output has been copied.
func (c *Child) HasExited() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

// Signal sends a signal, unless the process has exited.
func (c *Child) Signal(signal os.Signal) {
	_ = c.cmd.Process.Signal(signal) // fails only after the exit
}

// Wait waits until the process exits, and kills it after two minutes.
func (c *Child) Wait() {
	select {
	case <-c.exited:
	case <-time.After(gracePeriod):
		c.Signal(os.Kill)
		<-c.exited
	}
}

// Stop calls Signal and Wait.
func (c *Child) Stop(signal os.Signal) {
	c.Signal(signal)
	c.Wait()
}

// Await polls a condition at an interval. It returns an error if the process exits first.
func (c *Child) Await(interval time.Duration, isDone func() bool) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-c.exited:
			return errors.New("the job has stopped")
		case <-ticker.C:
			if isDone() {
				return nil
			}
		}
	}
}

// AwaitIdle waits for an interval in which the process uses under 5 % of a core. A job's
// compactions have ended by then. It needs Linux.
func (c *Child) AwaitIdle(interval time.Duration) error {
	last := 0.0
	return c.Await(interval, func() bool {
		now, err := c.CPUTime()
		used := now - last
		last = now
		return err == nil && used < 0.05*interval.Seconds()
	})
}

// CPUTime returns the seconds for which the running process has run. It needs Linux.
func (c *Child) CPUTime() (seconds float64, err error) { return CPUTime(c.cmd.Process.Pid) }

// TotalCPUTime returns the CPU time from start to exit. Call it after Wait.
func (c *Child) TotalCPUTime() time.Duration {
	return c.cmd.ProcessState.UserTime() + c.cmd.ProcessState.SystemTime()
}

// PeakRSS returns the peak resident set size of the running process in bytes, or 0 outside Linux.
func (c *Child) PeakRSS() int64 { return PeakRSSOf(c.cmd.Process.Pid) }
