// Package process runs jobs and measurements in child processes, to isolate their memory use and CPU time.
package process

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
)

// Spawn runs program with a JSON-encoded argument and decodes its standard output into result. It
// returns the child's CPU time in seconds.
func Spawn(ctx context.Context, program []string, argument, result any) (cpu float64, err error) {
	var out, stderr bytes.Buffer
	arg, err := json.Marshal(argument)
	if err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, program[0], append(slices.Clone(program[1:]), string(arg))...)
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("run the job: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	if err := json.Unmarshal(out.Bytes(), result); err != nil {
		return 0, fmt.Errorf("decode the output of the job: %w", err)
	}
	return (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), nil
}

// Profiled calls f, and writes a CPU profile to path unless that is empty.
func Profiled(path string, f func() error) error {
	if path == "" {
		return f()
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := pprof.StartCPUProfile(file); err != nil {
		return err
	}
	err = f()
	pprof.StopCPUProfile()
	return errors.Join(err, file.Close())
}

// PeakRSS returns this process's peak resident set size in bytes, or 0 outside Linux.
func PeakRSS() int64 { return PeakRSSOf(os.Getpid()) }

// PeakRSSOf is like PeakRSS for a running process.
func PeakRSSOf(pid int) int64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if v, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			// ParseInt returns 0 if the format is unknown.
			n, _ := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(v), "kB")), 10, 64)
			return n << 10
		}
	}
	return 0
}
