package coord

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Conn is the coordinator's end of a connection to a worker. Messages must not be modified after
// they have been sent, because both ends may keep them.
type Conn interface {
	// Send queues a message. It never blocks.
	Send(*pb.ToWorker)
	// Recv waits for the next message from the worker. Only one goroutine may call it.
	Recv(context.Context) (*pb.FromWorker, error)
}

// WorkerConn is the worker's end of a connection to the coordinator. Messages must not be modified
// after they have been sent.
type WorkerConn interface {
	// Send is safe for concurrent use. Messages from one goroutine arrive in order.
	Send(context.Context, *pb.FromWorker) error
	// Recv waits for the next message from the coordinator. Only one goroutine may call it.
	Recv(context.Context) (*pb.ToWorker, error)
}

// NewPipe returns both ends of an ordered in-process connection, which need not be closed. It
// coalesces consecutive heartbeats and manifests, so a slow receiver does not build a backlog.
func NewPipe() (Conn, WorkerConn) {
	p := &pipe{toWorker: base.NewQueue[*pb.ToWorker](), fromWorker: base.NewQueue[*pb.FromWorker]()}
	return (*coordinatorEnd)(p), (*workerEnd)(p)
}

type pipe struct {
	toWorker   *base.Queue[*pb.ToWorker]
	fromWorker *base.Queue[*pb.FromWorker]
}

type (
	coordinatorEnd pipe
	workerEnd      pipe
)

func (e *coordinatorEnd) Send(m *pb.ToWorker) {
	e.toWorker.Put(m, func(last *pb.ToWorker) bool { return m.GetCommitted() != nil && last.GetCommitted() != nil })
}

func (e *coordinatorEnd) Recv(ctx context.Context) (*pb.FromWorker, error) {
	return e.fromWorker.Take(ctx)
}

func (e *workerEnd) Send(ctx context.Context, m *pb.FromWorker) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	e.fromWorker.Put(m, func(last *pb.FromWorker) bool { return m.GetProgress() != nil && last.GetProgress() != nil })
	return nil
}

func (e *workerEnd) Recv(ctx context.Context) (*pb.ToWorker, error) { return e.toWorker.Take(ctx) }
