package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/objstore"
)

// coordinator is a coordinator process. It may have been deposed without knowing it.
type coordinator struct {
	j        *job
	store    checkpoint.Store
	m        *coord.Machine
	manifest *pb.Manifest     // its last committed manifest
	original *pb.Manifest     // a deep copy of manifest, with which later manifests share messages
	version  objstore.Version // version of CURRENT with that manifest
	want     *pb.Manifest     // manifest to commit; nil: none
	pack     *checkpoint.Pack // to write before want; nil: none
	conns    []*conn
	copies   []coord.Copy // copies of manifests to write
	deletes  []string     // objects to delete
	garbage  garbage
	found    *checkpoint.Listing // splits of the source, not yet passed to the Machine; nil: none
	listFor  uint64              // the round that has asked for a listing; 0: none
	syncs    []*syncRequest
	delayed  []delayedMessage // delayed reports and notices
	busy     bool             // waiting for a call to return
	frozen   int              // step until which the process is frozen
	skew     time.Duration    // clock skew
	dead     bool             // the process was killed
	ended    bool             // the Machine has ended
	skips    bool             // it skips lost rows instead of failing
	until    int              // in Invocations, the step at which it stops
	claimed  bool             // it has committed the term that it leads
	sweepDue bool             // the Machine has asked for a listing
	sound    bool             // its generation has started after the faults ended
	flow     checkpoint.Flow
	encoder  checkpoint.Encoder
	streams  map[streamID]*renumbering // see mutate
}

// delayedMessage is a message from a worker that arrives late.
type delayedMessage struct {
	from coord.WorkerID
	msg  *pb.FromWorker
}

func (c *coordinator) over() bool     { return c.dead || c.ended }
func (c *coordinator) now() time.Time { return c.j.now.Add(c.skew) }

// exited reports whether the process has nothing left to do.
func (c *coordinator) exited() bool {
	connected := func(x *conn) bool { return !x.broken }
	drained := len(c.deletes) == 0 && !c.sweepDue && !slices.ContainsFunc(c.conns, connected)
	return c.dead || (c.ended && drained)
}

func newStore(j *job) checkpoint.Store {
	return checkpoint.Store{
		Bucket:  faultyBucket{j.bucket, j},
		Paths:   j.paths,
		Clock:   simClock{clock.Real(), j.world},
		Timeout: time.Minute,
	}
}

