package node

import (
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
)

// hugeBytes is the size of the heap region that uses huge pages. It is not resident until used.
const hugeBytes = 128 << 20

// hugePages enables transparent huge pages for the heap, which saves a new process most of its page
// faults.
//
// Go has no setting for this. However, madvise applies to an address range and the allocator reuses
// addresses, so it is enough to advise a temporary slice.
var hugePages = sync.OnceFunc(func() {
	// Disable the collector, so that the slice does not inflate the heap goal.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	advise()
	runtime.GC()
})

func advise() {
	// This is only an optimization, so ignore kernels without huge pages.
	_ = syscall.Madvise(make([]byte, hugeBytes), syscall.MADV_HUGEPAGE)
}
