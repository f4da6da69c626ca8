package coord

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// Settings configures a Machine. See Options for the defaults.
type Settings struct {
	Interval          time.Duration // between the starts of checkpoints; 0: see DefaultInterval
	MinInterval       time.Duration // the shortest interval for which a sync can ask
	CommitGap         time.Duration // minimum time between commits
	SnapshotTimeout   time.Duration // a checkpoint that is open for longer is abandoned
	CompactionTimeout time.Duration // a compaction that runs for longer is given up
	Settle            time.Duration
	Silence           time.Duration
	Policy            Policy
	Retain            int           // number of retained checkpoints
	RetainEvery       time.Duration // time between retained checkpoints
	MaxBad            float64
	Containment       Containment     // nil: every error stops the job
	SkipLost          map[string]bool // sources that may lose rows
	// Listed has the first source of each discovery that every round repeats, and ListedOnEdit that of
	// each other one.
	Listed, ListedOnEdit []string
	// ChargedResults is the result of plan.Plan.ChargedResults. It may be nil.
	ChargedResults map[string][]string
	// If UntilIdle is not 0, the job drains once it has caught up. The drain fails after this long
	// without progress.
	UntilIdle time.Duration
	Flow      checkpoint.Flow                  // the inputs of the job's stages
	Rolls     map[string]connectors.RollPolicy // by sink, for UntilIdle
	Inline    InlineLimits
	Woken     bool      // as in Options
	Deadline  time.Time // likewise
	// Random returns the unique part of the name of a pack. It is called only to move inline objects.
	Random func() string
	// TargetEntries overrides checkpoint.TargetEntries if it is not nil.
	TargetEntries func(lanes int) int
	// ListingOutages returns the sources that cannot be listed. It may be nil.
	ListingOutages func(now time.Time) []ListingOutage
}

// DefaultInterval returns the checkpoint interval for a number of workers: a second for every eight.
// The requests of a checkpoint grow with the square of that number.
func DefaultInterval(workers int) time.Duration {
	return max(time.Second, time.Duration(workers)*time.Second/8)
}

// Machine makes the coordinator's decisions for one term of a job. It does no I/O, has no clock,
// and is not safe for concurrent use.
//
// After each input, the driver calls Ready and carries out the result before the next input: it
// sends the messages in order and starts the commit, whose result it passes to CommitDone or
// CommitFailed. Next returns when to call Tick if nothing else happens.
type Machine struct {
	set   Settings
	apply func(*pb.Manifest, ...*pb.Report) checkpoint.ApplyOutcome

	manifest    *pb.Manifest  // the committed manifest
	cachedStats manifestStats // derived from manifest
	lastCommit  time.Time
	commitTook  time.Duration // duration of the last commit
	sampledAt   time.Time     // the start of the last commit that added to the history

	next          uint64          // number of the next checkpoint
	open          *openCheckpoint // nil: none
	requestedAt   time.Time       // of the last checkpoint
	reportedAfter time.Duration   // from that request until its latest report
	catchUp       catchUp
	clockUs       int64 // the last result of advanceClock
	finals        int   // checkpoints of this generation since the sources ended
	refusals      int   // consecutive checkpoints that could not be applied
	crashes       int   // restarts for lost workers during a build, since the last checkpoint
	shuffles      shuffles
	sweepAgain    bool      // list the bucket after the next checkpoint
	excusedUntil  time.Time // see noteIsolation

	rounds rounds

	members     []*member     // connected workers, in the order in which they joined
	reassign    *reassignment // pending rebalance; may be nil
	rescale     int           // requested partition count; 0: no change
	restarting  bool          // the generation has failed, and the next manifest starts another
	hasAssigned bool          // this term has started some workers
	quarantine  quarantine
	traffic     traffic
	balancedAt  time.Time // see checkBalance
	loadMoves   int       // restarts by checkBalance since the job last kept up

	listings map[string][]checkpoint.Listing // pending discoveries, by their first source
	archives map[string]uint64               // numbers of uncommitted archives, by source
	// missing records when each unfinished split disappeared.
	missing   map[splitKey]time.Time
	abandoned []splitKey // missing splits that the next manifest drops

	tasks     []task
	garbage   map[string]bool // unreferenced objects that are not yet collectable
	pins      pinning
	incidents incidents
	congested []string              // sinks whose sources are paused, as last logged
	tallies   map[string]tally      // by source or operator: its records in this term
	advised   map[string]bool       // operators whose remedy for bad records has been logged
	damage    *damageChange         // for the next manifest; nil: none
	advice    *pb.Advice            // for the next manifest; nil: no change
	amendment *checkpoint.Amendment // likewise
	commit    *commitInFlight

	stopping   bool
	draining   bool  // publish all outputs before stopping
	idleStop   bool  // the job stops only because it has caught up
	closeUntil int64 // limits the drain of a short run; see pb.Snapshot
	stopBy     time.Time
	extended   bool   // stopBy includes publishTime
	stopFrom   uint64 // number of the first checkpoint of the generation after the request to stop

	stoppedEarly      bool // a drain of this short run has ended before round 1 was done
	endsInTransaction bool // as of the last checkpoint; see the function

	work map[string]float64 // by result: the seconds that it has taken since the last checkpoint

	replan *Replan   // nil unless the job stops only for a new plan
	editBy time.Time // see editTimeout; zero unless a client has asked for that plan

	ready Ready
	end   *End
}

