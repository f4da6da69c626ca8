package coord

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// WorkerID identifies a connection of a worker. A worker that reconnects has a new one.
type WorkerID string

// member is a connected worker and the group that it runs.
type member struct {
	id       WorkerID
	name     string   // for logs and status; identifies the worker across connections
	lanes    int      // lanes for each stage
	stages   []uint32 // the only stages that it runs; empty: all
	group    uint32
	hasGroup bool
	assigned bool      // it runs its group in the current generation
	leaving  bool      // it takes a last checkpoint and then leaves
	benched  time.Time // end of its quarantine; zero: it may get work
	seen     time.Time

	listeners map[string]string // as in pb.Register

	progress     *pb.Progress
	observed     observation
	base         int64     // rows of its splits in the manifest from which it started
	snapshotRows int64     // rows read when the last checkpoint was requested
	slowSince    time.Time // zero: it keeps pace with the other workers
	arrears      arrears

	takesLargeSteps bool // as last sent in pb.Steps
}

func (m *Machine) member(id WorkerID) *member {
	return m.find(func(w *member) bool { return w.id == id })
}

// holder returns the worker that has a group, or nil if there is none.
func (m *Machine) holder(group uint32) *member {
	return m.find(func(w *member) bool { return w.hasGroup && w.group == group })
}

func (m *Machine) find(match func(*member) bool) *member {
	if i := slices.IndexFunc(m.members, match); i >= 0 {
		return m.members[i]
	}
	return nil
}

// listeners returns, for each source that accepts connections, the address at which its worker does so.
func (m *Machine) listeners() (addresses map[string]string) {
	for _, w := range m.members {
		for source, address := range w.listeners {
			splits := checkpoint.SourceOf(m.manifest, source).GetSplits()
			if !w.hasGroup || len(splits) == 0 || splits[0].Group != w.group {
				continue
			}
			if addresses == nil {
				addresses = map[string]string{}
			}
			addresses[source] = address
		}
	}
	return addresses
}

// anyRunner reports whether f holds for some worker of the current generation.
func (m *Machine) anyRunner(f func(*member) bool) bool {
	return m.find(func(w *member) bool { return w.assigned && f(w) }) != nil
}

// running reports whether the current generation has started and has not failed. Workers start and
// stop together, so every group then has one.
func (m *Machine) running() bool { return m.anyRunner(func(*member) bool { return true }) }

// runs reports whether w, which may be nil, runs a group and the given generation is the current
// one.
func (m *Machine) runs(w *member, generation uint64) bool {
	return w != nil && w.assigned && generation == m.manifest.Generation
}

// register handles a worker that has connected, or whose group has failed.
func (m *Machine) register(id WorkerID, w *member, r *pb.Register, now time.Time) {
	if have := m.manifest.Fingerprint; have != "" && r.Fingerprint != "" && have != r.Fingerprint {
		err := base.WithKind(base.Invalid, fmt.Errorf(
			"worker %q runs a different job from the committed one (its plan has fingerprint %s, the job has %s): "+
				"start it with the job's own program",
			r.Worker, r.Fingerprint, have))
		m.refuse(id, err)
		return
	}
	if w != nil {
		// A restart can make the groups of the old generation fail, which must not cause another one.
		if m.runs(w, r.Generation) {
			m.log(false, "a worker's group has failed, restarting", "worker", r.Worker)
			m.restart()
		}
		return
	}
	w = &member{id: id, name: r.Worker, lanes: max(1, int(r.Lanes)), stages: r.Stages, seen: now}
	w.listeners = r.Listeners
	m.members = append(m.members, w)
	if m.admit(w, now) || !m.running() {
		delay := m.set.Settle
		if !m.hasAssigned && m.haveAllReturned() {
			delay = 0
		}
		m.scheduleReassignment(now, delay)
	}
}

// haveAllReturned reports whether the worker of each committed group is connected, as after a takeover.
// There is then no reason to wait for more.
func (m *Machine) haveAllReturned() bool {
	isBack := map[string]bool{}
	for _, w := range m.staying() {
		isBack[w.name] = true
	}
	for _, g := range m.manifest.Groups {
		if g.Worker == "" || !isBack[g.Worker] {
			return false
		}
	}
	return len(m.manifest.Groups) > 0
}

// refuse rejects a worker. In a local run, that ends the job.
func (m *Machine) refuse(id WorkerID, err error) {
	if len(m.members) == 0 && m.set.Settle == 0 {
		m.finish(&End{Err: err}, "the worker runs another plan")
		return
	}
	m.log(true, "worker refused", "error", err)
	stop := &pb.Stop{Reason: secret.Redact(err.Error()), Refused: true}
	m.ready.Messages = append(m.ready.Messages, Message{id, &pb.ToWorker{Message: &pb.ToWorker_Stop{Stop: stop}}})
}

