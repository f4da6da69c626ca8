// Package cloudwatch logs metrics in CloudWatch's embedded metric format. CloudWatch extracts them
// from the log group, so no client library or extra permission is needed.
package cloudwatch

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// namespace contains all metrics. Their dimension is the job name, and for WriteSlowSinks also the sink.
const namespace = "Sabot"

// Metric is one data point. Unit is a CloudWatch unit, such as Seconds.
type Metric struct {
	Name, Unit string
	Value      float64
}

// Health holds the metrics on which the Terraform modules set alarms.
type Health struct {
	DeadLetters, LateRows int64 // new since the last report
	FilesSetAside         int   // current
	FailingRows           int64 // current
	DamagedObjects        int64 // current
	Failed                bool
	Stalled               time.Duration            // age of uncommitted work
	SlowSinks             map[string]time.Duration // the delay of each slow sink
	Retained              Retained
}

// Retained summarizes the logs that other systems keep for a job. A field is 0 if there is no such log.
type Retained struct {
	Bytes   int64   // of the largest log
	Percent float64 // of the log that is closest to its limit
}

// RetainedOf summarizes logs.
func RetainedOf(logs []*pb.RetainedLog) (r Retained) {
	for _, log := range logs {
		r.Bytes = max(r.Bytes, log.Bytes)
		if log.Limit > 0 {
			r.Percent = max(r.Percent, 100*float64(log.Bytes)/float64(log.Limit))
		}
	}
	return r
}

// Metrics returns a data point for each field. SlowSinks, FailingRows and DamagedObjects have none
// while the job is healthy, because a metric is billed only for the hours in which it has data.
// Neither has Retained while it is zero. Damage raises the alarm of Failed.
func (h Health) Metrics() []Metric {
	var slowest time.Duration
	for _, delay := range h.SlowSinks {
		slowest = max(slowest, delay)
	}
	metrics := []Metric{
		{"DeadLetters", "Count", float64(h.DeadLetters)},
		{"LateRows", "Count", float64(h.LateRows)},
		{"FilesSetAside", "Count", float64(h.FilesSetAside)},
		{"StalledSeconds", "Seconds", h.Stalled.Seconds()},
		Failed(h.Failed || h.DamagedObjects > 0),
	}
	if len(h.SlowSinks) > 0 {
		metrics = append(metrics, sinkDelay(slowest))
	}
	if h.FailingRows > 0 {
		metrics = append(metrics, Metric{"FailingRows", "Count", float64(h.FailingRows)})
	}
	if h.DamagedObjects > 0 {
		metrics = append(metrics, Metric{"DamagedObjects", "Count", float64(h.DamagedObjects)})
	}
	if h.Retained.Bytes > 0 {
		metrics = append(metrics, Metric{"RetainedLogBytes", "Bytes", float64(h.Retained.Bytes)})
	}
	if h.Retained.Percent > 0 {
		metrics = append(metrics, Metric{"RetainedLogPercent", "Percent", h.Retained.Percent})
	}
	return metrics
}

func sinkDelay(d time.Duration) Metric { return Metric{"SinkDelaySeconds", "Seconds", d.Seconds()} }

// WriteSlowSinks writes a line with the delay of each sink, under the dimensions Job and Sink. Every
// series is billed, so callers pass only the sinks that are slow.
func WriteSlowSinks(to io.Writer, job string, now time.Time, delays map[string]time.Duration) error {
	for _, sink := range slices.Sorted(maps.Keys(delays)) {
		fields := map[string]any{"Sink": sink}
		if err := write(to, job, now, []string{"Job", "Sink"}, fields, sinkDelay(delays[sink])); err != nil {
			return err
		}
	}
	return nil
}

// Failed returns the data point that reports whether the job has failed.
func Failed(failed bool) Metric {
	if failed {
		return Metric{"Failed", "Count", 1}
	}
	return Metric{"Failed", "Count", 0}
}

// Write writes a job's metrics and any additional log fields as one JSON line.
func Write(to io.Writer, job string, now time.Time, fields map[string]any, metrics ...Metric) error {
	return write(to, job, now, []string{"Job"}, fields, metrics...)
}

func write(
	to io.Writer, job string, now time.Time, dimensions []string, fields map[string]any, metrics ...Metric,
) error {
	line := map[string]any{"Job": job}
	maps.Copy(line, fields)
	units := make([]map[string]string, len(metrics))
	for i, m := range metrics {
		line[m.Name] = m.Value
		units[i] = map[string]string{"Name": m.Name, "Unit": m.Unit}
	}
	if len(metrics) > 0 && job != "" { // the name is unknown if the job file cannot be read
		line["_aws"] = map[string]any{
			"Timestamp": now.UnixMilli(),
			"CloudWatchMetrics": []any{map[string]any{
				"Namespace":  namespace,
				"Dimensions": [][]string{dimensions},
				"Metrics":    units,
			}},
		}
	}
	text, err := json.Marshal(line)
	if err == nil {
		_, err = to.Write(append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("write metrics for CloudWatch: %w", err)
	}
	return nil
}
