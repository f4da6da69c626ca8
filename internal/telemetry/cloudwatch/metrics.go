// Package cloudwatch logs metrics for Amazon CloudWatch, which finds them in log groups: they are lines of JSON in
// its embedded metric format. No client library and no rights are needed.
package cloudwatch

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"time"
)

// namespace is that of all metrics. Their only dimension is the name of the job.
const namespace = "Sabot"

// Metric is the value of a metric. The units are those of CloudWatch, such as Seconds.
type Metric struct {
	Name, Unit string
	Value      float64
}

// Write writes the metrics of a job as one line, with other fields for people who read the log.
func Write(to io.Writer, job string, now time.Time, fields map[string]any, metrics ...Metric) error {
	line := map[string]any{"Job": job}
	maps.Copy(line, fields)
	units := make([]map[string]string, len(metrics))
	for i, m := range metrics {
		line[m.Name] = m.Value
		units[i] = map[string]string{"Name": m.Name, "Unit": m.Unit}
	}
	if len(metrics) > 0 {
		line["_aws"] = map[string]any{
			"Timestamp": now.UnixMilli(),
			"CloudWatchMetrics": []any{map[string]any{
				"Namespace":  namespace,
				"Dimensions": [][]string{{"Job"}},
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
