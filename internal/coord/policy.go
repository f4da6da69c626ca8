package coord

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Policy configures size-tiered compaction, an LSM strategy known from Cassandra. It applies
// to each period of each table and partition. If that is too much for one compaction, it applies to
// each half of the hash range, and so on. Zero fields take the default in brackets.
//
// The defaults aim at less than 1.6 times the live state in the bucket, fewer than 20 references
// for a lookup, and a write amplification below 15; sabot-bench compaction measures them. Sizes
// alone would not do: a group would rewrite all its partitions at once, a long merge would keep
// small references waiting, and dead bytes would stay in shared objects.
type Policy struct {
	Off    bool  // disable compaction
	Level0 int   // number of adjacent small references that are merged [8]
	Ratio  int64 // size ratio between tiers, and runs per tier that trigger a merge [4]
	// A full compaction starts when the newer runs reach 1/Bottom of the oldest run's size or rows [3].
	Bottom        int64
	SmallBytes    int64 // references below this size are small [256 KiB]
	FanIn         int   // maximum number of references of a period [18]
	MaxBytes      int64 // maximum size of the inputs of a compaction, apart from one key [2 GiB]
	WholeBytes    int64 // a hash range with up to this size is never halved [16 MiB]
	Slack         int64 // dead bytes in objects may take up to 1/Slack of the size of the state [10]
	Tasks         int   // maximum number of small, and of large, compactions of a group; see forLanes [64]
	BudgetDivisor int64 // compactions read 1/BudgetDivisor of the state at a time; see budgets [8]

	inRound     bool // the compactions follow a small checkpoint; see forRound
	isOnlyRound bool // the job may end before it can schedule more compactions
	isDeferred  bool // see catchUp.defersCompactions
	lanes       int  // of the group
}

func (p Policy) withDefaults() Policy {
	p.Level0 = cmp.Or(p.Level0, 8)
	p.Ratio = cmp.Or(p.Ratio, 4)
	p.Bottom = cmp.Or(p.Bottom, 3)
	p.SmallBytes = cmp.Or(p.SmallBytes, 256<<10)
	p.FanIn = cmp.Or(p.FanIn, 18)
	p.MaxBytes = cmp.Or(p.MaxBytes, 2<<30)
	p.WholeBytes = cmp.Or(p.WholeBytes, 16<<20)
	p.Slack = cmp.Or(p.Slack, 10)
	p.Tasks = cmp.Or(p.Tasks, 64)
	p.BudgetDivisor = cmp.Or(p.BudgetDivisor, 8)
	return p
}

// A group with many lanes has many partition entries, and so needs more compactions. They must fit
// the worker's queue.
const (
	tasksPerLane = 8
	maxLaneTasks = 512
)

// forLanes returns the policy for a group with this many lanes.
func (p Policy) forLanes(lanes int) Policy {
	p.lanes = lanes
	p.Tasks = max(p.Tasks, min(tasksPerLane*lanes, maxLaneTasks))
	return p
}

// keySpace is the scope of a compaction: one table in a hash range of a partition, within a time
// interval.
type keySpace struct {
	stage              uint32
	lo, hi             uint64
	table              string
	periodLo, periodHi int64
}

// refID identifies a reference.
type refID struct {
	table, object string
	offset        int64
	lo, hi        uint64
}

func idOf(r *pb.Reference, objects []*pb.Object) refID {
	return refID{r.Table, objects[r.Object].Key, r.Offset, r.Lo, r.Hi}
}

// overlaps reports whether two references expose some of the same rows.
func (a refID) overlaps(b refID) bool {
	return a.lo < b.hi && b.lo < a.hi && a.offset == b.offset && a.object == b.object && a.table == b.table
}

func inputsOf(k *pb.Compaction, objects []*pb.Object) []refID {
	ids := make([]refID, len(k.Inputs))
	for i, r := range k.Inputs {
		ids[i] = idOf(r, objects)
	}
	return ids
}

// overlaps reports whether two key spaces intersect. Tables without periods have the interval
// [0,0).
func (a keySpace) overlaps(b keySpace) bool {
	sharesKeys := a.stage == b.stage && a.lo < b.hi && b.lo < a.hi && a.table == b.table
	equalPeriods := a.periodLo == b.periodLo && a.periodHi == b.periodHi
	periodsIntersect := a.periodLo < b.periodHi && b.periodLo < a.periodHi
	return sharesKeys && (equalPeriods || periodsIntersect)
}

