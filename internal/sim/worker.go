package sim

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
)

// worker is a worker process. It may be connected to a coordinator that no longer leads.
type worker struct {
	j       *job
	name    string
	conn    *conn
	g       *group       // its assignment; nil if it has none
	busy    bool         // waiting for a call to return
	frozen  int          // step until which the process is frozen
	leaving bool         // it has asked to be drained
	claims  bool         // it has claimed its group from a coordinator that has not answered yet
	gone    bool         // the coordinator has stopped it; it starts again later
	home    *coordinator // the coordinator in the same process, if any
}

// runStep does one step.
func (k *worker) runStep() {
	j := k.j
	if k.busy || k.frozen > j.step || k.home != nil && (k.home.over() || k.home.frozen > j.step) {
		return
	}
	// Other actors run during bucket calls. busy keeps this worker from being reentered.
	k.busy = true
	defer func() { k.busy = false }()
	switch {
	case k.home != nil && k.conn == nil:
		k.connect()
		return
	case k.home != nil && (len(k.conn.toWork) == 0 || j.intn(3) == 0): // it fails together with the coordinator
	case j.fault(500):
		k.crash()
		return
	case j.fault(400):
		k.frozen = j.step + j.intn(24000/j.pace)
		j.tracef("%s freezes", k.name)
		return
	case k.gone:
		if j.intn(20) == 0 || j.healed {
			k.gone, k.leaving = false, false
		}
		return
	case k.conn == nil:
		if j.intn(2) == 0 {
			k.connect()
		} else if k.g != nil {
			k.g.stepOffline()
		}
		return
	case k.conn.broken, j.fault(300):
		k.disconnect()
		return
	case len(k.conn.toWork) > 0 && j.intn(3) > 0:
		m := k.conn.toWork[0]
		k.conn.toWork = k.conn.toWork[1:]
		k.handle(m)
		return
	case !j.healed && !j.scripted && !k.leaving && j.oneIn(600):
		k.leaving = true
		j.stats["drains"]++
		k.conn.send(&pb.FromWorker{Message: &pb.FromWorker_Leave{Leave: &pb.Leave{}}})
	}
	// Until its claim is answered, a group reads no input, like the detached lanes of a real
	// worker.
	if k.g != nil && k.claims {
		k.g.stepOffline()
	} else if k.g != nil {
		k.g.runStep()
	} else if j.intn(4) == 0 {
		k.conn.send(&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: &pb.Progress{}}}) // a heartbeat
	}
}

func (k *worker) crash() {
	if k.g != nil {
		k.j.stats["workers killed"]++
		k.j.tracef("%s dies", k.name)
	}
	k.drop()
	k.disconnect()
}

// disconnect closes the connection to the coordinator.
func (k *worker) disconnect() {
	if k.conn != nil {
		k.conn.broken = true
	}
	k.conn = nil
}

func (k *worker) drop() { k.g = nil }

// connect connects to a coordinator, and claims the group that the worker still runs.
func (k *worker) connect() {
	j := k.j
	if k.g != nil && k.g.snapshotting() && j.intn(4) > 0 {
		k.g.stepOffline() // usually it finishes the snapshot in progress first
		return
	}
	// Deposed coordinators are deliberately included. Safety must not depend on finding the leader.
	var up []*coordinator
	for _, c := range j.coords {
		if !c.over() && !c.busy && c.frozen <= j.step && (k.home == nil || k.home == c) {
			up = append(up, c)
		}
	}
	if len(up) == 0 {
		return
	}
	b, _, err := j.bucket.Get(context.Background(), j.paths.Current())
	if err != nil {
		return
	}
	manifest, err := checkpoint.DecodeManifest(b)
	if err != nil {
		j.fail("committed manifest: %v", err)
		return
	}
	if k.g != nil && k.g.manifest.Run != manifest.Run && !j.rules[NoRun] {
		k.drop()
	}
	c := up[j.intn(len(up))]
	k.conn = &conn{id: coord.WorkerID(j.name()), to: c}
	c.conns = append(c.conns, k.conn)
	k.leaving = false
	k.register()
}

func (k *worker) register() {
	r := &pb.Register{Worker: k.name, Lanes: 1}
	k.claims = false
	if k.g != nil && !k.g.snapshotting() {
		r.Claim, k.claims = k.g.ledger.Claim(k.g.start), true
	}
	k.conn.send(&pb.FromWorker{Message: &pb.FromWorker_Register{Register: r}})
}

// handle handles a message from the coordinator.
func (k *worker) handle(m *pb.ToWorker) {
	j, g := k.j, k.g
	switch m := m.Message.(type) {
	case *pb.ToWorker_Assignment:
		a := m.Assignment
		k.claims = false
		if !a.Resume {
			if j.rules[NoRestart] && g != nil && g.id == a.Group && g.owns(a.Manifest) {
				g.ledger = checkpoint.NewLedger(a.Manifest, g.id)
				g.committed(a.Manifest)
				return
			}
			k.begin(a.Manifest, a.Group)
			return
		}
		// If the claim no longer holds, register again, since the coordinator believes the group
		// runs.
		if g == nil || g.id != a.Group || !g.ledger.Resume(a.Manifest, g.start) && !j.rules[AnyClaim] {
			k.register()
			return
		}
		if j.rules[AnyClaim] && g.owns(a.Manifest) {
			g.ledger = checkpoint.NewLedger(a.Manifest, g.id)
		}
		j.stats["groups that continue"]++
		j.tracef("%s continues with group %d", k.name, g.id)
		// The new coordinator knows nothing of a pause that its predecessor requested.
		g.hold = g.hold && j.rules[StalePause]
		g.committed(a.Manifest)
	case *pb.ToWorker_Refused:
		// A refusal can arrive after the group has restarted, and must not restart it again.
		if g == nil || !g.ledger.Last(m.Refused.SnapshotId) {
			return
		}
		if j.rules[NoRestart] {
			g.ledger = checkpoint.NewLedger(m.Refused.Manifest, g.id)
			g.committed(m.Refused.Manifest)
			return
		}
		k.begin(m.Refused.Manifest, g.id)
	case *pb.ToWorker_Snapshot:
		if g != nil {
			g.snapshot(m.Snapshot)
		}
	case *pb.ToWorker_Committed:
		if g != nil {
			g.ledger.Committed(m.Committed.Manifest)
			g.committed(m.Committed.Manifest)
		}
	case *pb.ToWorker_Compaction:
		if g != nil {
			g.tasks = append(g.tasks, m.Compaction)
		}
	case *pb.ToWorker_Stop:
		again := m.Stop.Reconnect
		k.disconnect()
		if !again {
			k.drop()
			k.gone = true
		}
	}
}

// begin starts a group from a manifest.
func (k *worker) begin(manifest *pb.Manifest, id uint32) {
	if checkpoint.GroupOf(manifest, id) == nil {
		k.j.fail("the coordinator assigned a group that the manifest does not list")
		return
	}
	if k.g != nil && len(k.g.tasks)+len(k.g.results) > 0 &&
		len(stageParts(manifest, 1)) != len(stageParts(k.g.manifest, 1)) {
		k.j.stats["compactions over a change of partitions"]++
	}
	k.g = newGroup(k, manifest, id)
	k.j.stats["groups started"]++
}
