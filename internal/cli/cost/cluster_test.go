package cost

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/dustin/go-humanize"
)

// The prices were computed by hand for 2,628,000 seconds a month.
func TestShuffleObjects(t *testing.T) {
	for name, c := range map[string]struct{ rate, workers, want float64 }{
		"one worker":            {1e6, 1, 0},
		"rows fit into notices": {1000, 2, 0},
		"one object each":       {100_000, 2, 28.38},
		"two objects each":      {1e6, 2, 56.76},
		"every eight seconds":   {100_000, 64, 634.92},
	} {
		if got := job(c.rate).ClusterRequests(c.workers)[1].Dollars; math.Abs(got-c.want) > 0.01 {
			t.Errorf("%s: $%.2f, want $%.2f", name, got, c.want)
		}
	}
}

func TestDocumentedClusters(t *testing.T) {
	doc := source(t, "docs/operate/cost.md")
	j := job(100_000) // enough for one shuffle object per worker and checkpoint
	j.Files = 0
	for _, n := range []int64{16, 64, 256} {
		workers := float64(n)
		dollars := Total(j.ClusterRequests(workers)) - leaseReads*month.Hours()*readRequest
		row := fmt.Sprintf("| %d | %.0f s | %d | %s | $%s | $%.4f |", n, j.checkpoint(workers).Seconds(), 3*n+1,
			humanize.Comma(n*(n-1)), humanize.Comma(int64(math.Round(dollars))),
			(1<<30)/fullShuffleObject(workers)*shuffleObjectPrice(workers))
		if !strings.Contains(doc, row) {
			t.Errorf("docs/operate/cost.md lacks the row\n%s", row)
		}
	}
}

// The constants are those of the star in sabot-bench cluster.
func TestDocumentedHundredWorkers(t *testing.T) {
	const workers, idleStages = 100, 10
	j := job(200_000)
	j.Files, j.PerCPU = 0, 80_000
	j.State = State{Bytes: 1e12, RowBytes: 100}
	j.Shuffles = []float64{45, 68, 79, 91, 196}
	if n := j.workers(1); n < 0.7*workers || n > workers {
		t.Errorf("the job needs %.0f workers", n)
	}
	perSecond := workers / j.checkpoint(workers).Seconds()
	objects := perSecond * j.shuffleObjects(workers)
	lookups, compactions := j.workerState(workers, workerCache)
	uncached, _ := j.workerState(workers, 5e9)
	// A notice goes to the coordinator and to each reader. Each reader of an object also confirms it.
	messages := (2*objects + perSecond*idleStages) * workers
	items := j.ClusterRequests(workers)
	n := func(x float64) string { return humanize.Comma(int64(math.Round(x))) }
	doc := source(t, "docs/operate/cost.md")
	for _, row := range []string{
		fmt.Sprintf("| shuffles | %s | %s | $%s |", n(objects), n(objects*(workers-1)), n(items[1].Dollars)),
		fmt.Sprintf("| checkpoints and lookups | %s | %s | $%s |", n(perSecond), n(perSecond*lookups.reads),
			n(items[0].Dollars)),
		fmt.Sprintf("| compactions | %s | %s | $%s |", n(perSecond*compactions.writes), n(perSecond*compactions.reads),
			n(items[2].Dollars)),
		fmt.Sprintf("| storage | | | $%s |", n(j.State.storage().Dollars)),
		fmt.Sprintf("| workers on Fargate Spot | | | $%s |",
			n(workers*month.Hours()*(workerCPU*fargateCPU+workerGiB*fargateMemory)*spot)),
		fmt.Sprintf("%s GETs a second, for $%s", n(perSecond*uncached.reads),
			n(perSecond*uncached.dollars()*month.Seconds())),
		fmt.Sprintf("%s messages a second", n(messages)),
	} {
		if !strings.Contains(doc, row) {
			t.Errorf("docs/operate/cost.md lacks\n%s", row)
		}
	}
}
