package cost

import (
	"cmp"
	"math"
)

// The shape of the state that the model assumes: a keyed source, a join and a view.
const (
	// lookupsPerEvent is the number of tables that an event reads. The view is only written.
	lookupsPerEvent = 2
	// readShare is the part of the state that is in these tables.
	readShare = lookupsPerEvent / 3.0
	// keySpaces is the number of LSM trees of a worker: three tables in eight ranges of hashes.
	keySpaces = 3 * 8
	// defaultRowBytes is the default of State.RowBytes, if the size of the state is known.
	defaultRowBytes = 1000
)

// Parameters of the engine. TestModulesMatch compares them with their sources.
const (
	maxGet      = 512 << 10
	bridgedGap  = maxGet / 2 // reads that are closer may share a request
	gapShare    = 4          // the gaps that are read along add at most 1/gapShare to the bytes
	inFlight    = 64         // requests
	waitingRows = 1 << 15    // that one fetch serves
	smallRun    = 256 << 10
	smallFanIn  = 8 // small runs that are merged
	tierFanIn   = 4 // larger runs that are merged
	fullShare   = 3 // a tree is rewritten once its newer runs have 1/fullShare of its size
	budgetShare = 8 // the compactions of a checkpoint read at most 1/budgetShare of the state
	partedBytes = 32 << 20
	partBytes   = 8 << 20
	// preloadBytes is the size up to which a table is read whole.
	preloadBytes = 16 << 20
)

// Measured on the model of S3, with one vCPU.
const (
	lookupBytes    = 96 << 10 // the pages of the disk cache that a block touches
	lookupSeconds  = 100e-6   // CPU time to find and decode a row
	downloadRate   = 600e6    // bytes per CPU second
	compactionRate = 60e6     // bytes of output per CPU second
	// storedFactor is the size of the objects relative to the state. It allows for obsolete rows
	// and for retained checkpoints.
	storedFactor = 1.6
)

// State describes the keyed state of a job, whose events change random rows of it. The zero value
// is state that is too small to matter.
type State struct {
	Bytes    float64 // as stored in the bucket
	RowBytes float64 // that an event rewrites, in all tables together; 0: a default
}

func (s State) rowBytes() float64 {
	if s.Bytes == 0 {
		return cmp.Or(s.RowBytes, rowBytes)
	}
	return cmp.Or(s.RowBytes, defaultRowBytes)
}

// share returns the part of the state that one of n workers owns.
func (s State) share(n float64) State { return State{s.Bytes / n, s.rowBytes()} }

// changed returns the bytes that a checkpoint writes for some events. It writes each row only once.
func (s State) changed(events float64) float64 {
	if s.Bytes == 0 {
		return events * s.rowBytes()
	}
	return s.Bytes * -math.Expm1(-events*s.rowBytes()/s.Bytes)
}

// traffic is the work that state causes, on average.
type traffic struct {
	reads, writes float64 // requests
	downloaded    float64 // bytes
	trips         float64 // rounds of requests that wait for each other
	cpu           float64 // seconds
}

// add adds a multiple of u.
func (t *traffic) add(u traffic, times float64) {
	t.reads += u.reads * times
	t.writes += u.writes * times
	t.downloaded += u.downloaded * times
	t.trips += u.trips * times
	t.cpu += u.cpu * times
}

func (t traffic) dollars() float64 { return t.reads*readRequest + t.writes*writeRequest }

// misses returns the share of the state that a cache of this size lacks.
func (s State) misses(cached float64) float64 {
	if cached >= s.Bytes {
		return 0
	}
	return 1 - cached/s.Bytes
}