// usage returns how much of each object of manifest is live, and which objects should be rewritten.
func (p Policy) usage(manifest *pb.Manifest) usage {
	u := measure(manifest)
	u.markSparse(manifest, p.Slack, p.negligibleBytes())
	return u
}

// negligibleBytes returns how many bytes may be dead, or be read by compactions, however small the state is.
func (p Policy) negligibleBytes() int64 {
	if p.inRound {
		return roundBytes * p.SmallBytes
	}
	return p.SmallBytes
}

// mostAtOnce returns how much of a group's state may be compacted at the same time. Inputs and outputs
// coexist until the commit. Together with old versions and dead bytes, that must not double the state.
func mostAtOnce(state int64) int64 { return state * 3 / 10 }

// taskBytes returns the maximum size of a compaction in a group with this much state. In a large
// cluster, all of that state may be in one partition entry.
func (p Policy) taskBytes(state int64) int64 {
	return min(max(mostAtOnce(state), p.WholeBytes), p.MaxBytes)
}

// budgets returns how many bytes the small and the large compactions of a group may read at a time.
// No lane gets more than MaxBytes, which bounds the queue of a worker with much state.
func (p Policy) budgets(jobState, groupState int64) (small, large int64) {
	if p.isOnlyRound {
		return p.MaxBytes, int64(max(1, p.lanes)) * p.MaxBytes
	}
	least := max(2*p.SmallBytes, p.negligibleBytes())
	perLane := min(groupState/p.BudgetDivisor, p.MaxBytes)
	large = min(int64(max(1, p.lanes))*perLane, mostAtOnce(groupState))
	return max(least, jobState/p.BudgetDivisor), max(least, large)
}

// tasks returns a group's next compactions, most urgent first and numbered n. busy lists its
// running compactions. Small and large compactions have separate budgets, and a lone task may exceed
// its budget.
func (p Policy) tasks(manifest *pb.Manifest, u usage, group uint32, n uint64, busy []task) []planned {
	if p.Off {
		return nil
	}
	budget, begun, full := map[bool]int64{}, map[bool]int{}, map[bool]bool{}
	budget[true], budget[false] = p.budgets(u.state, u.stateOf(manifest, group))
	for _, t := range busy {
		budget[quick(t.bytes)] -= t.bytes
		begun[quick(t.bytes)]++
	}
	var tasks []planned
	taken := map[keySpace]bool{}
	for _, c := range p.candidates(manifest, group, u, busy) {
		kind := quick(c.bytes)
		if full[kind] || taken[c.at] || begun[kind] >= p.Tasks {
			continue
		}
		if budget[kind] < c.bytes && begun[kind] > 0 {
			full[kind] = true // it waits until the others are done
			continue
		}
		budget[kind] -= c.bytes
		begun[kind]++
		taken[c.at] = true
		tasks = append(tasks, planned{c.task(manifest, n), c.at, c.bytes})
	}
	return tasks
}

// quick reports whether a compaction with inputs of this size is short.
func quick(bytes int64) bool { return bytes < checkpoint.LargeCompactionBytes }

// candidates returns at most one small and one large compaction per key space, most urgent first.
func (p Policy) candidates(manifest *pb.Manifest, group uint32, u usage, busy []task) (found []candidate) {
	limit := p.taskBytes(u.stateOf(manifest, group))
	for st, part := range checkpoint.StatePartitions(manifest) {
		if part.Group != group || !p.mayCompact(part, u) {
			continue
		}
		for _, cl := range bisected(clusters(st.Id, part), u, limit) {
			cl.exclude(manifest.Objects, busy)
			c, ok := p.best(part, cl, u)
			if ok {
				found = append(found, c)
			}
			// While a large compaction waits for budget, the newest runs can still be merged.
			if ok && !cl.busy && !quick(c.bytes) {
				cl.busy = true
				if c, ok := p.best(part, cl, u); ok && quick(c.bytes) {
					found = append(found, c)
				}
			}
		}
	}
	slices.SortFunc(found, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(b.urgency, a.urgency), cmp.Compare(a.bytes, b.bytes), cmp.Compare(a.at.stage, b.at.stage),
			cmp.Compare(a.at.lo, b.at.lo), cmp.Compare(a.at.table, b.at.table),
			cmp.Compare(a.at.periodLo, b.at.periodLo))
	})
	return found
}

