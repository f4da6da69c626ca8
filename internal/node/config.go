package node

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

// Job is the program that a process runs.
type Job struct {
	Name string // in the bucket
	// Build returns the job's outline, or its mistakes.
	Build func() (startup.Job, error)
	// Open returns the graph of a manifest, with the program's connectors and functions. If the
	// manifest stems from another program, the error is of kind Invalid.
	Open func(*pb.Manifest) (*planner.Graph, error)
	// Attach returns a stored plan with the program's connectors.
	Attach func(*plan.Plan) (*plan.Plan, error)
}

// Process has the settings of every role. Here and in the other settings, a field without a comment
// means the same as in run.Options.
type Process struct {
	Job       Job
	Bucket    string
	Store     objstore.Bucket
	Plans     *checkpoint.Cache
	Clock     clock.Clock
	Log       *slog.Logger
	Notice    func(text string) // must be safe for concurrent use
	OnWait    func()            // the process begins to wait for its first input, or as a standby; may be nil
	Abort     <-chan struct{}
	Telemetry Telemetry
	// Dedicated is set if the job is not embedded in another program, so it may tune the Go runtime.
	Dedicated bool
}

// Telemetry says how a process can be observed.
type Telemetry struct {
	HTTP      string
	HTTPToken string
	HTTPS     *tls.Config // see telemetry.Endpoints.TLS
	// ControlToken is the file with the token that enables actions in the web UI; empty: $SABOT_TOKEN.
	ControlToken string
	// IssuesToken generates that token if there is none, and prints it in the page's address.
	IssuesToken bool
	Pprof       bool
	Query       view.QueryFunc
	Traces      string
	NewTracer   func(ctx context.Context, address, job string) (Tracer, error)
}

// Tracer has the contract of run.Tracer.
type Tracer interface {
	Request(metered.Call)
	Committed(manifest *pb.Manifest, snapshots []*pb.SnapshotTimes, at time.Time)
	Close(ctx context.Context) error
}

// Election has the settings of the leader election.
type Election struct {
	Lease    time.Duration
	TakeOver bool
	Wait     bool
}

// Coordination has the settings of the roles that start the job and commit its checkpoints.
type Coordination struct {
	Flags         startup.Flags  // those of the user; the role adds its own
	Action        request.Action // for the first start
	Home          string         // see startup.Env
	Reconnectors  []connectors.Reconnector
	Relist        time.Duration
	Confirm       func(ctx context.Context, list string) error
	Checkpoint    time.Duration
	MinCheckpoint time.Duration
	Retain        int
	RetainEvery   time.Duration
}

// Execution has the settings of the roles that process rows.
type Execution struct {
	Lanes           int
	Rate            int
	FailOnBadRecord bool
	NoSelfHealing   bool
	Memory          int64
	CacheDir        string
	CacheSize       int64
	OnSnapshot      func(phase string, took time.Duration)
	Probes
}

// Probes let tests observe a process, and inject faults. Each may be nil.
type Probes struct {
	Metrics   io.Writer                                 // receives the leader's metrics for CloudWatch
	OnState   func(worker.StateStats)                   // receives statistics of state reads
	OnFetched func(fetch.Stats)                         // receives the fetcher's statistics at the end
	CacheFile func(path string) (diskcache.File, error) // replaces os.OpenFile for the disk cache
}
