package worker

import (
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/worker/lane"
)

// Stats returns the state of the job for status displays, or false before the first assignment.
func (w *Worker) Stats() (st Stats, ok bool) {
	g := w.group.Load()
	if g != nil {
		st = g.stats()
	}
	st.Mirrors = w.cfg.Graph.Plan.Mirrors
	st.Restarts = int(w.restarts.Load())
	return st, g != nil
}

// Flow counts the rows and bytes through a source or sink of this worker, including replays.
type Flow struct{ Rows, Bytes int64 }

// Flows returns the flow of each source and committed sink by name. Any goroutine may call it.
func (w *Worker) Flows() (in, out map[string]Flow) {
	read := func(m map[string]*lane.Counter) map[string]Flow {
		r := make(map[string]Flow, len(m))
		for name, c := range m {
			rows, bytes := c.Read()
			r[name] = Flow{rows, bytes}
		}
		return r
	}
	return read(w.in), read(w.out)
}

// Load returns the latest load, or nil before the first measurement and without a group. The caller
// must not change it. Any goroutine may call it.
func (w *Worker) Load() *pb.Load { return w.lastLoad.Load() }

// LastRetainedLogs returns the logs that the sources retained when a group last stopped. A short run
// may end before they are part of a load. Any goroutine may call it.
func (w *Worker) LastRetainedLogs() []*pb.RetainedLog {
	if logs := w.retained.Load(); logs != nil {
		return *logs
	}
	return nil
}

// Retries returns the number of retried uploads and publications.
func (w *Worker) Retries() int64 { return w.retries.count.Load() }
