package run

import (
	"context"
	"math"
	"time"

	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/telemetry/cloudwatch"
)

// reportEvery is the interval at which a coordinator writes metrics for CloudWatch. Alarms look at whole
// minutes, so each minute needs a value.
const reportEvery = 30 * time.Second

// reportMetrics writes the metrics of a job that this process coordinates, until ctx ends.
func (r *localRun) reportMetrics(ctx context.Context, d *coord.Driver) {
	for r.opt.Clock.Sleep(ctx, reportEvery) == nil {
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

// scalingMetrics returns the metrics that follow from the load of a job, as far as it is known.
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

// wantedPercent returns the wanted number of workers in percent of the present ones. Application Auto
// Scaling multiplies the present number by it and rounds up. The percentage is therefore rounded down:
// 2 of 3 workers are 66.66 %, which leads to 2, while 66.67 % would lead to 3.
func wantedPercent(wanted, present int) float64 {
	return math.Floor(10_000*float64(wanted)/float64(present)) / 100
}
