package coord

import (
	"maps"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// A job that is behind takes large steps, because its intermediate results are outdated anyway. Its
// checkpoint interval doubles, its compactions wait, and its lanes hold rows and changes for longer.
//
// Checkpoints cover the whole job, so this applies only while every result is behind. All other
// reasons for a checkpoint still apply; see checkpointDue.

const (
	// maxStride bounds the intervals that a crash makes the job repeat.
	maxStride = 16
	// maxStepTime is a further bound for long intervals. Compactions wait no longer either, or the stored
	// bytes of an overloaded job would far exceed the live bytes.
	maxStepTime = time.Minute
	// minBacklogAge distinguishes a backlog from a burst.
	minBacklogAge = time.Second
)

// catchUp describes how far a job is behind.
type catchUp struct {
	ages map[string]time.Duration // by source or backfill, as in pb.Backlog

	delaysAll bool          // every result depends on one of these operators
	age       time.Duration // for how long that has been so

	stride time.Duration // the longer checkpoint interval; 0 unless the job takes large steps
}

// updateCatchUp decides on the size of the job's steps, and sends it to the workers.
func (m *Machine) updateCatchUp() {
	c := &m.catchUp
	if ages := m.backlogAges(); !maps.Equal(ages, c.ages) {
		c.ages = ages
		c.age, c.delaysAll = leastDelay(m.manifest, ages)
	}
	c.stride = m.stride()
	for _, w := range m.members {
		if large := c.stride > 0; w.assigned && w.takesLargeSteps != large {
			w.takesLargeSteps = large
			m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Steps{Steps: &pb.Steps{Large: large}}})
		}
	}
}

// backlogAges returns the age of each operator's oldest backlog.
func (m *Machine) backlogAges() (ages map[string]time.Duration) {
	for _, w := range m.members {
		for _, b := range w.progress.GetBacklogs() {
			if ages == nil {
				ages = map[string]time.Duration{}
			}
			ages[b.Operator] = max(ages[b.Operator], time.Duration(b.AgeMs)*time.Millisecond)
		}
	}
	return ages
}

// leastDelay returns for how long all results have been behind, or false if one is up to date.
func leastDelay(manifest *pb.Manifest, ages map[string]time.Duration) (time.Duration, bool) {
	if len(ages) == 0 {
		return 0, false
	}
	least := slices.Max(slices.Collect(maps.Values(ages)))
	if isBounded(manifest) { // The other results get no more input.
		return least, true
	}
	p, err := checkpoint.PlanOf(manifest)
	if err != nil {
		return 0, false
	}
	const upToDate = -1
	delays := make([]time.Duration, len(p.Nodes))
	for id, n := range p.Nodes {
		delay, ok := ages[n.Name]
		if !ok {
			delay = upToDate
		}
		for _, in := range n.Inputs {
			delay = max(delay, delays[in])
		}
		delays[id] = delay
		if n.IsResult() {
			least = min(least, delay)
		}
	}
	return max(0, least), least != upToDate
}

// isBounded reports whether all sources of a job have an end.
func isBounded(manifest *pb.Manifest) bool {
	return !slices.ContainsFunc(manifest.Sources, func(src *pb.Source) bool {
		return src.Live || slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return !s.Bounded })
	})
}

// stride returns the value of catchUp.stride.
func (m *Machine) stride() time.Duration {
	isAwaited := m.rounds.done < m.rounds.requested || m.manifest.Epoch < m.rounds.epoch
	if !m.catchUp.delaysAll || isAwaited || m.anyRunner(func(w *member) bool { return w.progress.GetKeepsInterval() }) {
		return 0
	}
	longest := min(maxStride*m.interval(), maxStepTime)
	if !m.set.Deadline.IsZero() { // The checkpoint may take much longer than the reading did.
		longest = min(longest, m.set.Deadline.Sub(m.requestedAt)/maxStride)
		if longest < m.interval() {
			return 0
		}
	}
	switch {
	case m.isFirstBuild():
		return longest
	case m.catchUp.age < minBacklogAge:
		return 0
	}
	return min(m.catchUp.age/2, longest) // At half of the age, each interval is twice the last.
}

// isFirstBuild reports whether the job may begin with the longest interval, because a checkpoint
// would only show incomplete views. A short interval asks for these. A job that has failed recently
// begins with short intervals too, so that it advances even if it keeps failing.
func (m *Machine) isFirstBuild() bool {
	serves := func(r *pb.Result) bool {
		return r.Failure == nil && !checkpoint.LacksRows(r) && !checkpoint.Building(m.manifest, r.Operator)
	}
	isRecent := func(x *pb.Incident) bool { return m.requestedAt.Sub(time.UnixMicro(x.LastUs)) < RecoveryTime }
	return m.interval() >= DefaultInterval(1) && !slices.ContainsFunc(m.manifest.Results, serves) &&
		!slices.ContainsFunc(m.manifest.Incidents, isRecent)
}

// readingTime returns how long the job reads between the end of a checkpoint and the next, at least.
// Some flushes take time in proportion to all rows so far, as for a window function over a whole
// partition. Checkpoints in close succession would then leave a backlog no time, even a partial one.
func (m *Machine) readingTime() time.Duration {
	if len(m.catchUp.ages) == 0 {
		return 0
	}
	return max(m.catchUp.stride, m.interval()/2)
}

// defersCompactions reports whether only the compactions run that keep lookups fast.
func (c *catchUp) defersCompactions() bool { return c.stride > 0 && c.age < maxStepTime }