// startCoordinator starts a new coordinator, which takes over the job or starts it. If the user has
// asked for it, the job starts with --fresh.
func (j *job) startCoordinator() {
	if j.depth > 1 {
		return
	}
	j.depth++
	defer func() { j.depth-- }()
	c := &coordinator{j: j, store: newStore(j), busy: true, skips: j.gone.accepts, flow: newFlow()}
	defer func() { c.busy = false }()
	old, version, err := c.store.Read(context.Background())
	var body *pb.Manifest
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		body = j.freshManifest(nil, 3)
	case errors.As(err, new(*checkpoint.LostPlanError)):
		j.fail("read CURRENT: %v", err)
		return
	case err != nil:
		return
	case j.user.wantsFresh:
		j.user.wantsFresh = false
		body = j.freshManifest(old, 2+j.intn(3))
		j.stats["fresh"]++
	case old.FinishedUs != 0:
		return
	case j.user.wantsEdit && !old.Ended:
		j.user.wantsEdit = false
		body = j.edit(old)
	default:
		body = checkpoint.TakeOver(old)
		// Takeovers deploy two versions of the job in turn, so that a definition comes back.
		body.Plan = fmt.Appendf(nil, `{"job":%q,"decisions":{"version":"%d"}}`, j.id, body.Term/2%2)
		j.resume(body)
		j.stats["takeovers"]++
	}
	// The commit elects the leader of the new term. An invocation defers it to its first
	// checkpoint.
	ends := checkpoint.Finish(body, j.now) // the previous coordinator may have died just before it finished the job
	if !j.invocations || ends || old == nil || body.Run != old.Run {
		if c.version, err = c.commit(body, version); err != nil {
			return
		}
		c.claimed = true
	} else {
		c.version = version
	}
	c.manifest, c.original = body, proto.CloneOf(body)
	// Small limits make timeouts, compactions and retention frequent in a short history.
	settings := coord.Settings{
		Interval:          300 * time.Millisecond,
		SnapshotTimeout:   taskTimeout,
		CompactionTimeout: taskTimeout,
		Settle:            300 * time.Millisecond,
		Silence:           20 * time.Second,
		Policy:            coord.Policy{Level0: 3, FanIn: 8, SmallBytes: 10, Ratio: 3, BudgetDivisor: 1, Slack: 1},
		Retain:            2,
		RetainEvery:       4 * time.Second,
		Flow:              c.flow,
		TargetEntries:     j.listed,
		SkipLost:          map[string]bool{"src": c.skips},
		Inline:            j.inline,
		Random:            j.name,
	}
	settings.Policy.MaxBytes = j.maxCompaction
	if j.splitSchedule != nil {
		settings.Listed = []string{"src"}
	}
	if j.invocations {
		settings.Settle, settings.Silence = 0, 0
		j.startInvocation(c)
	}
	c.m = coord.NewMachine(body, settings, j.now)
	c.m.ApplyWith(c.apply)
	j.coords = append(j.coords, c)
	j.tracef("a coordinator leads term %d", body.Term)
	if body.Term > 1 && c.maySweep() {
		c.sweep()
	}
	c.act()
}

// startInvocation gives a coordinator an in-process worker and a deadline.
func (j *job) startInvocation(c *coordinator) {
	if slices.ContainsFunc(j.coords, func(x *coordinator) bool { return !x.over() }) {
		j.stats["invocations that overlap"]++
	}
	c.until = j.step + 100 + j.intn(1500)
	if j.healed {
		c.until = math.MaxInt
	}
	j.workers = slices.DeleteFunc(slices.Clone(j.workers), func(k *worker) bool { return k.home.over() })
	j.workers = append(j.workers, &worker{j: j, name: j.name(), home: c})
}

// maySweep reports whether the coordinator may delete objects. Until it has committed, another one
// may lead the job.
func (c *coordinator) maySweep() bool { return c.claimed || c.j.rules[EarlySweep] }

// coalesces reports whether adjacent partitions share a manifest entry until more workers join.
// Scenarios count entries, so they never coalesce.
func (w *world) coalesces() bool { return !w.scripted && w.faultDivisor > 1 }

// listed returns the number of entries that a stage needs for the workers' lanes.
func (w *world) listed(lanes int) int {
	if w.coalesces() {
		return 4*lanes - 2
	}
	return checkpoint.MaxPartitions
}

