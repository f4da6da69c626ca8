package process

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Usage has the resources of a process from start to exit.
type Usage struct {
	CPU     float64 // seconds
	PeakRSS int64   // bytes; 0 outside Linux
}

// Measure runs a command, and returns its standard output and its usage. An error includes the
// standard error.
func Measure(cmd *exec.Cmd) (output []byte, u Usage, err error) {
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Start(); err != nil {
		return nil, u, err
	}
	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()
	// The peak that the kernel reports at exit is never below the parent's size, so poll instead.
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			u.PeakRSS = max(u.PeakRSS, PeakRSSOf(cmd.Process.Pid))
		case err := <-exited:
			if err != nil {
				return nil, u, fmt.Errorf("run %s: %w: %s", cmd.Path, err, bytes.TrimSpace(stderr.Bytes()))
			}
			u.CPU = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
			return out.Bytes(), u, nil
		}
	}
}

// CPUTime returns the seconds for which the threads of a running process have run. It needs Linux.
func CPUTime(pid int) (seconds float64, err error) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid)) // the pattern is valid
	if len(threads) == 0 {
		return 0, fmt.Errorf("/proc has no CPU time for process %d: it must run on this Linux machine", pid)
	}
	for _, path := range threads {
		text, err := os.ReadFile(path)
		if err != nil {
			return 0, err
		}
		first, _, _ := strings.Cut(string(text), " ")
		nanoseconds, err := strconv.ParseFloat(first, 64)
		if err != nil {
			return 0, fmt.Errorf("read %s: %w", path, err)
		}
		seconds += nanoseconds / 1e9
	}
	return seconds, nil
}
