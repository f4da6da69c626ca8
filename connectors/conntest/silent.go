package conntest

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

const (
	// shortLimit replaces silence.Limit, so that the checks take seconds.
	shortLimit = 2 * time.Second
	// maxRecovery is how long a job may take to recover from silence, even with the usual limit.
	maxRecovery = 90 * time.Second
)

// SilentSource checks that a job recovers when the open connections of a source stop carrying data,
// and that it reports an outage instead of a lag of 0 meanwhile. Open returns an endless source
// that connects through the network, and a Table with Write, which must not.
func SilentSource(t *testing.T, open func(*Network) (connectors.Source, Table)) {
	t.Helper()
	network := NewNetwork(t)
	source, table := open(network)
	sink := &memorySink{keyed: source.Capabilities().IsChangelog()}
	reportsLag := regexp.MustCompile(`(?m)^sabot_(worker_)?lag_(rows|seconds)\{.*\} 0$`)
	newChangingJob(t, source, sink, sink.rows).cutOff(network, table.Write, func(metrics []byte) bool {
		return isStalled.Match(metrics) && !reportsLag.Match(metrics)
	})
}

// SilentSink is like SilentSource for a sink, and a Table with Rows. The sink may repeat rows.
func SilentSink(t *testing.T, open func(*Network) (connectors.Sink, Table)) {
	t.Helper()
	network := NewNetwork(t)
	sink, table := open(network)
	source := &memoryLog{}
	j := newChangingJob(t, source, sink, table.Rows)
	j.aggregates = len(sink.Capabilities().Key) > 0
	j.cutOff(network, source.write, isStalled.Match)
}

// isStalled matches the metrics of a job that has reported an outage for at least a second.
var isStalled = regexp.MustCompile(`(?m)^sabot_stalled_seconds\{.*\} [1-9][0-9.]*$`)

// cutOff silences the job's connections twice. The second time, the server is also out of reach
// until the metrics show the outage, so the connector cannot have cleaned up its sessions.
func (j *changingJob) cutOff(network *Network, write func(...Row), showsOutage func(metrics []byte) bool) {
	j.t.Helper()
	address := freeport.Must(j.t)
	j.silenceLimit = shortLimit
	j.start(run.Options{HTTP: address})
	var want []Row
	add := func(key int64) {
		want = append(want, rowsWithKeys(key)...)
		write(rowsWithKeys(key)...)
	}
	await := func() {
		began := time.Now()
		tier.Wait(j.t, "the new row", func() bool {
			j.mustRun()
			return slices.Equal(slices.Compact(j.sorted()), want)
		}, j.describe)
		if took := time.Since(began); took > maxRecovery {
			j.t.Errorf("row %d has taken %s", len(want), took)
		}
		j.awaitPublished()
	}
	j.awaitStart()
	add(1)
	await()

	network.Silence()
	add(2)
	await()

	network.refuse(true)
	network.Silence()
	add(3)
	var metrics []byte
	tier.Wait(j.t, "the metrics to show the outage", func() bool {
		j.mustRun()
		metrics = j.scrape(address)
		return showsOutage(metrics)
	}, func() string { return string(metrics) })
	network.refuse(false)
	await()

	network.Silence() // a shutdown must not wait for the server
	j.stop()
}

func (j *changingJob) scrape(address string) []byte {
	j.t.Helper()
	response, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		j.t.Fatal(err)
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	if err != nil {
		j.t.Fatal(err)
	}
	return metrics
}