// act queues the messages, commits and deletions that the Machine has requested.
func (c *coordinator) act() {
	r := c.m.Ready()
	c.checkStart(r.Messages)
	c.answerSyncs()
	for _, l := range r.List {
		c.listFor = l.Round
		if c.found != nil && c.j.rules[EarlierListing] {
			c.found.Round, c.listFor = l.Round, 0
		}
	}
	for _, msg := range r.Messages {
		for _, x := range c.conns {
			if x.id == msg.To && !x.broken {
				x.toWork = append(x.toWork, msg.Body)
			}
		}
	}
	for _, l := range r.Logs {
		c.j.stats[l.Text]++
		c.warns(l)
		if l.Text == timedOut && c.sound && c.manifest.Term == c.j.current.Term {
			c.j.fail("deadlock: a checkpoint times out without any fault; %s", c.j.describe())
		}
		c.j.tracef("coordinator: %s %v", l.Text, l.Args)
	}
	for _, key := range r.Garbage {
		if o := c.j.shuffles[key]; o != nil {
			o.released = !c.j.rules[KeepShuffles]
		}
	}
	c.sweepDue = c.sweepDue || (r.Sweep && !c.j.rules[NoSweep])
	c.deletes = append(c.deletes, r.Garbage...)
	c.garbage.released(r.Garbage)
	c.copies = append(c.copies, r.Copies...)
	if r.Commit != nil && r.End == nil {
		c.want, c.pack = r.Commit, r.Pack
	}
	if r.End != nil && !c.ended {
		c.ended = true
		c.j.tracef("the coordinator ends: finished %v, %v", r.End.Finished, r.End.Err)
		switch k := base.KindOf(r.End.Err); {
		case r.End.Err == nil, k == base.Fenced, k == base.Retry:
		case c.j.current.Term != c.manifest.Term: // the Driver reads CURRENT, and does not report the error
			c.j.stats["false conclusions of former leaders"]++
		case !c.acceptLoss(r.End):
			c.j.fail("the coordinator ends with an unexpected error: %v", r.End.Err)
		}
	}
}

// timedOut is the Machine's log message for a checkpoint that is stuck.
const timedOut = "checkpoint open for too long, restarting"

// checkStart checks that messages start either all groups or none.
func (c *coordinator) checkStart(messages []coord.Message) {
	started := 0
	for _, m := range messages {
		if m.Body.GetAssignment() != nil {
			started, c.sound = started+1, c.j.healed
		}
	}
	if started > 0 && started != len(c.manifest.Groups) {
		c.j.fail("generation %d starts with %d of its %d groups", c.manifest.Generation, started,
			len(c.manifest.Groups))
	}
}

// sweep lists the bucket and queues orphaned objects for deletion.
func (c *coordinator) sweep() {
	var keys []string
	for _, prefix := range c.j.collected() {
		for o := range c.store.Bucket.List(context.Background(), prefix) {
			keys = append(keys, o.Key)
		}
	}
	unnamed := checkpoint.Garbage(&pb.Manifest{Job: c.j.id, Objects: objectsOf(keys)}, c.manifest)
	keys = checkpoint.Collectable(c.manifest, keys)
	switch {
	case c.j.rules[SweepAll]:
		keys = unnamed
	case c.j.rules[SweepDefinitions]:
		isOther := func(key string) bool { return !strings.HasPrefix(key, c.j.paths.Definitions()) }
		keys = append(keys, slices.DeleteFunc(unnamed, isOther)...)
	}
	c.j.stats["swept"] += len(keys)
	c.deletes = append(c.deletes, keys...)
}

func objectsOf(keys []string) (objs []*pb.Object) {
	for _, k := range keys {
		objs = append(objs, &pb.Object{Key: k})
	}
	return objs
}

