package cost

import (
	"cmp"
	"math"
	"time"
)

const (
	// tripTime is the latency of a round of requests, which is that of the slowest one.
	tripTime = 50 * time.Millisecond
	// busyTrips counts the trips that input adds to an invocation. It reads the input, the backup
	// and the state, and writes a pack and two manifests.
	busyTrips = 6
	// A function downloads at linkRate bytes per second, once it has used up its burst.
	linkRate, linkBurst = 80e6, 300e6
	// environmentLife is the assumed time after which Lambda replaces a function's environment, and
	// with it the disk cache.
	environmentLife = 2 * time.Hour
)

// Disk returns the size of the function's disk in MB. The default is that of the Terraform module.
func (j Job) Disk() float64 {
	return cmp.Or(j.DiskMB, min(maxDiskMB, max(freeDiskMB, math.Ceil(diskPerState*j.State.Bytes/1e6))))
}

// lambdaSecond returns the price of a second of the function's memory.
func lambdaSecond() float64 { return lambdaMiB / 1024.0 * lambdaGBSecond }

// diskSecond returns the price of a second of the function's disk.
func (j Job) diskSecond() float64 { return (j.Disk() - freeDiskMB) / 1024 * diskGBSecond }

// invocation is the average work that state causes in an invocation with input.
type invocation struct {
	lookups, compactions traffic
	seconds              float64
}

// invoke returns the average of the busy invocations of an environment, whose cache begins empty.
// There are perMonth of them in a month.
func (j Job) invoke(perMonth float64) (mean invocation) {
	if perMonth == 0 {
		return invocation{}
	}
	events := j.events() / perMonth
	capacity, cached := j.Disk()*(1<<20)*cacheShare, 0.0
	n := math.Ceil(perMonth * environmentLife.Hours() / month.Hours())
	for range int(n) {
		var one invocation
		one, cached = j.State.invoke(events, cached, capacity)
		mean.lookups.add(one.lookups, 1/n)
		mean.compactions.add(one.compactions, 1/n)
		mean.seconds += one.seconds / n
	}
	return mean
}

// invoke returns the work of one invocation, and the bytes that the disk cache holds afterwards.
func (s State) invoke(events, cached, capacity float64) (invocation, float64) {
	var i invocation
	var shared float64
	i.lookups, cached = s.lookUp(events, cached, capacity)
	i.compactions, shared = s.compact(events, cached)
	i.compactions.writes += shared
	// The lane waits for its reads, and shares the only vCPU with the compactions.
	throttled := max(0, i.lookups.downloaded+i.compactions.downloaded-linkBurst) / linkRate
	cpu := i.lookups.cpu + i.compactions.cpu
	i.seconds = (busyTrips+i.lookups.trips)*tripTime.Seconds() + max(cpu, throttled)
	return i, min(capacity, cached+i.compactions.downloaded)
}
