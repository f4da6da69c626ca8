package worker

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
)

// Amend is for a worker that takes only one snapshot. It adds the publications and compactions that
// have ended since then to the report, which the caller must not have passed on yet. It returns
// true once nothing is being published and the report has the given number of compactions. Unless
// it is patient, it disregards the sinks that were already behind when the worker started.
func (w *Worker) Amend(r *pb.Report, compactions int, patient bool) (complete bool) {
	g := w.group.Load()
	if g == nil {
		return false
	}
	idle, later := g.publisher.idle(patient), &pb.Report{Operators: r.Operators, Dead: r.Dead}
	g.publisher.report(later)
	r.Operators, r.Dead = later.Operators, later.Dead
	r.Published, r.DeadWritten = append(r.Published, later.Published...), append(r.DeadWritten, later.DeadWritten...)
	r.FailedOutputs = append(r.FailedOutputs, later.FailedOutputs...)
	r.Swept, r.SweptLast = r.Swept || later.Swept, r.SweptLast || later.SweptLast

	g.compactor.mu.Lock()
	defer g.compactor.mu.Unlock()
	compaction.AddTo(r, 0, g.compactor.done)
	g.compactor.done = nil
	return idle && len(r.Compactions) >= compactions
}

// idle reports whether the publisher has delivered all outputs and dead letters that it can.
func (p *publisher) idle(patient bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.manifest == nil {
		return false
	}
	for k, published := range p.known {
		if _, hasFailed := p.healthOf(k.sink).failed[k]; hasFailed {
			continue
		}
		if !published && (patient || !checkpoint.Behind(p.manifest, k.sink)) {
			return false
		}
	}
	return allTrue(p.letters)
}

func allTrue[K comparable](m map[K]bool) bool {
	for _, ok := range m {
		if !ok {
			return false
		}
	}
	return true
}
