package node

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/control/telemetry/cloudwatch"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/node/autoscale"
)

// reportInterval ensures a data point in each minute, which is the period of CloudWatch alarms.
const reportInterval = 30 * time.Second

// reportMetrics writes the coordinator's CloudWatch metrics until ctx is canceled. last has the
// counts that need no report.
func reportMetrics(ctx context.Context, h *host, to io.Writer, d *coord.Driver, last counts) {
	// The last report follows the cancellation, so that no dead letter goes unreported.
	for running := true; running; {
		running = h.Clock.Sleep(ctx, reportInterval) == nil
		now := h.Clock.Now()
		report := cloudwatch.Health{Failed: h.activity.monitor.Failing(), Stalled: h.activity.monitor.Stalled()}
		if manifest := d.Manifest(); manifest != nil {
			report.DeadLetters, report.LateRows = manifest.Dead-last.dead, manifest.Late-last.late
			report.Failed = report.Failed || checkpoint.HasFailedResults(manifest)
			report.FilesSetAside = checkpoint.FilesSetAside(manifest)
			report.FailingRows = checkpoint.FailingRows(manifest)
			report.DamagedObjects = manifest.Damage.GetObjects()
			last = countsOf(manifest)
		}
		if st, err := statusOf(d); err == nil { // fails once the driver has returned
			report.SlowSinks = mirrors.Slowest(mirrors.Planned(d.Manifest()), slowSinks(st.Backlogs))
			report.Retained = cloudwatch.RetainedOf(st.RetainedLogs())
		}
		metrics := report.Metrics()
		if s, ok := h.activity.advisor.Decision(); ok {
			metrics = append(metrics, scalingMetrics(s)...)
		}
		err := errors.Join(
			cloudwatch.Write(to, h.Job.Name, now, nil, metrics...),
			cloudwatch.WriteSlowSinks(to, h.Job.Name, now, report.SlowSinks))
		if err != nil {
			h.Log.Warn("could not report metrics", "error", err)
		}
	}
}

// reportWaiting writes the metrics of a healthy idle job, because silence would raise an alarm.
func reportWaiting(h *host, to io.Writer, now time.Time) {
	if err := cloudwatch.Write(to, h.Job.Name, now, nil, cloudwatch.Health{}.Metrics()...); err != nil {
		h.Log.Warn("could not report metrics", "error", err)
	}
}

// scalingMetrics returns the autoscaling metrics, omitting unknown values.
func scalingMetrics(s autoscale.Decision) (out []cloudwatch.Metric) {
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
