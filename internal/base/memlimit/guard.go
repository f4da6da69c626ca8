package memlimit

import (
	"context"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

// MinEnforced is the lowest limit that a Guard enforces. The program alone needs about half of it.
const MinEnforced = 64 << 20

// The thresholds leave headroom for allocations between two measurements.
const (
	nearLimit   = 0.9  // of the limit, for releasing the binary before it raises the peak
	overLimit   = 1.25 // of the limit, for resident memory
	ofAvailable = 0.92 // of the available memory, for memory that the kernel cannot reclaim
	afterGC     = 0.96 // of a threshold; above this, the garbage collector would thrash
	hardLimit   = 1.08 // of a threshold

	drainTimeout = 3 * time.Second
	sampleEvery  = 2 * time.Millisecond
	watchEvery   = 20 * time.Millisecond
	maxInterval  = 200 * time.Millisecond
	releaseEvery = time.Minute // the pages in use come back within milliseconds

	// Watch sleeps for as long as the headroom lasts at maxGrowth, so an idle process rarely wakes up.
	maxGrowth     = 4 << 20 // bytes per millisecond
	maxWatchPause = time.Second
)

// Guard measures the resident memory of the process. Near the limit it releases the unused pages
// of the binary. Above a higher threshold it pauses its callers and collects garbage, and if that
// does not help, it fails for good. A nil Guard never fails. A Guard is safe for concurrent use.
type Guard struct {
	limit, available int64
	clock            clock.Clock
	start            time.Time
	measure          func() (resident, anonymous int64)
	collect, release func()

	mu          sync.Mutex    // held during a measurement
	resident    int64         // bytes, at the last measurement
	nextRelease time.Duration // time since start before which the binary is not released again

	next     atomic.Int64 // time since start at which the next measurement is due
	headroom atomic.Int64 // bytes below the nearest threshold, at the last measurement
	exceeded atomic.Pointer[ExceededError]
}

// NewGuard returns a guard for a limit in bytes. available is the result of Available.
func NewGuard(limit, available int64, c clock.Clock) *Guard {
	return &Guard{
		limit:     limit,
		available: available,
		clock:     c,
		start:     c.Now(),
		measure:   measure,
		collect:   debug.FreeOSMemory,
		release:   releaseProgram,
	}
}

// Limit returns the bytes that the guard enforces, or 0 if it enforces none.
func (g *Guard) Limit() int64 {
	if g == nil || g.limit < MinEnforced {
		return 0
	}
	return lowest(g.limit, g.available)
}

// ExceededError reports that a process needs more memory than it may use. Sizes are in bytes.
type ExceededError struct{ Resident, Limit, Available int64 }

func (e *ExceededError) Error() string {
	s := fmt.Sprintf("out of memory: the process needs %d MiB, and --memory is %d MiB", e.Resident>>20, e.Limit>>20)
	if e.Available > 0 && e.Available < 2*e.Resident {
		s += fmt.Sprintf(" (its container or machine has %d MiB)", e.Available>>20)
	}
	return s
}

// Check returns an *ExceededError once the process is out of memory. It is cheap enough to call for
// every batch.
func (g *Guard) Check() error { return g.Reserve(0) }

// Reserve is Check for a caller that is about to allocate the given number of bytes at once.
func (g *Guard) Reserve(bytes int64) error {
	if g == nil || (bytes == 0 && !g.due()) {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.exceeded.Load() == nil && (bytes > 0 || g.due()) && g.above(1, bytes) != nil {
		g.next.Store(0) // other callers wait too
		g.exceeded.Store(g.drain(bytes))
	}
	if err := g.exceeded.Load(); err != nil {
		return err
	}
	now := g.clock.Now().Sub(g.start)
	if g.limit >= MinEnforced && float64(g.resident) > nearLimit*float64(g.limit) && now >= g.nextRelease {
		g.release()
		g.nextRelease = now + releaseEvery
	}
	g.next.Store(int64(now + g.interval()))
	return nil
}

// drain waits until memory is below the thresholds again. A peak often passes when a checkpoint, a
// compaction or a publication ends. It gives up at once if memory keeps growing.
func (g *Guard) drain(reserve int64) *ExceededError {
	for until := g.clock.Now().Add(drainTimeout); ; {
		g.collect()
		err := g.above(afterGC, reserve)
		if err != nil && endLargestChild(err.Resident/2) { // its owner replaces it, or says what it was doing
			continue
		}
		if err == nil || g.above(hardLimit, 0) != nil || g.clock.Now().After(until) {
			return err
		}
		_ = g.clock.Sleep(context.Background(), sampleEvery) // this context never ends
	}
}

// interval returns the sampling interval, which grows with the headroom of a larger limit.
func (g *Guard) interval() time.Duration {
	return min(maxInterval, sampleEvery*time.Duration(1+g.limit>>28))
}

func (g *Guard) due() bool { return int64(g.clock.Now().Sub(g.start)) >= g.next.Load() }

// above returns an error if the process uses more than a fraction of either threshold.
func (g *Guard) above(fraction float64, reserve int64) *ExceededError {
	resident, anonymous := g.measure()
	g.resident = resident
	resident, anonymous = resident+reserve, anonymous+reserve
	// The kernel decides how much of the binary is resident, so cap its contribution.
	charged := min(resident, anonymous+g.limit/2)
	headroom := math.Inf(1)
	if g.limit >= MinEnforced {
		headroom = fraction*overLimit*float64(g.limit) - float64(charged)
	}
	if g.available > 0 {
		headroom = min(headroom, fraction*ofAvailable*float64(g.available)-float64(anonymous))
	}
	g.headroom.Store(int64(min(headroom, 1<<60)))
	if headroom < 0 {
		return &ExceededError{resident, g.limit, g.available}
	}
	return nil
}

// Exceeded returns the error with which Check has failed, or nil.
func (g *Guard) Exceeded() *ExceededError {
	if g == nil {
		return nil
	}
	return g.exceeded.Load()
}

// Watch covers code that never calls Check, such as connectors. It returns when the context ends,
// or after it has passed an error to fail.
func (g *Guard) Watch(ctx context.Context, fail func(error)) {
	for g != nil && g.clock.Sleep(ctx, g.watchPause()) == nil {
		if err := g.Check(); err != nil {
			fail(err)
			return
		}
	}
}

func (g *Guard) watchPause() time.Duration {
	lasts := time.Duration(g.headroom.Load()/maxGrowth) * time.Millisecond
	return max(watchEvery, g.interval(), min(lasts, maxWatchPause))
}

// measure returns the resident bytes of the process, and how many of them no file backs. Without
// /proc, both are the bytes that the Go runtime has mapped.
func measure() (resident, anonymous int64) {
	var size, shared int64
	text, _ := os.ReadFile("/proc/self/statm")
	if _, err := fmt.Sscan(string(text), &size, &resident, &shared); err == nil {
		page := int64(os.Getpagesize())
		others := childBytes()
		return resident*page + others, (resident-shared)*page + others
	}
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	resident = int64(s[0].Value.Uint64() - s[1].Value.Uint64())
	return resident, resident
}