// manifestStats caches totals, which are needed for every message but change only at commits.
type manifestStats struct {
	manifest *pb.Manifest
	rows     map[uint32]int64 // by group: rows read from its splits
	// lagging is set if a stage has not reached the watermark that the manifest implies for it. A
	// commit can raise a source's watermark, for example if the source is idle.
	lagging bool

	failedSinks map[string]bool // see the function
}

func (m *Machine) stats() *manifestStats {
	if m.cachedStats.manifest != m.manifest {
		m.cachedStats = manifestStats{
			manifest:    m.manifest,
			rows:        checkpoint.RowsOf(m.manifest),
			lagging:     !m.set.Flow.Settled(m.manifest),
			failedSinks: failedSinks(m.manifest),
		}
	}
	return &m.cachedStats
}

// task is a compaction that is running.
type task struct {
	at     keySpace
	group  uint32
	n      uint64
	until  time.Time // when it times out
	bytes  int64     // size of the inputs
	inputs []refID   // oldest first
	failed bool      // no result will follow

	delaysEnd bool // see awaitsInherited
}

// commitInFlight is a manifest that is being committed, and the actions that follow its commit.
type commitInFlight struct {
	body      *pb.Manifest
	pack      *checkpoint.Pack // to write before body; may be nil
	small     bool             // see Machine.isSmall
	restart   bool             // all groups must then start from body
	applied   bool             // body contains a new checkpoint
	amended   bool             // body contains an amendment
	since     time.Time
	pins      []string            // new pins, whose copies must then be written
	snapshots []*pb.SnapshotTimes // timings of the snapshots in body
}

// Ready lists the actions to carry out after an input.
type Ready struct {
	Messages []Message        // to send, in order
	Commit   *pb.Manifest     // to commit on top of the previous one; nil: none
	Pack     *checkpoint.Pack // to write before Commit; a failure is that of the commit; nil: none
	Garbage  []string         // to delete
	Sweep    bool             // list the bucket for objects that failed workers have left behind
	Copies   []Copy           // to write; report each result with CopyDone
	List     []ListRequest    // report each result with Discovered or Checked
	Amended  bool             // the commit that was just reported has the amendment
	Logs     []Log
	// The snapshots of the commit that was just reported, for observers.
	Committed []*pb.SnapshotTimes
	End       *End // the coordinator is done; no further input is needed
}

// Message is a message to a worker.
type Message struct {
	To   WorkerID
	Body *pb.ToWorker
}

// Log is a log entry for the operator of the job.
type Log struct {
	Warn bool
	Text string
	Args []any // alternating keys and values
}

// End is the outcome of a coordinator's term.
type End struct {
	Finished bool  // the job is finished and all its output is published
	Err      error // the job cannot continue; nil after a requested stop

	Replan *Replan // nil unless the job must start again
}

// NewMachine returns a machine that continues from a committed manifest.
func NewMachine(manifest *pb.Manifest, set Settings, now time.Time) *Machine {
	set.Policy = set.Policy.withDefaults()
	if set.TargetEntries == nil {
		set.TargetEntries = checkpoint.TargetEntries
	}
	m := &Machine{
		set:         set,
		apply:       checkpoint.Apply,
		manifest:    manifest,
		next:        max(manifest.Epoch+1, manifest.Floor),
		garbage:     map[string]bool{},
		advised:     map[string]bool{},
		tallies:     map[string]tally{},
		quarantine:  quarantine{},
		traffic:     traffic{inflows: map[splitKey]inflow{}},
		listings:    map[string][]checkpoint.Listing{},
		archives:    map[string]uint64{},
		rounds:      firstRound(manifest, set, now),
		requestedAt: now,
		lastCommit:  now,
		sampledAt:   now,
		incidents:   incidents{began: now, warned: map[[2]string]time.Time{}},
		pins:        pinning{copying: map[string]bool{}, retained: lastRetained(manifest, now)},
	}
	if manifest.FinishedUs != 0 {
		m.finish(&End{Finished: true}, "the job has finished")
	}
	return m
}

