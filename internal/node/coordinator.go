package node

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
	"github.com/sabot-stream/sabot/internal/node/autoscale"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// settleTime debounces worker connections, so that a starting cluster is not rebalanced once
	// per worker.
	settleTime = 500 * time.Millisecond
	// heartbeatTimeout is how long a worker may be unresponsive before its work is reassigned.
	heartbeatTimeout = 5 * time.Second
)

// Coordinator leads a cluster, whose workers are other processes.
type Coordinator struct {
	Process
	Election
	Coordination
	Network Network
	Scaling scaling.Limits
	Workers autoscale.Service // the leader keeps it at the advised size; may be nil
	Metrics io.Writer         // receives metrics for CloudWatch; may be nil
}

// Network connects a coordinator to the other processes. Endpoint.Network returns that of gRPC.
type Network struct {
	// Accept attaches connecting workers to the driver until ctx is canceled. The leadership is nil if
	// the bucket is private to this process.
	Accept func(context.Context, *coord.Driver, objstore.Leadership) error

	probe   *control.LeaderProbe // may be nil
	standby *standby             // may be nil

	advertise       []string                 // as in Endpoint
	relays          []string                 // as in Endpoint
	leaderListeners func() map[string]string // what a standby knows of coord.Driver.Listeners; required with relays
	shareAdvice     func(*autoscale.Advisor) // may be nil
}

// Run waits for the leadership, and then coordinates until the job finishes, ctx is canceled or an
// error occurs.
func (c Coordinator) Run(ctx context.Context) (_ Outcome, err error) {
	c.Flags.Cluster = true
	a := &activity{clock: c.Clock}
	if c.Telemetry.HTTP != "" || c.Workers != nil {
		a.advisor = autoscale.NewAdvisor(c.Scaling, c.Clock)
		if c.Network.shareAdvice != nil {
			c.Network.shareAdvice(a.advisor)
		}
	}
	if c.Workers != nil {
		a.resizer = autoscale.NewResizer(a.advisor, c.Workers, c.Log)
	}
	h, err := c.open(ctx, a)
	if err != nil {
		recordUnopened(ctx, c.Process, c.Flags, err)
		return Outcome{}, err
	}
	defer h.close()
	defer func() { err = h.afterRemoval(ctx, err, !c.Flags.UntilIdle) }()
	stopRelays, err := c.Network.startRelays(ctx, h)
	if err != nil {
		return Outcome{}, err
	}
	defer stopRelays()
	starter := newStarter(h, c.Coordination, patience{limitOutage: c.Flags.UntilIdle})
	starter.metrics = c.Metrics
	defer starter.close()

	// Become the leader before reading the manifest, or two coordinators would keep fencing each
	// other.
	syncAddrs, stopSyncs := h.listenForSyncs(c.Network.advertise)
	defer stopSyncs()
	tenure, err := candidate{Election: c.Election, host: h, retrier: starter.retrier, probe: c.Network.probe,
		standby: cmp.Or(c.Network.standby, &standby{}), rehearse: starter.rehearse, syncAddrs: syncAddrs}.lead(ctx)
	if err != nil {
		return Outcome{}, err
	}
	defer tenure.release()

	l := &leader{Coordination: c.Coordination, host: h, starter: starter, tenure: tenure}
	recorder := recorder{host: h, starter: starter, flags: c.Flags}
	run := func() (Outcome, error) {
		return l.replanning(ctx, func() (Outcome, error) { return c.runTerm(ctx, l) })
	}
	outcome, err := recorder.record(ctx, func() (Outcome, error) { return l.verifying(ctx, run) })
	if err == nil && outcome.finished() {
		a.releaseWorkers(ctx)
	}
	return outcome, outcome.withFailedResults(c.Flags, err)
}

func (c Coordinator) runTerm(ctx context.Context, l *leader) (Outcome, error) {
	start, before, err := l.starter.start(ctx, l.tenure)
	if err != nil || start.Manifest == nil {
		return before, err
	}
	if err := c.Network.checkRelays(start.Graph.Plan); err != nil {
		return before, err
	}
	if start.Manifest.FailingSinceUs != 0 {
		health.Log{Store: *l.host.store}.CopyFailure(ctx, start.Manifest)
	}
	t := l.newTerm(start, func(o *coord.Options) { o.Settle, o.Silence = settleTime, heartbeatTimeout })
	accept := func(ctx context.Context) error { return c.Network.Accept(ctx, t.driver, l.tenure.lock) }
	sampleLoad := func(ctx context.Context) error {
		if advisor := l.host.activity.advisor; advisor != nil {
			advisor.Run(ctx, t.driver)
		}
		return nil
	}
	resize := func(ctx context.Context) error {
		if resizer := l.host.activity.resizer; resizer != nil {
			resizer.Run(ctx)
		}
		return nil
	}
	outcome, err := l.run(ctx, t, accept, sampleLoad, resize)
	if err == nil && outcome.finished() && start.MoreInput {
		c.Notice("There is more input: start the coordinator and the workers again to read it.")
	}
	return outcome, err
}
