package process

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// ticksPerSecond is the unit of the times in /proc/PID/stat.
const ticksPerSecond = 100

// FamilyCPUTime returns the seconds for which the parent of a process and all of the parent's children have run,
// including those that have exited. Given one backend, it measures a whole PostgreSQL server. It needs Linux.
func FamilyCPUTime(pid int) (seconds float64, err error) {
	child, err := readStat(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("process %d must run on this Linux machine: %w", pid, err)
	}
	parentPath := fmt.Sprintf("/proc/%d/stat", child.parent)
	for {
		before, err := readStat(parentPath)
		if err != nil {
			return 0, err
		}
		ticks := before.own + before.reaped
		paths, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
		for _, path := range paths {
			if s, err := readStat(path); err == nil && s.parent == child.parent {
				ticks += s.own
			}
		}
		// A child that has been reaped meanwhile may be missing from the sum.
		if after, err := readStat(parentPath); err != nil || after.reaped == before.reaped {
			return float64(ticks) / ticksPerSecond, err
		}
	}
}

// stat is a part of /proc/PID/stat.
type stat struct {
	parent      int
	own, reaped int // the ticks of the process, and of its children that have exited
}

func readStat(path string) (stat, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return stat{}, err
	}
	// The second field is the program's name in parentheses, which may contain spaces.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 15 {
		return stat{}, fmt.Errorf("%s has too few fields", path)
	}
	field := func(number int) int { // as in proc(5)
		n, _ := strconv.Atoi(fields[number-3]) // The kernel writes only numbers there.
		return n
	}
	return stat{parent: field(4), own: field(14) + field(15), reaped: field(16) + field(17)}, nil
}