// ApplyWith replaces checkpoint.Apply. The simulation uses it to show which failures each rule
// prevents.
func (m *Machine) ApplyWith(apply func(*pb.Manifest, ...*pb.Report) checkpoint.ApplyOutcome) {
	m.apply = apply
}

// Ready returns the pending actions and clears them.
func (m *Machine) Ready() Ready {
	r := m.ready
	m.ready = Ready{}
	return r
}

// Step handles a message from a worker.
func (m *Machine) Step(from WorkerID, in *pb.FromWorker, now time.Time) {
	if m.end != nil {
		return
	}
	w := m.member(from)
	if w != nil {
		m.noteIsolation(now)
		w.seen = now
	}
	switch in := in.Message.(type) {
	case *pb.FromWorker_Register:
		m.register(from, w, in.Register, now)
	case *pb.FromWorker_Progress:
		// Progress of an earlier generation describes work that a restart has discarded.
		if m.runs(w, in.Progress.Generation) {
			m.updateProgress(w, in.Progress, now)
		}
	case *pb.FromWorker_Report:
		m.receiveReport(w, in.Report, now)
	case *pb.FromWorker_Notice:
		m.forward(w, in.Notice)
	case *pb.FromWorker_Consumed:
		m.consumed(w, in.Consumed)
	case *pb.FromWorker_Leave:
		m.release(w, now)
	case *pb.FromWorker_Incident:
		m.noteIncident(in.Incident.Kind, in.Incident.Subject, in.Incident.Text, now)
	case *pb.FromWorker_Failed:
		m.failed(w, in.Failed, now)
	}
	if m.end == nil {
		m.advance(now)
	}
}

// updateProgress records a heartbeat. Its optional load is kept apart, so that it outlives the
// heartbeat.
func (m *Machine) updateProgress(w *member, p *pb.Progress, now time.Time) {
	// A snapshot that keeps spilling is slow, not stuck. A restart would only repeat the same work.
	spilled := m.open != nil && p.Spills > w.progress.GetSpills()
	if spilled {
		m.open.active = now
	}
	if m.set.UntilIdle > 0 && (spilled || p.Load.GetAdvanced()) {
		m.extendDeadlines(now)
	}
	w.progress = p
	if p.Load != nil {
		w.progress = proto.CloneOf(p)
		w.progress.Load = nil
		m.chargeWork(p.Load, w.observed.at, now)
		w.observed = w.observed.next(p.Load, m.manifest, w.group, now)
		m.traffic.observe(m.manifest, w)
		m.checkSpeed(w, now)
		m.checkBalance(now)
	}
	if p.Replan {
		m.RequestReplan(now)
	}
}

// extendDeadlines gives a run that has made progress more time to catch up and to stop. If it
// failed, the next run would be just as slow. A requested stop keeps its deadline.
func (m *Machine) extendDeadlines(now time.Time) {
	if m.open != nil {
		m.open.active = now
	}
	isRequested := !m.idleStop && m.replan == nil
	if later := now.Add(m.set.UntilIdle); !isRequested && later.After(m.stopBy) {
		m.stopBy, m.extended = later, false
	}
}

// Tick enforces the heartbeat, checkpoint and compaction timeouts, and starts any work that is due.
func (m *Machine) Tick(now time.Time) {
	if m.end != nil {
		return
	}
	// Iterate over a copy, because leave removes members.
	for _, w := range slices.Clone(m.members) {
		if m.set.Silence > 0 && now.Sub(w.seen) >= m.set.Silence {
			m.log(true, "worker is silent, reassigning its work", "worker", w.name, "after", now.Sub(w.seen))
			m.lose(w, pb.Incident_KILLED, "worker "+w.name, now)
			m.sendStop(w, &pb.Stop{Reason: "the worker missed its heartbeats", Reconnect: true})
		}
	}
	m.readmit(now)
	// An open checkpoint holds back the floor, so a lost report would block garbage collection.
	if o := m.open; o != nil && !m.complete() && now.Sub(o.active) >= m.set.SnapshotTimeout {
		m.timedOut(now)
	}
	// Giving up is safe, because a task's inputs stay referenced until its result is applied.
	m.tasks = slices.DeleteFunc(m.tasks, func(t task) bool {
		late := !now.Before(t.until)
		if late {
			m.log(true, "compaction timed out", "table", t.at.table, "snapshot", t.n)
		}
		return late
	})
	m.advance(now)
}

