package node

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/control/telemetry/cloudwatch"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/node/autoscale"
)

// reportInterval ensures a data point in each minute, which is the period of CloudWatch alarms.
const reportInterval = 30 * time.Second

// reportMetrics writes the CloudWatch metrics of a term until ctx is canceled.
func (l *leader) reportMetrics(ctx context.Context, d *coord.Driver) {
	h := l.host
	to := l.starter.metrics
	// The last report follows the cancellation, so that no dead letter goes unreported.
	for running := true; running; {
		running = h.Clock.Sleep(ctx, reportInterval) == nil
		now := h.Clock.Now()
		report := cloudwatch.Health{Failed: h.activity.isFailing(), Stalled: h.activity.monitor.Stalled()}
		if manifest := d.Manifest(); manifest != nil {
			report.DeadLetters, report.LateRows = l.takeUnreported(countsOf(manifest))
			report.Failed = report.Failed || checkpoint.IsDegraded(manifest) || h.activity.hasFailed()
			report.FilesSetAside = checkpoint.FilesSetAside(manifest)
			report.FailingRows = checkpoint.FailingRows(manifest)
			report.DamagedObjects = manifest.Damage.GetObjects()
		}
		lag := time.Duration(-1)
		if st, err := statusOf(d); err == nil { // fails once the driver has returned
			report.SlowSinks = mirrors.Slowest(mirrors.Planned(d.Manifest()), slowSinks(st.Backlogs))
			report.Retained = cloudwatch.RetainedOf(st.RetainedLogs())
			_, lag = autoscale.SampleOf(st, now)
		}
		metrics := report.Metrics()
		if lag >= 0 {
			metrics = append(metrics, cloudwatch.Metric{Name: "LagSeconds", Unit: "Seconds", Value: lag.Seconds()})
		}
		err := errors.Join(
			cloudwatch.Write(to, h.Job.Name, now, nil, metrics...),
			cloudwatch.WriteSlowSinks(to, h.Job.Name, now, report.SlowSinks))
		if err != nil {
			h.Log.Warn("could not report metrics", "error", err)
		}
	}
}

// takeUnreported returns the dead letters and late rows since the previous call, which may have
// been in an earlier term. Each new client view begins a term, and must not raise old alarms again.
func (l *leader) takeUnreported(now counts) (dead, late int64) {
	last := cmp.Or(l.reported, l.starter.first)
	l.reported = &now
	if last.run != now.run {
		return now.dead, now.late
	}
	return max(0, now.dead-last.dead), max(0, now.late-last.late)
}

// reportWaiting writes the metrics of a healthy idle job, because silence would raise an alarm.
func reportWaiting(h *host, to io.Writer, now time.Time) {
	if err := cloudwatch.Write(to, h.Job.Name, now, nil, cloudwatch.Health{}.Metrics()...); err != nil {
		h.Log.Warn("could not report metrics", "error", err)
	}
}
