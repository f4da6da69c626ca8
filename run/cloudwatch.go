package run

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/telemetry/cloudwatch"
)

// reportInterval ensures a data point in each minute, which is the period of CloudWatch alarms.
const reportInterval = 30 * time.Second

// reportMetrics writes the coordinator's CloudWatch metrics until ctx is canceled.
func (r *jobProcess) reportMetrics(ctx context.Context, d *coord.Driver) {
	// The last report follows the cancellation, so that no dead letter goes unreported.
	for last, running := *r.initial, true; running; {
		running = r.opt.Clock.Sleep(ctx, reportInterval) == nil
		now := r.opt.Clock.Now()
		h := cloudwatch.Health{Failed: r.monitor.Failing(), Stalled: r.monitor.Stalled()}
		if manifest := d.Manifest(); manifest != nil {
			res := resultOf(manifest)
			h.DeadLetters, h.LateRows, h.FilesSetAside = res.Dead-last.Dead, res.Late-last.Late, res.FilesSetAside
			h.FailingRows = res.Failing
			h.DamagedObjects = res.DamagedObjects
			last = res
		}
		if st, err := statusOf(d); err == nil { // fails once the driver has returned
			h.SlowSinks = slowSinks(st.Backlogs)
		}
		metrics := h.Metrics()
		if s, ok := r.scale.decision(); ok {
			metrics = append(metrics, scalingMetrics(s)...)
		}
		err := errors.Join(
			cloudwatch.Write(r.opt.metrics, r.plan.Job, now, nil, metrics...),
			cloudwatch.WriteSlowSinks(r.opt.metrics, r.plan.Job, now, h.SlowSinks))
		if err != nil {
			r.opt.Log.Warn("could not report metrics", "error", err)
		}
	}
}

// scalingMetrics returns the autoscaling metrics, omitting unknown values.
func scalingMetrics(s decision) (out []cloudwatch.Metric) {
	if s.LagSeconds != nil {
		out = append(out, cloudwatch.Metric{Name: "LagSeconds", Unit: "Seconds", Value: *s.LagSeconds})
	}
	if s.Present > 0 {
		out = append(out, cloudwatch.Metric{
			Name:  "WantedWorkersPercent",
			Unit:  "Percent",
			Value: wantedPercent(s.Workers, s.Present),
		})
	}
	return out
}

// wantedPercent returns wanted as a percentage of present. Application Auto Scaling multiplies the
// current capacity by it and rounds up, so we round down: of 3 workers, 66.66% gives 2, but 66.67%
// gives 3.
func wantedPercent(wanted, present int) float64 {
	return math.Floor(10_000*float64(wanted)/float64(present)) / 100
}
