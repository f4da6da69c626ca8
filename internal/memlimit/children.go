package memlimit

import (
	"fmt"
	"os"
	"sync"
)

// children has the ids of the processes that share the limit. Like that limit, it belongs to the
// whole process.
var children sync.Map

// Include counts the memory of a child process as that of this one, until exclude is called. It has
// no effect without /proc.
func Include(pid int) (exclude func()) {
	children.Store(pid, true)
	return func() { children.Delete(pid) }
}

// childBytes returns the memory of the included processes that no file backs.
func childBytes() (bytes int64) {
	for pid := range children.Range {
		var size, resident, shared int64
		statm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid)) // the process may have exited
		if _, err := fmt.Sscan(string(statm), &size, &resident, &shared); err == nil {
			bytes += (resident - shared) * int64(os.Getpagesize())
		}
	}
	return bytes
}
