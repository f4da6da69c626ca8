package fanout

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/coord"
)

// slot is the coordinator's view of a series of tasks: a worker that runs the stages of one wave.
// It implements coord.Conn. Only the driver's goroutine may use the mutable fields, so the fleet
// goes through coord.Driver.Do.
type slot struct {
	id      coord.WorkerID
	name    string
	wave    int
	stages  []uint32
	changed chan struct{} // signaled after each message

	group       uint32
	manifest    *pb.Manifest // the latest committed one; nil until the slot has a group
	compactions []*pb.ToWorker
	snapshot    *pb.ToWorker // nil unless a checkpoint waits for this slot's task
	notices     []*pb.ToWorker

	toleratesAll bool // as in pb.Assignment

	// The coordinator numbers notices within a generation, but each task numbers them from 1.
	sent     map[uint32]uint64 // notices of this slot's tasks in the generation, by stage
	received map[origin]uint64 // notices for the next task
}

// origin identifies the notices of one stage of one group.
type origin struct{ stage, group uint32 }

// Send implements coord.Conn.
func (s *slot) Send(m *pb.ToWorker) {
	switch in := m.Message.(type) {
	case *pb.ToWorker_Assignment:
		s.group, s.manifest = in.Assignment.Group, in.Assignment.Manifest
		s.toleratesAll = in.Assignment.ToleratesAll
		s.sent = map[uint32]uint64{}
		s.clear()
	case *pb.ToWorker_Committed:
		s.manifest = in.Committed.Manifest
	case *pb.ToWorker_Compaction:
		s.compactions = append(s.compactions, m)
	case *pb.ToWorker_Snapshot:
		s.snapshot = m
	case *pb.ToWorker_Notice:
		n := proto.CloneOf(in.Notice)
		from := origin{n.Stage, n.Sender}
		s.received[from]++
		n.Sequence = s.received[from]
		s.notices = append(s.notices, &pb.ToWorker{Message: &pb.ToWorker_Notice{Notice: n}})
	}
	base.Signal(s.changed)
}

// Recv implements coord.Conn. It returns no messages, because the fleet steps the machine itself.
func (s *slot) Recv(ctx context.Context) (*pb.FromWorker, error) {
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

// call is the work of a slot in one checkpoint.
type call struct {
	slot     *slot
	manifest *pb.Manifest
	script   []*pb.ToWorker
	barriers int // see request
}

// take removes the buffered messages. plan is the job's plan, which projected manifests lack. earlier has
// the reports of the checkpoint's earlier waves.
func (s *slot) take(plan []byte, flow checkpoint.Flow, earlier []*pb.Report) call {
	manifest := proto.CloneOf(s.manifest)
	manifest.Plan = plan
	for _, r := range earlier {
		checkpoint.AddUncommitted(manifest, s.group, r)
	}
	assignment := &pb.ToWorker{Message: &pb.ToWorker_Assignment{
		Assignment: &pb.Assignment{Manifest: manifest, Group: s.group, ClockUs: s.snapshot.GetSnapshot().GetClockUs(),
			ToleratesAll: s.toleratesAll},
	}}
	c := call{
		slot:     s,
		manifest: manifest,
		script:   slices.Concat([]*pb.ToWorker{assignment}, s.compactions, []*pb.ToWorker{s.snapshot}, s.notices),
	}
	for _, stage := range s.stages {
		if len(flow.Readers(manifest, stage)) > 0 && slices.Contains(checkpoint.GroupsIn(manifest, stage), s.group) {
			c.barriers++
		}
	}
	s.clear()
	return c
}

func (s *slot) clear() {
	s.compactions, s.snapshot, s.notices, s.received = nil, nil, nil, map[origin]uint64{}
}

// deliver passes the messages of an accepted reply to the coordinator.
func (s *slot) deliver(m *coord.Machine, messages []*pb.FromWorker, now time.Time) {
	for _, message := range messages {
		if n := message.GetNotice(); n != nil {
			s.sent[n.Stage]++
			n.Sequence = s.sent[n.Stage]
		}
		m.Step(s.id, message, now)
	}
}
