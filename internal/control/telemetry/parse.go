package telemetry

import (
	"fmt"
	"io"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/sabot-stream/sabot/internal/storage/metered"
)

// callsMetric counts the calls to the bucket.
const callsMetric = "sabot_storage_operations_total"

// ParseCalls returns the calls that a process has made to its bucket, given the body of its
// /metrics.
func ParseCalls(metrics io.Reader) (map[metered.Op]float64, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(metrics)
	if err != nil {
		return nil, err
	}
	if families[callsMetric] == nil {
		return nil, fmt.Errorf("the metric %s is missing", callsMetric)
	}
	calls := map[metered.Op]float64{}
	for _, series := range families[callsMetric].Metric {
		for _, label := range series.Label {
			if label.GetName() == "op" {
				calls[metered.Op(label.GetValue())] += series.GetCounter().GetValue()
			}
		}
	}
	return calls, nil
}
