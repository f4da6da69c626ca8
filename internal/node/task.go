package node

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/node/fanout"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/worker"
)

// Task does a share of the work of an invocation that has fanned out.
type Task struct {
	Process
	Execution
}

// Run executes a payload of Invocation.InvokeTask, and returns the reply. If the task fails after
// it has opened the bucket, the reply carries the error.
func (t Task) Run(ctx context.Context, payload []byte) (reply []byte, err error) {
	h, err := t.open(ctx, &activity{clock: t.Clock})
	if err != nil {
		return nil, err
	}
	defer h.close()
	executor := newExecutor(h, t.Execution)
	defer executor.close()
	ctx = executor.fetch.WithReadAhead(ctx)

	newWorker := func(manifest *pb.Manifest, rowQuota int64) (*worker.Worker, error) {
		const name = "task"
		if err := h.clock.askAndCheck(ctx); err != nil {
			return nil, err
		}
		graph, err := executor.openGraph(name, manifest)
		if err != nil {
			return nil, err
		}
		startup.RestoreIdleness(manifest, graph.Plan, true, h.Clock.Now())
		return executor.newWorker(worker.Config{Name: name, RestartFor: MaxOutage, RowQuota: rowQuota}, graph), nil
	}
	reply, err = fanout.Serve(ctx, fanout.Task{Store: h.store, Memory: t.Memory, NewWorker: newWorker}, payload)
	if err != nil {
		t.Log.Warn("the task failed", "error", err)
	}
	return reply, nil
}
