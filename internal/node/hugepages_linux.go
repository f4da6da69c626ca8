package node

import (
	"os"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// The bounds on the size of the heap region that uses huge pages. It is not resident until used.
const minHugeBytes, maxHugeBytes = 128 << 20, 4 << 30

// hugePages enables transparent huge pages for the heap, given the memory limit or 0. That saves a new
// process most of its page faults, and large hash tables most of their TLB misses.
//
// Go has no setting for this. However, madvise applies to an address range and the allocator reuses
// addresses, so it is enough to advise a temporary slice.
func hugePages(limit int64) {
	advise(hugeBytes(limit))
	debug.FreeOSMemory() // or the untouched slice would count against the runtime's limit
}

// hugeBytes returns the size of the region. The kernel may keep all of it resident, even pages that Go has
// released, so it is only a quarter of the limit.
func hugeBytes(limit int64) int {
	// Under strict accounting, even untouched memory is taken from other processes.
	if mode, err := os.ReadFile("/proc/sys/vm/overcommit_memory"); err != nil || strings.HasPrefix(string(mode), "2") {
		return minHugeBytes
	}
	if available := memlimit.Available(); limit <= 0 || limit > available {
		limit = available
	}
	return int(min(max(limit/4, minHugeBytes), maxHugeBytes))
}

func advise(bytes int) {
	// This is only an optimization, so ignore kernels without huge pages.
	_ = syscall.Madvise(uncleared.Make(bytes), syscall.MADV_HUGEPAGE)
}
