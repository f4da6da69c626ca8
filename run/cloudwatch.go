package run

import (
	"context"
	"math"
	"time"

	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/telemetry/cloudwatch"
)

// reportInterval ensures a data point in each minute, which is the period of CloudWatch alarms.
const reportInterval = 30 * time.Second

// reportMetrics writes the coordinator's CloudWatch metrics until ctx is canceled.
func (r *jobProcess) reportMetrics(ctx context.Context, d *coord.Driver) {
	for r.opt.Clock.Sleep(ctx, reportInterval) == nil {
		now := r.opt.Clock.Now()
		var metrics []cloudwatch.Metric
		if manifest := d.Manifest(); manifest != nil {
			age := now.Sub(time.UnixMicro(manifest.CommittedUs)).Seconds()
			metrics = append(metrics, cloudwatch.Metric{Name: "CommitAgeSeconds", Unit: "Seconds", Value: max(0, age)})
		}
		if s, ok := r.scale.decision(); ok {
			metrics = append(metrics, scalingMetrics(s)...)
		}
		if err := cloudwatch.Write(r.opt.metrics, r.plan.Job, now, nil, metrics...); err != nil {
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
