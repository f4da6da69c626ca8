package run

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/node/autoscale"
	"github.com/sabot-stream/sabot/internal/plan/outline"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/worker"
)

// defaultMaxBad is the fraction of bad records above which a job stops.
const defaultMaxBad = 0.1

// runStandalone is Run with a display of the progress, which may be nil.
func runStandalone(ctx context.Context, job *sabot.Job, o Options,
	progress func(context.Context, func() (worker.Stats, bool))) (Result, error) {
	if err := o.defaults(); err != nil {
		return Result{}, err
	}
	ctx, end := o.forConnectors(ctx)
	defer end()
	outcome, err := node.Standalone{
		Process:      o.process(job),
		Election:     o.election(),
		Coordination: o.coordination(job),
		Execution:    o.execution(),
		Progress:     progress,
		OnFailure:    o.onFailure,
	}.Run(ctx)
	return resultOf(job, o.Bucket, outcome), err
}

// Coordinate runs a coordinator until the job finishes, ctx is canceled or an error occurs. It is
// intended for Sabot's own tests, which replace the network. Programs use [Main] or [CoordinatorMain].
func Coordinate(ctx context.Context, job *sabot.Job, o Options, network node.Network) (Result, error) {
	if o.Drain {
		return Result{}, jobcmd.ErrDrainCluster
	}
	if err := o.defaults(); err != nil {
		return Result{}, err
	}
	var workers autoscale.Service
	if o.ecsService != "" {
		var err error
		if workers, err = autoscale.ECS(ctx, o.ecsService); err != nil {
			return Result{}, fmt.Errorf("--ecs-service: %w", err)
		}
	}
	ctx, end := o.forConnectors(ctx)
	defer end()
	outcome, err := node.Coordinator{
		Process:      o.process(job),
		Election:     o.election(),
		Coordination: o.coordination(job),
		Network:      network,
		Scaling:      scaling.Limits{Min: o.MinWorkers, Max: o.MaxWorkers, Settle: o.ScaleDown},
		Workers:      workers,
		Metrics:      o.Probes.Metrics,
	}.Run(ctx)
	return resultOf(job, o.Bucket, outcome), err
}

// Work runs a worker until the job finishes, ctx is canceled or an error occurs. It is intended for
// Sabot's own tests, which replace the network. Programs use [Main] or [WorkerMain].
func Work(ctx context.Context, job *sabot.Job, o Options, membership node.Membership) error {
	if o.Drain {
		return jobcmd.ErrDrainCluster
	}
	if err := o.defaults(); err != nil {
		return err
	}
	ctx, end := o.forConnectors(ctx)
	defer end()
	return node.Worker{
		Process:    o.process(job),
		Execution:  o.execution(),
		Membership: membership,
		UntilIdle:  o.UntilIdle,
	}.Run(ctx)
}

// The following methods divide the options, which must have their defaults, into the settings of
// the roles.

func (o *Options) process(job *sabot.Job) node.Process {
	return node.Process{
		Job: node.Job{
			Name:  cmp.Or(o.As, job.Name()),
			Build: func() (startup.Job, error) { return startupJob(job, o.As) },
			Open:  func(m *pb.Manifest) (*planner.Graph, error) { return openStored(job, m, o.DisableRules) },

			Attach: (*outline.Job)(job).Attach,
		},
		Bucket: o.Bucket,
		Store:  o.Store,
		Plans:  o.Plans,
		Clock:  o.Clock,
		Log:    o.Log,
		Notice: o.Notice,
		OnWait: o.onWait,
		Abort:  o.Abort,
		Telemetry: node.Telemetry{
			HTTP:         o.HTTP,
			HTTPToken:    o.HTTPToken,
			HTTPS:        o.https,
			ControlToken: o.tokenFile,
			IssuesToken:  o.issuesToken,
			Pprof:        o.Pprof,
			Query:        o.Query,
			Traces:       o.Traces,
			NewTracer: func(ctx context.Context, address, job string) (node.Tracer, error) {
				return o.NewTracer(ctx, address, job, node.ProcessName(), o.Log)
			},
		},
		Dedicated: o.ownsProcess,
	}
}

func (o *Options) election() node.Election {
	return node.Election{Lease: o.Lease, TakeOver: o.TakeOver, Wait: o.Wait}
}

func (o *Options) coordination(job *sabot.Job) node.Coordination {
	intent := o.intent()
	intent.MaxBad = cmp.Or(o.MaxBad, settingsOf(job).MaxBad, defaultMaxBad)
	return node.Coordination{
		Flags:         intent.Flags,
		Action:        intent.Action,
		Home:          o.home(),
		Reconnectors:  o.Reconnectors,
		Relist:        o.Relist,
		Confirm:       o.Confirm,
		Checkpoint:    o.Checkpoint,
		MinCheckpoint: o.MinCheckpoint,
		Retain:        o.Retain,
		RetainEvery:   o.RetainEvery,
	}
}

// intent returns the options that decide how a job starts.
func (o *Options) intent() startup.Intent {
	return startup.Intent{
		Flags: startup.Flags{
			Drain:          o.Drain,
			AllowStateLoss: o.AllowStateLoss,
			NoSelfHealing:  o.NoSelfHealing,
			UntilIdle:      o.UntilIdle,
			Existing:       o.Existing,
			Partitions:     o.Partitions,
			Lanes:          o.Lanes,
			DisableRules:   o.DisableRules,
		},
		Action: request.Action{
			StartOver:  o.Fresh,
			Resnapshot: o.Resnapshot,
			Rebuild:    o.Rebuild,
			Claim:      o.Claim,
			Forget:     o.Forget,
		},
	}
}

func (o *Options) execution() node.Execution {
	return node.Execution{
		Lanes:           o.Lanes,
		Rate:            o.Rate,
		FailOnBadRecord: o.FailOnBadRecord,
		NoSelfHealing:   o.NoSelfHealing,
		Memory:          o.Memory,
		CacheDir:        o.CacheDir,
		CacheSize:       o.CacheSize,
		OnSnapshot:      o.OnSnapshot,
		Probes:          o.Probes,
	}
}
