package programs

import (
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/deal"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// With the default lease, a standby takes over from a coordinator that is killed, frozen or
// stopped. The log of the test shows the time until it leads and until it commits rows.
func TestTakeoverTakes(t *testing.T) {
	tier.Full(t)
	pattern, _, err := deal.Write(t.TempDir(), mustFlights(t, slice), deal.Options{Seed: 5, Files: 1, Format: "parquet"})
	if err != nil {
		t.Fatal(err)
	}
	t.Run("folder", func(t *testing.T) {
		t.Parallel()
		takeovers(t, newCluster(newJob(t, "flights", pattern), t.TempDir()))
	})
	t.Run("minio", func(t *testing.T) {
		t.Parallel()
		takeovers(t, newCluster(newJob(t, "flights", pattern), miniotest.Start(t).Bucket("sabot-takeover")))
	})
}

func takeovers(t *testing.T, c *cluster) {
	c.rate = 200
	c.joins()
	c.coordinator(0, "--lease", "5s")
	c.until("a coordinator to lead", func() bool { return c.committed().Term > 0 })
	for i, how := range []struct {
		name string
		sig  syscall.Signal
	}{{"killed", syscall.SIGKILL}, {"frozen", syscall.SIGSTOP}, {"stopped", syscall.SIGTERM}} {
		leads, next := []string{"coordinator-0", "coordinator-1"}[i%2], 1-i%2
		c.coordinator(next, "--lease", "5s")
		c.reads(1)
		time.Sleep(10 * time.Second) // until the new coordinator is a standby and idle
		var began time.Time
		c.takesOver(leads, func() {
			began = time.Now()
			c.signal(leads, how.sig)
		})
		led := time.Since(began)
		c.reads(1)
		t.Logf("%s: the standby leads after %.1f s, and rows are committed after %.1f s", how.name, led.Seconds(),
			time.Since(began).Seconds())
		if how.sig == syscall.SIGSTOP {
			c.signal(leads, syscall.SIGCONT)
		}
		c.exited(leads)
	}
}