// RequestDrain is like RequestStop, but first closes and publishes all outputs, so that a job with
// a changed plan can continue.
func (m *Machine) RequestDrain(now, deadline time.Time) {
	m.draining = m.draining || (m.end == nil && (!m.stopping || m.replan != nil))
	m.RequestStop(now, deadline)
}

// RequestStop stops the job gracefully. The sources pause after one last checkpoint.
func (m *Machine) RequestStop(now, deadline time.Time) {
	m.idleStop, m.replan = false, nil
	m.beginStop(now, deadline)
}

func (m *Machine) beginStop(now, deadline time.Time) {
	if m.end != nil || m.stopping {
		return
	}
	m.stopping, m.stopBy, m.stopFrom = true, deadline, m.next
	m.tasks = nil // no longer awaited, so that the last commit can raise the floor above them
	m.advance(now)
}

// Next returns when Tick is due, or the zero Time if it is due only after another input.
func (m *Machine) Next(now time.Time) time.Time {
	var at time.Time
	until := func(t time.Time) {
		if at.IsZero() || t.Before(at) {
			at = t
		}
	}
	if m.end != nil {
		return at
	}
	// Timeouts apply even during a commit, so that a slow bucket cannot suspend them.
	for _, w := range m.members {
		if !w.benched.IsZero() {
			until(w.benched)
		}
		if m.set.Silence > 0 {
			until(w.seen.Add(m.set.Silence))
		}
	}
	if m.open != nil && !m.complete() {
		until(m.open.active.Add(m.set.SnapshotTimeout))
	}
	for _, t := range m.tasks {
		until(t.until)
	}
	if m.stopping {
		until(m.stopBy)
	}
	if m.replan != nil && !m.editBy.IsZero() {
		until(m.editBy)
	}
	if relist := m.nextRelist(now); !relist.IsZero() {
		until(relist)
	}
	// The steps below wait for the result of the commit in flight. Tick could not act on their
	// deadlines, so an overdue deadline would make the driver spin.
	if m.commit != nil {
		return at
	}
	if d := m.reassign; d != nil && d.from == 0 {
		until(d.at)
	} else if d != nil && now.Before(d.until) {
		until(d.until)
	}
	// This must agree with advance. An earlier time would spin, and a later time delay the commit.
	if m.mustCommit(now) || (m.mayStop() && len(m.pins.copying) == 0) {
		until(m.lastCommit.Add(m.set.CommitGap))
	} else if m.wantsCheckpoint() {
		until(m.checkpointDue(now))
	}
	return at
}

// finish ends the machine and stops all workers. If another coordinator may continue the job, the
// workers look for it.
func (m *Machine) finish(e *End, why string) {
	m.end = e
	kind := base.KindOf(e.Err)
	reconnect := e.Replan != nil || (e.Err != nil && (kind == base.Fenced || kind == base.Retry))
	failed := e.Err != nil && !reconnect
	if failed {
		why += ": " + secret.Redact(e.Err.Error())
	}
	for _, w := range m.members {
		m.sendStop(w, &pb.Stop{Reason: why, Reconnect: reconnect, Failed: failed})
	}
	m.ready.End = e
}

func (m *Machine) send(w *member, msg *pb.ToWorker) {
	m.ready.Messages = append(m.ready.Messages, Message{w.id, msg})
}

func (m *Machine) sendStop(w *member, stop *pb.Stop) {
	m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Stop{Stop: stop}})
}

func (m *Machine) log(warn bool, text string, args ...any) {
	m.ready.Logs = append(m.ready.Logs, Log{warn, text, args})
}

// kindNamed is the inverse of base.Kind.String.
func kindNamed(name string) base.Kind {
	for _, k := range []base.Kind{base.Retry, base.Fenced, base.Invalid, base.Corrupt} {
		if k.String() == name {
			return k
		}
	}
	return base.Internal
}
