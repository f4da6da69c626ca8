package run

import (
	"cmp"
	"errors"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan/outline"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/startup"
)

func settingsOf(job *sabot.Job) *outline.Settings { return (*outline.Job)(job).Settings() }

// startupJob returns a job as package startup sees it. If as is not empty, it replaces the job's name.
func startupJob(job *sabot.Job, as string) (startup.Job, error) {
	written, err := job.Plan()
	if err != nil {
		return startup.Job{}, err
	}
	written.Job = cmp.Or(as, written.Job)
	written.Program = written.Digest()
	return startup.Job{Outline: written, DeadLetters: settingsOf(job).DeadLetters}, nil
}

// openStored returns the graph of a manifest, with the connectors and functions of job. It does no I/O.
func openStored(job *sabot.Job, manifest *pb.Manifest, disabledRules []string) (*planner.Graph, error) {
	schemas, err := startup.CommittedSchemas(manifest)
	if err != nil {
		return nil, err
	}
	p, err := checkpoint.PlanOf(manifest)
	if err != nil {
		return nil, err
	}
	if p, err = (*outline.Job)(job).Attach(p); err != nil {
		return nil, err
	}
	graph, err := planner.Open(p, schemas, disabledRules...)
	if err == nil && !graph.Matches(manifest) {
		err = sabot.WithKind(sabot.Invalid, errors.New("its functions have other columns or other state"))
	}
	return graph, err
}
