package clusters

import (
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// lines is a writer that sends each write to the channel.
type lines chan []byte

func (l lines) Write(p []byte) (int, error) {
	l <- p
	return len(p), nil
}

func TestCoordinatorReportsToCloudWatch(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		written := make(lines, 10)
		c := slowCluster(t, 600)
		c.Opt.Probes.Metrics = written
		c.Coordinator()
		c.Worker("one")
		var report struct {
			Job            string
			StalledSeconds float64
			LagSeconds     *float64
		}
		for range 2 {
			if err := json.Unmarshal(<-written, &report); err != nil {
				t.Fatal(err)
			}
		}
		if report.Job != "meters" || report.StalledSeconds > 2 || report.LagSeconds == nil || *report.LagSeconds > 2 {
			t.Errorf("a minute after the start: %+v, want a fresh commit and no lag", report)
		}
	})
}
