package sim

import (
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
	stages  []uint32     // the only stages that it runs; nil: all
	gone    bool         // the coordinator has stopped it; it starts again later
	home    *coordinator // the coordinator in the same process, if any
}

// runStep does one step.
func (k *worker) runStep() {
	j := k.j
	homeStalls := k.home != nil && (k.home.over() || k.home.frozen > j.step)
	if k.busy || k.frozen > j.step || homeStalls {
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
			k.g.runStep()
		}
		return
	case k.conn.broken, j.fault(300):
		k.disconnect()
		return
	case len(k.conn.toWork) > 0 && j.intn(3) > 0:
		for n := 1 + j.intn(4); n > 0 && k.conn != nil && len(k.conn.toWork) > 0; n-- {
			m := k.conn.toWork[0]
			k.conn.toWork = k.conn.toWork[1:]
			k.handle(m)
		}
	case !j.healed && !j.scripted && !k.leaving && k.stages == nil && j.oneIn(600):
		k.leaving = true
		j.stats["drains"]++
		k.send(&pb.FromWorker{Message: &pb.FromWorker_Leave{Leave: &pb.Leave{}}})
	}
	if k.g != nil {
		k.g.runStep()
	} else if j.intn(4) == 0 {
		k.send(&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: &pb.Progress{}}}) // a heartbeat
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

// send sends a message to the coordinator, if the worker has one.
func (k *worker) send(m *pb.FromWorker) {
	if k.conn != nil {
		k.conn.send(m)
	}
}

// connect connects to a coordinator. Its old group keeps running as a zombie until it gets a new
// one.
func (k *worker) connect() {
	j := k.j
	// Deposed coordinators are deliberately included. Safety must not depend on finding the leader.
	var up []*coordinator
	for _, c := range j.coords {
		responsive := !c.over() && !c.busy && c.frozen <= j.step
		if responsive && (k.home == nil || k.home == c) {
			up = append(up, c)
		}
	}
	if len(up) == 0 {
		return
	}
	c := up[j.intn(len(up))]
	k.conn = &conn{id: coord.WorkerID(j.name()), to: c}
	c.conns = append(c.conns, k.conn)
	k.leaving = false
	k.register(0)
}

// register announces the worker, or that its group of a generation has failed.
func (k *worker) register(generation uint64) {
	r := &pb.Register{Worker: k.name, Lanes: 1, Generation: generation, Stages: k.stages}
	k.send(&pb.FromWorker{Message: &pb.FromWorker_Register{Register: r}})
}

// handle handles a message from the coordinator.
func (k *worker) handle(m *pb.ToWorker) {
	g := k.g
	switch m := m.Message.(type) {
	case *pb.ToWorker_Assignment:
		k.begin(m.Assignment.Manifest, m.Assignment.Group)
		if k.g != nil {
			k.g.beginRound(m.Assignment.Round)
		}
		if k.j.rules[NoRestart] && g != nil && k.g != nil {
			k.g.continueFrom(g)
		}
	case *pb.ToWorker_Notice:
		if g != nil && !k.j.fault(150) { // or it is lost on its way to this reader
			g.notice(m.Notice)
		}
	case *pb.ToWorker_Released:
		if g != nil {
			g.released(m.Released.Object)
		}
	case *pb.ToWorker_Snapshot:
		if g != nil {
			g.snapshot(m.Snapshot)
		}
	case *pb.ToWorker_Round:
		if g != nil {
			g.beginRound(m.Round.Number)
		}
	case *pb.ToWorker_Committed:
		if g != nil {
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
