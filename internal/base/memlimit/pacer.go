package memlimit

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// Pace makes the garbage collector run earlier while a large heap has few pointers. By default, the heap
// may double between two collections, to amortize their cost. But that cost depends on the pointers, and
// most keyed state has none. Only a program that owns its process should call Pace. It does nothing if
// GOGC is set.
func Pace() { pace() }

var pace = sync.OnceFunc(func() {
	if os.Getenv("GOGC") == "" {
		afterEachCollection(func() {
			s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
			metrics.Read(s)
			debug.SetGCPercent(growthPercent(s[0].Value.Uint64(), s[1].Value.Uint64()))
		})
	}
})

// afterEachCollection calls f whenever the collector has freed a sentinel, and then allocates another.
func afterEachCollection(f func()) {
	sentinel := new(*byte) // has a pointer, so that it does not share its memory with other tiny objects
	runtime.AddCleanup(sentinel, func(struct{}) {
		f()
		afterEachCollection(f)
	}, struct{}{})
}

// The heap may grow by the largest of these amounts between two collections, but at most double.
const (
	minGrowthBytes   = 128 << 20
	minGrowthPercent = 20
	growthPerScanned = 8 // bytes for each byte that a collection must scan for pointers
)

// growthPercent returns the value of GOGC, given the bytes of the live heap and of its part with pointers.
func growthPercent(live, scanned uint64) int {
	growth := max(minGrowthBytes, growthPerScanned*scanned)
	return int(min(100, max(minGrowthPercent, 100*growth/max(1, live))))
}