// runStep injects a fault, or does one random piece of the Driver's work.
func (c *coordinator) runStep() {
	j := c.j
	if c.busy || c.dead || c.frozen > j.step {
		return
	}
	if len(c.deletes) > 0 && j.intn(3) == 2 { // deletions continue after the Machine has ended
		k := c.deletes[0]
		c.deletes = c.deletes[1:]
		if j.outageUntil > j.step || j.fault(40) {
			c.deletes = append(c.deletes, k) // refused; retried later
			return
		}
		j.del(k)
		return
	}
	if c.sweepDue && j.intn(3) == 2 {
		c.sweepDue = false
		c.sweep()
		return
	}
	if c.ended {
		c.disconnect()
		return
	}
	switch {
	case j.fault(150):
		c.die()
		return
	case j.fault(1500):
		c.skew += time.Hour
		j.stats["clocks that jump"]++
		j.tracef("the clock of the coordinator of term %d jumps", c.manifest.Term)
	case j.fault(120):
		c.frozen = j.step + j.intn(24000/j.pace)
		j.tracef("the coordinator of term %d freezes", c.manifest.Term)
		return
	}
	if j.splitSchedule != nil && !j.overrides.holdListings && j.intn(6) == 5 {
		c.discover()
		return
	}
	switch x := j.intn(12); {
	case x < 6:
		for n := 1 + j.intn(8); n > 0 && !c.ended; n-- {
			c.deliver()
		}
	case x < 9:
		c.doCommit()
	case x == 9:
		idle := c.want == nil
		c.m.Tick(c.now())
		if idle {
			c.garbage.ticked(c.now())
		}
		c.act()
	case x == 10:
		c.writeCopy()
	case j.invocations && (j.step > c.until || (j.healed && c.manifest.Term < j.current.Term)):
		c.until = math.MaxInt
		if j.intn(2) == 0 {
			c.m.RequestDrain(c.now(), c.now().Add(2*time.Second))
		} else {
			c.m.RequestStop(c.now(), c.now().Add(2*time.Second))
		}
		c.act()
	case !j.invocations && c.manifest.Term < j.current.Term && (j.healed || j.intn(3) == 2): // it has lost its lease
		c.dead = true
		c.disconnect()
		j.stats["coordinators that lost their lease"]++
	case !j.healed && !j.scripted && j.intn(3) == 2 && c.maySweep():
		c.sweep()
	}
}

func (c *coordinator) die() {
	c.dead = true
	c.disconnect()
	c.j.stats["coordinators killed"]++
	c.j.tracef("the coordinator of term %d dies", c.manifest.Term)
}

func (c *coordinator) disconnect() {
	for _, x := range c.conns {
		x.broken = x.broken || len(x.toWork) == 0 || c.dead
	}
}

// deliver passes the next message of a random worker to the Machine. Reports and notices may be
// lost, delayed or duplicated.
func (c *coordinator) deliver() {
	j := c.j
	if len(c.delayed) > 0 && !j.overrides.holdLate && j.intn(40) == 39 {
		c.deliverDelayed()
		return
	}
	if len(c.conns) == 0 {
		return
	}
	at := j.intn(len(c.conns))
	x := c.conns[at]
	// A broken connection is noticed only once it is drained, so a dead worker's report can arrive.
	if len(x.toCoord) == 0 {
		if x.broken {
			c.conns = slices.Delete(c.conns, at, at+1)
			c.m.Leave(x.id, c.now())
			c.act()
		}
		return
	}
	m := x.toCoord[0]
	x.toCoord = x.toCoord[1:]
	// Delayed messages are kept outside the connection in order to outlive it.
	switch kind, d := c.messageDelivery(m); d {
	case lost:
		j.stats[kind+" lost"]++
		return
	case late:
		j.stats[kind+" late"]++
		c.delayed = append(c.delayed, delayedMessage{x.id, m})
		return
	case duplicated:
		j.stats[kind+" duplicated"]++
		x.toCoord = append(x.toCoord, m)
	}
	c.receive(x.id, m)
}

// deliverDelayed passes the oldest delayed message to the Machine.
func (c *coordinator) deliverDelayed() {
	p := c.delayed[0]
	c.delayed = c.delayed[1:]
	c.receive(p.from, p.msg)
}

// receive passes a message to the Machine.
func (c *coordinator) receive(from coord.WorkerID, m *pb.FromWorker) {
	switch r, n := m.GetReport(), m.GetNotice(); {
	case r != nil && r.Generation < c.manifest.Generation:
		c.j.stats["reports of an old generation"]++
	case r != nil && r.Snapshot <= c.manifest.Epoch:
		c.j.stats["reports of a committed checkpoint"]++
	case n != nil && n.Generation < c.manifest.Generation:
		c.j.stats["notices of an old generation"]++
	}
	if key := m.GetNotice().GetObject(); key != "" {
		c.garbage.announced = append(c.garbage.announced, key)
	}
	c.m.Step(from, c.mutate(m), c.now())
	c.act()
}