// mayCompact is a cheap test that rules out most partitions of a job with many small tables.
func (p Policy) mayCompact(part *pb.Partition, u usage) bool {
	isSparse := func(r *pb.Reference) bool { return u.sparse[r.Object] }
	return hasTableWith(part, min(p.Level0, p.FanIn-4), p.SmallBytes) || slices.ContainsFunc(part.Refs, isSparse)
}

// hasTableWith reports whether a table of a partition has at least this many references, or at least
// this many bytes in their segments.
func hasTableWith(part *pb.Partition, refs int, bytes int64) bool {
	type total struct {
		table string
		refs  int
		bytes int64
	}
	totals := make([]total, 0, 16) // a stage has few tables
	for _, r := range part.Refs {
		i := slices.IndexFunc(totals, func(t total) bool { return t.table == r.Table })
		if i < 0 {
			i, totals = len(totals), append(totals, total{table: r.Table})
		}
		t := &totals[i]
		t.refs++
		t.bytes += r.Length
		if t.refs >= refs || t.bytes >= bytes {
			return true
		}
	}
	return false
}

// best returns the most urgent compaction within one period of a cluster, or a compaction of the
// whole cluster if overlapping periods cause too much read amplification.
func (p Policy) best(part *pb.Partition, cl cluster, u usage) (best candidate, ok bool) {
	deep := 0
	for _, b := range cl.periods {
		for _, run := range mergeable(cl.refs, b.at) {
			runs := sortedRuns(cl.refs, run, u)
			if from, to, urgency := p.choose(runs, !cl.busy); to > from && (!ok || urgency > best.urgency) {
				best, ok = newCandidate(part, cl, runs[from:to], urgency), true
			}
		}
		deep = max(deep, cl.depth(b, u))
	}
	hasUrgentMerge := ok && best.urgency >= urgencyFanIn
	if len(cl.periods) == 1 || cl.busy || deep < p.FanIn-4 || hasUrgentMerge ||
		!checkpoint.Mergeable(cl.refs, cl.at) {
		return best, ok
	}
	return newCandidate(part, cl, sortedRuns(cl.refs, cl.at, u), urgencyFanIn+deep), true
}

func newCandidate(part *pb.Partition, cl cluster, runs []sortedRun, urgency int) candidate {
	c := candidate{at: cl.keySpace, part: part, refs: cl.refs, urgency: urgency}
	for _, r := range runs {
		c.run = append(c.run, r.at...)
		c.bytes += r.size
	}
	return c
}

// planned is a compaction that is about to be scheduled.
type planned struct {
	*pb.CompactionTask
	at    keySpace
	bytes int64
}

// inputBytes returns the total size of a group's compactions. They share the worker's bandwidth, so each
// may take as long as all of them.
func inputBytes(running []task, next []planned) (total int64) {
	for _, t := range running {
		total += t.bytes
	}
	for _, t := range next {
		total += t.bytes
	}
	return total
}

// candidate is a possible compaction.
type candidate struct {
	at      keySpace
	part    *pb.Partition
	refs    []*pb.Reference // see cluster.refs
	run     []int           // positions of the inputs in refs, ascending
	bytes   int64
	urgency int
}

// task returns the message that asks a worker for the compaction.
func (c candidate) task(manifest *pb.Manifest, n uint64) *pb.CompactionTask {
	k := &pb.Compaction{Term: manifest.Term, Snapshot: n, Stage: c.at.stage, Lo: c.part.Lo, Hi: c.part.Hi}
	t := &pb.CompactionTask{Compaction: k}
	index := map[uint32]uint32{}
	for _, at := range c.run {
		r := c.refs[at]
		i, ok := index[r.Object]
		if !ok {
			i = uint32(len(t.Objects))
			index[r.Object] = i
			t.Objects = append(t.Objects, manifest.Objects[r.Object])
		}
		in := checkpoint.CopyReference(r)
		in.Object = i
		k.Inputs = append(k.Inputs, in)
	}
	k.Bottom = checkpoint.AtBottom(c.refs, c.run)
	return t
}
