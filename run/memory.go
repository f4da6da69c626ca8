package run

import (
	"os"
	"runtime"
	"runtime/debug"

	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/memlimit"
)

// stateFraction is the part of --memory, minus programBytes, that is available to keyed state. The
// rest is for in-flight batches, snapshots, compactions and the garbage collector.
const stateFraction = 0.3

// stateMemory returns the budget for keyed state in bytes, or 0 for no limit.
func (o Options) stateMemory() int64 {
	if o.Memory <= 0 {
		return 0
	}
	return max(1, int64(stateFraction*float64(max(o.Memory/2, o.Memory-programBytes))))
}

// The Go runtime's limit excludes the mapped binary and a reserve, because the garbage collector
// may overshoot its target.
const (
	programBytes    = 56 << 20
	reserveFraction = 0.15
)

// largeMemory is the lowest limit at which we enable the GC ballast and huge pages.
const largeMemory = 1 << 30

// laneMemory is the estimated memory for one lane's batches and buffers.
const laneMemory = 64 << 20

// defaultResources sets the defaults of Memory and Lanes. A process may reach 1.5 times its limit, so
// the default is two thirds of the available memory.
func (o *Options) defaultResources() {
	if o.Memory == 0 && o.autoMemory {
		o.Memory = memlimit.Default()
	}
	if o.Lanes == 0 {
		o.Lanes = min(256, runtime.GOMAXPROCS(0))
		if o.Memory > 0 {
			o.Lanes = min(o.Lanes, max(2, int(o.Memory/laneMemory)))
		}
	}
}

// limitMemory configures the Go runtime's memory limit and heap, unless GOMEMLIMIT is set.
func (o Options) limitMemory() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if o.ownsProcess && (o.Memory <= 0 || o.Memory >= largeMemory) {
		memlimit.Ballast()
		hugePages()
	}
	if m := float64(o.Memory); m > 0 {
		debug.SetMemoryLimit(int64(max(m/2, min((1-reserveFraction)*m, m-programBytes))))
	}
}

// guard returns the watchdog for the memory limit. It returns nil if there is no limit, or if the
// job is embedded in another program, whose allocations it cannot control.
func (o Options) guard() *memlimit.Guard {
	if !o.ownsProcess || o.Memory <= 0 {
		return nil
	}
	return memlimit.NewGuard(o.Memory, memlimit.Available(), clock.Real())
}