// fetch returns the traffic with which a lane finds the blocks of some waiting lookups, if its cache lacks
// a share of them.
//
// Keys are hashed, so their blocks are a Poisson process over the tables that are read. Adjacent blocks
// form a run, and the gaps between runs are exponentially distributed. The fetcher reads the shortest gaps
// along, each of which saves a request.
func (s State) fetch(lookups, missing float64) traffic {
	if lookups == 0 || missing == 0 {
		return traffic{}
	}
	distance := s.Bytes * readShare / lookups
	wanted := s.Bytes * readShare * -math.Expm1(-lookupBytes/distance)
	runs := lookups * math.Exp(-lookupBytes/distance)
	// longest is the longest gap that is read along, in units of distance.
	longest := bridgedGap / distance
	gaps := func() float64 { return runs * distance * (1 - math.Exp(-longest)*(1+longest)) }
	for gaps() > wanted/gapShare {
		longest *= 0.9
	}
	bytes := missing * (wanted + gaps())
	reads := max(missing*runs*math.Exp(-longest), bytes/maxGet)
	return traffic{
		reads:      reads,
		downloaded: bytes,
		trips:      lookupsPerEvent*-math.Expm1(-reads/lookupsPerEvent) + reads/inFlight,
		cpu:        bytes / downloadRate,
	}
}

// lookUp returns the traffic with which a new lane finds the rows of some events, and the bytes
// that the disk cache holds afterwards. One fetch serves all rows that can wait together.
func (s State) lookUp(events, cached, capacity float64) (traffic, float64) {
	var t traffic
	if s.Bytes <= lookupsPerEvent*preloadBytes { // the first lookup loads all of it
		if missing := s.Bytes * s.misses(cached); missing > 0 {
			t = traffic{reads: keySpaces, downloaded: missing, trips: lookupsPerEvent}
		}
		t.cpu = s.Bytes / downloadRate
		return t, min(capacity, s.Bytes)
	}
	// A row that changes again is still in memory.
	rows := s.changed(events) / s.rowBytes()
	t.cpu = rows * lookupsPerEvent * lookupSeconds
	fetches := max(1, math.Ceil(rows/waitingRows))
	// The first fetch fills the cache for the others.
	for _, times := range []float64{1, fetches - 1} {
		one := s.fetch(rows/fetches*lookupsPerEvent, s.misses(cached))
		t.add(one, times)
		cached = min(capacity, cached+times*one.downloaded/readShare)
	}
	return t, cached
}

// compact returns the compactions per checkpoint, if each checkpoint follows some events. It counts
// the outputs that get their own objects in own, and returns the chance of a shared one in shared.
//
// A checkpoint adds a run to each tree. Runs are merged tier by tier, until the tree is rewritten.
func (s State) compact(events, cached float64) (own traffic, shared float64) {
	if events == 0 {
		return traffic{}, 0
	}
	tree, run := s.Bytes/keySpaces, s.changed(events)/keySpaces
	var written float64
	// merge adds the merges that consume some bytes of new runs each.
	merge := func(consumed, output float64) {
		merges := keySpaces * min(1, run/consumed)
		written += merges * output
		if output < smallRun {
			shared += merges
		} else {
			own.writes += merges * uploads(output)
		}
	}
	full := max(tree/fullShare, min(smallFanIn*run, smallRun))
	for size := nextTier(run); size < full; size = nextTier(size) {
		merge(size, size)
	}
	merge(full, tree)
	// Beyond the budget, compactions wait, and then merge more runs at once.
	if budget := max(s.Bytes/budgetShare, 2*smallRun); written > budget {
		own.writes *= budget / written
		written = budget
	}
	own.downloaded = written * s.misses(cached)
	own.reads = own.downloaded / maxGet
	own.cpu = written / compactionRate
	return own, min(1, shared)
}

// nextTier returns the size of the run into which runs of the given size are merged.
func nextTier(size float64) float64 {
	if size < smallRun {
		return size * smallFanIn
	}
	return size * tierFanIn
}

// uploads returns the requests that write some bytes. An upload in parts needs two more to begin
// and end.
func uploads(bytes float64) float64 {
	if bytes < partedBytes {
		return 1
	}
	return math.Ceil(bytes/partBytes) + 2
}

// storage returns the line item for the state in the bucket.
func (s State) storage() Item {
	return Item{"S3: storage of the state", s.Bytes * storedFactor / (1 << 30) * storageGB}
}
