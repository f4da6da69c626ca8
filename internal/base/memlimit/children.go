package memlimit

import (
	"fmt"
	"os"
	"sync"
)

// children has the function that ends each process that shares the limit, by its id. Like that limit,
// it belongs to the whole process.
var children sync.Map

// Include counts the memory of a child process as that of this one, until exclude is called. If the limit is
// exceeded and the child holds much of the memory, a Guard calls end with these bytes. Include has no effect
// without /proc.
func Include(pid int, end func(bytes int64)) (exclude func()) {
	children.Store(pid, end)
	return func() { children.Delete(pid) }
}

// childBytes returns the memory of the included processes that no file backs.
func childBytes() (bytes int64) {
	for pid := range children.Range {
		bytes += anonymousBytes(pid.(int))
	}
	return bytes
}

func anonymousBytes(pid int) int64 {
	var size, resident, shared int64
	statm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid)) // the process may have exited
	if _, err := fmt.Sscan(string(statm), &size, &resident, &shared); err != nil {
		return 0
	}
	return (resident - shared) * int64(os.Getpagesize())
}

// endLargestChild ends and excludes the largest child if all of them together hold more than some bytes. It
// reports whether it has.
func endLargestChild(threshold int64) bool {
	var largest int
	var most, total int64
	for pid := range children.Range {
		bytes := anonymousBytes(pid.(int))
		total += bytes
		if bytes > most {
			largest, most = pid.(int), bytes
		}
	}
	if total <= threshold {
		return false
	}
	if end, ok := children.LoadAndDelete(largest); ok {
		end.(func(int64))(most)
	}
	return true
}