// Leave handles the end of a worker's connection.
func (m *Machine) Leave(id WorkerID, now time.Time) {
	if w := m.member(id); w != nil && m.end == nil {
		m.log(false, "worker has gone", "worker", w.name)
		m.lose(w, pb.Incident_KILLED, "worker "+w.name, now)
		m.advance(now)
	}
}

// lose removes a worker that has failed, and records an incident if it had work.
func (m *Machine) lose(w *member, kind pb.Incident_Kind, text string, now time.Time) {
	m.noteIsolation(now)
	isCrash := false
	if w.hasGroup && !w.leaving {
		m.noteIncident(kind, "", text, now)
		if !now.Before(m.excusedUntil) {
			m.quarantine.crashed(w.name, now)
			// Workers that die together count once: the others report nothing after the restart.
			isCrash = kind == pb.Incident_KILLED && w.progress != nil
		}
	}
	m.remove(w, now)
	if isCrash {
		m.countCrash()
	}
}

// remove removes a worker. If it had a group, the others restart at once and take its work.
func (m *Machine) remove(w *member, now time.Time) {
	m.members = slices.DeleteFunc(m.members, func(x *member) bool { return x == w })
	if w.hasGroup {
		m.restart()
		m.scheduleReassignment(now, 0)
	}
}

// failed handles a worker that cannot continue. If another worker would fail in the same way, the
// job ends.
func (m *Machine) failed(w *member, f *pb.Failed, now time.Time) {
	kind := kindNamed(f.Kind)
	if m.set.Settle > 0 && kind != base.Invalid && kind != base.Corrupt {
		m.log(true, "worker failed", "error", f.Error)
		if w != nil {
			m.lose(w, pb.Incident_WORKER_FAILED, f.Error, now)
		}
		return
	}
	m.fail(base.WithKind(kind, fmt.Errorf("worker: %s", f.Error)), f.Rejections, "the worker failed")
}

// release lets a worker, which may be nil, leave after a last checkpoint.
func (m *Machine) release(w *member, now time.Time) {
	if w == nil || w.leaving {
		return
	}
	w.leaving = true
	if w.hasGroup {
		m.scheduleReassignment(now, m.set.Settle)
		if d := m.reassign; d.until.IsZero() {
			d.until = now.Add(m.set.Settle + lastCheckpointTimeout)
		}
	}
}

// dismiss stops each leaving worker once its work has moved, or if the others cannot take it.
func (m *Machine) dismiss(now time.Time) {
	last := !m.coversStages(m.staying()) && m.reassign.settled(m, now) && !m.complete()
	for _, w := range slices.Clone(m.members) {
		if w.leaving && (!w.hasGroup || last) {
			m.log(false, "worker has gone", "worker", w.name)
			m.remove(w, now)
			m.sendStop(w, &pb.Stop{Reason: "drained"})
		}
	}
}

// restart ends the current generation. A complete checkpoint is still committed.
func (m *Machine) restart() {
	if !m.complete() {
		m.abandon()
	}
	m.restarting, m.tasks = true, nil
	if m.idleStop { // it is no longer caught up, because uncommitted rows must be read again
		m.cancelIdleStop()
	}
	m.rounds.restart()
	for key := range m.shuffles.unread {
		m.garbage[key] = true
	}
	m.shuffles = shuffles{consumed: m.shuffles.consumed}
	for _, w := range m.members {
		w.assigned, w.progress = false, nil
	}
}

// restartDue reports whether the same workers can start another generation.
func (m *Machine) restartDue() bool {
	return m.restarting && m.reassign == nil
}

// start sends each worker the committed manifest, from which its group starts. It does nothing if
// another restart has become necessary in the meantime.
func (m *Machine) start(now time.Time) {
	if m.restarting {
		return
	}
	m.finals, m.stopFrom = 0, m.next // the restart may have abandoned the last checkpoint of a stop
	m.traffic.started = now
	isFirst := !m.hasAssigned
	for _, w := range m.members {
		if !w.hasGroup {
			continue
		}
		m.hasAssigned = true
		w.assigned, w.observed, w.slowSince = true, observation{}, time.Time{}
		w.arrears, w.takesLargeSteps = arrears{}, false
		w.base, w.snapshotRows = m.stats().rows[w.group], 0
		m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Assignment{Assignment: &pb.Assignment{
			Manifest: m.manifestFor(w),
			Group:    w.group,
			ClockUs:  m.advanceClock(now),
			Round:    m.rounds.begun,

			ToleratesAll: m.set.MaxBad >= 1,
		}}})
	}
	if isFirst {
		m.compactInherited(now)
	}
}
