package fanout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/worker"
)

// replyTime is the time before its deadline at which a task gives up, so that it can still say why.
const replyTime = 500 * time.Millisecond

var errTimeout = errors.New("it has reached its deadline")

// Task configures Serve.
type Task struct {
	Store  *checkpoint.Store
	Memory int64 // of the process, in bytes; 0: unlimited
	// NewWorker returns a worker for the graph of a manifest. It may modify the manifest.
	// rowQuota is the value for worker.Config.RowQuota.
	NewWorker func(manifest *pb.Manifest, rowQuota int64) (*worker.Worker, error)
}

// Serve runs the task that payload describes, and returns the reply for the Invoker. The reply
// includes any error, which is returned as well for the task's own log.
func Serve(ctx context.Context, t Task, payload []byte) ([]byte, error) {
	r, err := serve(ctx, t, payload)
	if err != nil {
		_, full := errors.AsType[*memlimit.ExceededError](err)
		r = reply{Error: secret.Redact(err.Error()), Exhausted: full || errors.Is(err, errTimeout)}
	}
	return marshal(r), err
}

func serve(ctx context.Context, t Task, payload []byte) (r reply, err error) {
	var e event
	if err := json.Unmarshal(payload, &e); err != nil || e.Task == nil {
		return r, cmp.Or(err, errors.New("the event is not a task"))
	}
	timeout := e.Task.Timeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, max(timeout/2, timeout-replyTime), errTimeout)
	defer cancel()
	script, err := decode[pb.ToWorker](ctx, t.Store, e.Task.messages)
	if err != nil {
		return r, err
	}
	barrier := slices.IndexFunc(script, func(m *pb.ToWorker) bool { return m.GetSnapshot() != nil })
	if barrier < 1 || script[0].GetAssignment().GetManifest() == nil {
		return r, errors.New("the task has no assignment or no checkpoint")
	}
	manifest := script[0].GetAssignment().Manifest
	w, err := t.NewWorker(manifest, e.Task.Rows)
	if err != nil {
		return r, err
	}
	s := &session{
		request:    e.Task,
		maxBytes:   int64(float64(t.Memory) * e.Task.MemoryShare),
		reads:      checkpoint.RunsStage(checkpoint.GroupOf(manifest, script[0].GetAssignment().Group), 0),
		toWorker:   base.NewQueue[*pb.ToWorker](),
		fromWorker: make(chan *pb.FromWorker),
		passed:     map[uint32]bool{},
	}
	if err := s.run(ctx, w, script[:barrier], script[barrier:]); err != nil {
		return r, err
	}
	r.CaughtUp = hasCaughtUp(s.progress)
	r.messages, err = encode(ctx, t.Store, manifest, s.results())
	return r, err
}

// session plays the coordinator for the worker of one task. It implements worker.Coordinator.
type session struct {
	*request
	maxBytes   int64 // 0: unlimited
	reads      bool  // it is a source task
	toWorker   *base.Queue[*pb.ToWorker]
	fromWorker chan *pb.FromWorker

	registered bool
	progress   *pb.Progress     // the latest one
	load       *pb.Load         // the latest one
	shuffles   []*pb.FromWorker // its notices and acknowledgements
	sent       int64            // bytes in the notices
	passed     map[uint32]bool  // the stages that have sent their barrier
	report     *pb.Report
}

