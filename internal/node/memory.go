package node

import (
	"fmt"
	"os"
	"runtime/debug"
	"sync"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
)

// stateFraction is the part of --memory, minus programBytes, that is available to keyed state. The
// rest is for in-flight batches, snapshots, compactions, read-ahead and the garbage collector.
const stateFraction = 0.3

// stateMemory returns the budget for keyed state in bytes, or 0 for no limit.
func stateMemory(limit int64) int64 {
	if limit <= 0 {
		return 0
	}
	return max(1, int64(stateFraction*float64(max(limit/2, limit-programBytes))))
}

// readAheadMemory returns the budget in bytes for reading ahead.
func readAheadMemory(limit int64) int64 {
	if limit <= 0 {
		return readahead.DefaultBudget
	}
	return min(max(1, stateMemory(limit)/4), readahead.DefaultBudget)
}

// The Go runtime's limit excludes the mapped binary and a reserve, because the garbage collector
// may overshoot its target.
const (
	programBytes    = 56 << 20
	reserveFraction = 0.15 // of the limit, including the binary
	minReserve      = 0.07 // of what the binary leaves, if that is a large part of the limit
)

// minMemory is the lowest limit that we recommend. Below it, the buffers of a copy and of checkpoints can fill
// the heap. A job with little input still works, so a lower limit is not refused.
const minMemory = 256 << 20

// warnOfLowMemory logs a warning if a process has less than minMemory.
func warnOfLowMemory(p Process, limit int64) {
	if p.Dedicated && limit > 0 && limit < minMemory {
		p.Log.Warn(fmt.Sprintf("--memory is only %d MiB, so a job with much input will be very slow or run out of "+
			"memory; raise --memory to at least %dMiB, and enlarge the container or function if necessary",
			limit>>20, minMemory>>20))
	}
}

// largeMemory is the lowest limit at which we enable the GC ballast, huge pages and memlimit.Pace.
// Half-used pages of 2 MB could exceed a tighter limit.
const largeMemory = 1 << 30

// limitMemory configures the Go runtime's memory limit and heap, unless GOMEMLIMIT is set.
func limitMemory(limit int64, dedicated bool) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if !dedicated && limit < programBytes {
		// No process can meet such a limit, which serves only to evict state. The runtime would
		// collect garbage continuously, even after the job has left its host program.
		return
	}
	if dedicated && (limit <= 0 || limit >= largeMemory) {
		largeHeapOnce.Do(func() { prepareLargeHeap(limit) })
		memlimit.Pace()
	}
	if m := float64(limit); m > 0 {
		debug.SetMemoryLimit(int64(max(m/2, min((1-reserveFraction)*m, (1-minReserve)*(m-programBytes)))))
	}
}

var largeHeapOnce sync.Once

// prepareLargeHeap allocates the ballast, and enables huge pages. It disables the collector meanwhile:
// either allocation would start a collection, and the one in hugePages would inflate the heap goal.
func prepareLargeHeap(limit int64) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	memlimit.Ballast()
	hugePages(limit)
}

// memoryGuard returns the watchdog for the memory limit. It returns nil if there is no limit, or if
// the job is embedded in another program, whose allocations it cannot control.
func memoryGuard(limit int64, dedicated bool) *memlimit.Guard {
	if !dedicated || limit <= 0 {
		return nil
	}
	return memlimit.NewGuard(limit, memlimit.Available(), clock.Real())
}
