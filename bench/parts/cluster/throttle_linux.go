package cluster

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	throttleTick = 10 * time.Millisecond
	// throttleBurst is the time for which a process may save up its share. A slow machine cannot
	// save any.
	throttleBurst = 200 * time.Millisecond
)

// throttle holds a process to a share of one core until it exits. It keeps a token bucket of CPU
// time, and stops the process while that is empty. Unlike a cgroup, this needs no privileges.
func throttle(p *os.Process, share float64) error {
	cpuClock := int32(^p.Pid<<3 | 2) // see clock_getcpuclockid(3)
	go func() {
		var credit, used time.Duration
		var t unix.Timespec
		for last, stopped := time.Now(), false; unix.ClockGettime(cpuClock, &t) == nil; {
			now, total := time.Now(), time.Duration(t.Nano())
			credit += time.Duration(share*float64(now.Sub(last))) - (total - used)
			credit, last, used = min(credit, time.Duration(share*float64(throttleBurst))), now, total
			if stopped != (credit < 0) {
				signal := unix.SIGCONT
				if stopped = !stopped; stopped {
					signal = unix.SIGSTOP
				}
				_ = p.Signal(signal) // it may have exited
			}
			_ = clock.Real().Sleep(context.Background(), throttleTick) // fails only if its context ends
		}
	}()
	return nil
}
