package sim

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// job is a job in the bucket, with its processes.
type job struct {
	*world
	id      string
	paths   checkpoint.Paths
	current *pb.Manifest // committed manifest; nil: none yet
	coords  []*coordinator
	workers []*worker
	user    *user

	sinkFiles map[string][]row    // published rows by name of the output
	wrote     map[string]int      // step of each publication
	endedAt   int                 // step at which a manifest recorded the end of the input
	pinStates map[string]pinState // state at the creation of each pin
	void      []voided            // outputs that a restore has invalidated
	origin    *pinState           // pin from which a clone was made; nil: the job is not a clone
	run       string              // run of the clone's first manifest

	shuffles  map[string]*shuffleObject // by key
	pinNeeds  map[string][]string       // by key of a copy: the objects that it references
	restoring map[string]string         // by nonce of a restored manifest: id of the pin

	follower follower

	gone        departures
	pausedUntil [allSplits]int              // step until which a split delivers no rows
	contents    map[objstore.Version]string // bodies by version; see sameContent
}

// pinState is the state of a job when a pin was created.
type pinState struct {
	manifest *pb.Manifest
	out      map[string][]row // rows published by then, by sink
	gone     map[int]int      // rows of the splits that had left the manifest
}

// voided describes the outputs that a restore has announced as repeated; see checkpoint.Repeated.
type voided struct {
	run    string
	above  uint64
	upTo   uint64
	listed map[string]bool // names of the outputs that were open in the restored manifest
}

// newJob adds a job with a number of workers. In Invocations, each process brings its own.
func (w *world) newJob(name string, workers int) *job {
	if w.invocations {
		workers = 0
	}
	j := &job{
		world:     w,
		id:        name,
		paths:     checkpoint.NewPaths(name),
		sinkFiles: map[string][]row{},
		wrote:     map[string]int{},
		pinStates: map[string]pinState{},
		shuffles:  map[string]*shuffleObject{},
		pinNeeds:  map[string][]string{},
		restoring: map[string]string{},
		gone:      newDepartures(),
	}
	for i := range workers {
		k := &worker{j: j, name: fmt.Sprint(name, "/worker", i)}
		if w.staged && workers == 3 {
			k.stages = []uint32{uint32(i)}
		}
		j.workers = append(j.workers, k)
	}
	j.user = &user{j: j}
	w.jobs = append(w.jobs, j)
	return j
}

// runStep lets one of the job's processes, or its user, do one step.
func (j *job) runStep() {
	if j.origin != nil && j.current == nil {
		return // the clone has no manifest yet
	}
	if slices.ContainsFunc(j.coords, (*coordinator).exited) {
		j.coords = slices.DeleteFunc(slices.Clone(j.coords), (*coordinator).exited)
	}
	leads := slices.ContainsFunc(j.coords, func(c *coordinator) bool { return !c.over() && c.frozen <= j.step })
	if j.current != nil && j.current.FinishedUs != 0 {
		leads = true // a finished job needs no new coordinator
	}
	replaced := !leads && j.intn(2) == 0
	if replaced || j.fault(400) || (j.invocations && j.fault(300)) ||
		(j.exhausted() && j.current.Sources[0].Live) {
		j.startCoordinator()
		return
	}
	n := len(j.workers) * 2
	switch x := j.intn(n + 4); {
	case x < n:
		j.workers[x/2].runStep()
	case x == n+3:
		j.user.runStep()
	case len(j.coords) > 0:
		c := j.coords[len(j.coords)-1]
		if j.intn(3) == 0 {
			c = j.coords[j.intn(len(j.coords))]
		}
		c.runStep()
	}
}

// over reports whether all processes of the job are done.
func (j *job) over() bool {
	if j.origin != nil && j.current == nil {
		return true
	}
	return j.current != nil && j.current.FinishedUs != 0 && !slices.ContainsFunc(j.coords,
		func(c *coordinator) bool { return !c.over() })
}

// leader returns a coordinator that accepts requests, or nil if there is none.
func (j *job) leader() *coordinator {
	for _, c := range j.coords {
		if !c.over() && !c.busy && c.frozen <= j.step {
			return c
		}
	}
	return nil
}

// paused reports whether a split is paused. Occasional long pauses leave groups with nothing to
// commit.
func (j *job) paused(split int) bool {
	if j.fault(60) {
		j.pausedUntil[split] = j.step + j.intn(24000/j.pace)
		j.stats["splits that pause"]++
	}
	return !j.healed && j.pausedUntil[split] > j.step
}
