package cost

import (
	"cmp"
	"math"
	"time"

	"github.com/sabot-stream/sabot/internal/coord"
)

const (
	// rowBytes is the assumed size of a shuffled row.
	rowBytes = 100
	// The sizes of shuffle objects in package exchange.
	maxInline        = 64 << 10
	minFull, maxFull = 16 << 20, 64 << 20
	// segmentBytes is the assumed size of a worker's segments without their rows. If checkpoints are
	// small enough to be inline, each worker writes a pack at the share smallPacks of them.
	segmentBytes = 64 << 10
	smallPacks   = 0.2
	// The bytes of state that a worker keeps in memory, and on its default disk.
	workerMemtables = 0.2 * workerGiB * (1 << 30)
	workerCache     = 10 << 30
	// workerPool is the memory for the rows that a worker sends.
	workerPool = workerMemtables / 8
)

// checkpoint returns the time between checkpoints, which fresh reads may shorten.
func (j Job) checkpoint(workers float64) time.Duration {
	interval := cmp.Or(j.Checkpoint, coord.DefaultInterval(int(workers)))
	if refreshes := j.Servers.refreshes(); refreshes > perMonth(interval) {
		return max(time.Duration(float64(month)/refreshes), 2*tripTime) // for a pack and a manifest
	}
	return interval
}

// ClusterRequests returns the S3 costs of a cluster of the given size, without storage.
func (j Job) ClusterRequests(workers float64) []Item {
	return j.processRequests(workers, workerCache, leaseReads*readRequest)
}

// processRequests returns the S3 costs of a long-running job, whose polls cost idleHour dollars an
// hour. Each checkpoint writes the manifest and, unless it is small, one pack per worker. An idle job
// takes no checkpoints.
func (j Job) processRequests(workers, cache, idleHour float64) []Item {
	interval := j.checkpoint(workers)
	checkpoints := min(perMonth(interval), j.events())
	lookups, compactions := j.workerState(workers, cache)
	packs := workers
	if j.isInline(workers) {
		packs *= smallPacks
	}
	requests := (packs+1)*writeRequest + workers*lookups.dollars()
	return append([]Item{
		{"S3: requests for state", checkpoints*requests + idleHour*month.Hours()},
		{"S3: shuffle objects", checkpoints * workers * j.shuffleObjects(workers) * shuffleObjectPrice(workers)},
		{"S3: compactions", checkpoints * workers * compactions.dollars()},
		{"S3: listing the input", perMonth(j.Watch) * j.pages() * writeRequest},
	}, j.Mirror.items(j.Mirror.commits(j.Rate, rollAge))...)
}

// isInline reports whether the checkpoints of a cluster are small enough to be stored in the
// manifest.
func (j Job) isInline(workers float64) bool {
	changed := j.State.changed(j.Rate * j.checkpoint(workers).Seconds())
	return workers*segmentBytes+changed <= float64(coord.DefaultInlineLimits().Checkpoint)
}

// workerState returns the work that state causes in one worker during a checkpoint. Its disk cache,
// whose size is in bytes, is warm.
func (j Job) workerState(workers, cache float64) (lookups, compactions traffic) {
	if j.Rate == 0 {
		return traffic{}, traffic{}
	}
	state := j.State.share(workers)
	events := max(1, j.Rate*j.checkpoint(workers).Seconds()) / workers
	evicted := events * lookupsPerEvent * state.misses(workerMemtables)
	lookups = state.fetch(evicted, state.misses(cache))
	lookups.cpu += evicted * lookupSeconds
	compactions, shared := state.compact(events, cache)
	if !j.isInline(workers) { // otherwise smallPacks counts them
		compactions.writes += shared
	}
	return lookups, compactions
}

// shuffleObjects returns the number of objects that one worker sends during a checkpoint.
func (j Job) shuffleObjects(workers float64) (objects float64) {
	leaving := j.Rate * j.checkpoint(workers).Seconds() / workers * (workers - 1) / workers
	for _, perEvent := range j.shuffles() {
		if bytes := leaving * perEvent; bytes > maxInline {
			objects += math.Ceil(bytes / fullShuffleObject(workers))
		}
	}
	return objects
}

func fullShuffleObject(workers float64) float64 {
	return min(max((workers-1)*(1<<20), minFull), maxFull, workerPool/3)
}

// shuffleObjectPrice returns the price of one write, and of a read by each of the other workers.
func shuffleObjectPrice(workers float64) float64 { return writeRequest + (workers-1)*readRequest }