// Send implements worker.Coordinator.
func (s *session) Send(ctx context.Context, m *pb.FromWorker) error {
	select {
	case s.fromWorker <- m:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Recv implements worker.Coordinator.
func (s *session) Recv(ctx context.Context) (*pb.ToWorker, error) { return s.toWorker.Take(ctx) }

// run takes a worker through one checkpoint. start has the assignment and the compactions, and
// barrier has the snapshot request and the notices.
func (s *session) run(ctx context.Context, w *worker.Worker, start, barrier []*pb.ToWorker) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	running.Go(func() { stop(w.Run(ctx, s)) })

	// A keyed task has caught up once its overdue processing-time timers have fired.
	s.send(start...)
	var readUntil <-chan time.Time
	if s.reads {
		readUntil = time.After(s.Read)
	}
	if err := s.until(ctx, readUntil, func() bool { return hasCaughtUp(s.progress) || s.full() }); err != nil {
		return err
	}
	barrier[0].GetSnapshot().Hold = true // later rows would be read again
	s.send(barrier...)
	if err := s.until(ctx, nil, func() bool { return s.report != nil && len(s.passed) >= s.Barriers }); err != nil {
		return err
	}

	// This is the last report, so it must acknowledge the background work. If that is slow,
	// it is left to a later task: a sink that is down must not stop the checkpoints. A sink that is
	// already behind gets little time, or it would delay the other sinks at every checkpoint.
	deadline, _ := ctx.Deadline()
	began := time.Now()
	return s.until(ctx, time.After(time.Until(deadline)/2), func() bool {
		return w.Amend(s.report, len(start)-1, time.Since(began) < s.Read/4)
	})
}

func (s *session) send(all ...*pb.ToWorker) {
	for _, m := range all {
		s.toWorker.Put(m, nil)
	}
}

// full reports whether a source task has read as much as it may.
func (s *session) full() bool {
	p := s.progress
	tooManyBytes := s.maxBytes > 0 && s.sent+p.GetBytes() >= s.maxBytes
	return s.reads && (p.GetUrgent() || p.GetRows() >= s.Rows || tooManyBytes)
}

// until handles the worker's messages until done returns true or timeout fires. It also polls,
// because the end of a publication may cause no message.
func (s *session) until(ctx context.Context, timeout <-chan time.Time, done func() bool) error {
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for !done() {
		select {
		case m := <-s.fromWorker:
			if err := s.handle(m); err != nil {
				return err
			}
		case <-poll.C:
		case <-timeout:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// handle ignores pb.Failed, because the worker then returns the error itself.
func (s *session) handle(m *pb.FromWorker) error {
	switch in := m.Message.(type) {
	case *pb.FromWorker_Register:
		if s.registered {
			return errors.New("the worker's group has failed; the task's log has the cause")
		}
		s.registered = true
	case *pb.FromWorker_Progress:
		s.progress, s.load = in.Progress, cmp.Or(in.Progress.Load, s.load)
	case *pb.FromWorker_Report:
		s.report = in.Report
	case *pb.FromWorker_Consumed:
		s.shuffles = append(s.shuffles, m)
	case *pb.FromWorker_Notice:
		// Timers may emit rows after the barrier, and will do so again in the next task.
		if !s.passed[in.Notice.Stage] {
			s.shuffles = append(s.shuffles, m)
		}
		if in.Notice.Barrier != 0 {
			s.passed[in.Notice.Stage] = true
		}
		for _, b := range in.Notice.Blocks {
			s.sent += b.Length
		}
		s.send(&pb.ToWorker{Message: &pb.ToWorker_Released{Released: &pb.Consumed{Object: in.Notice.Object}}})
	}
	return nil
}

// results returns the messages for the coordinator.
func (s *session) results() []*pb.FromWorker {
	progress := &pb.Progress{Generation: s.report.Generation, Load: s.loadAtBarrier()}
	return append(s.shuffles,
		&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: progress}},
		&pb.FromWorker{Message: &pb.FromWorker_Report{Report: s.report}})
}

// loadAtBarrier returns the lag of the splits. The worker measured it up to a second before the
// barrier, which may be most of a task's life.
func (s *session) loadAtBarrier() *pb.Load {
	type splitID struct{ source, id string }
	measured := map[splitID]*pb.SplitLoad{}
	for _, x := range s.load.GetSplits() {
		measured[splitID{x.Source, x.Id}] = x
	}
	load := &pb.Load{}
	for _, split := range s.report.Splits {
		x := &pb.SplitLoad{Source: split.Source, Id: split.Id, LagRows: -1, LagUs: -1}
		switch m := measured[splitID{split.Source, split.Id}]; {
		case hasCaughtUp(s.progress):
			x.LagRows, x.LagUs = 0, 0
		case m != nil:
			if x = proto.CloneOf(m); x.LagRows > 0 {
				x.LagRows = max(0, x.LagRows-max(0, split.Rows-x.Rows))
			}
		}
		x.Rows, x.LagBytes = split.Rows, -1 // the manifest has the progress of files
		x.WatermarkUs, x.HasWatermark, x.Idle = split.WatermarkUs, split.HasWatermark, split.Idle
		load.Splits = append(load.Splits, x)
	}
	return load
}

// hasCaughtUp reports whether a task has read all available input, including that of builds.
func hasCaughtUp(p *pb.Progress) bool { return p.GetCaughtUp() > 0 && !p.GetBuilding() }
