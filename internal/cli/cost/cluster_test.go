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
		if got := job(c.rate).clusterRequests(c.workers)[1].Dollars; math.Abs(got-c.want) > 0.01 {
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
		dollars := Total(j.clusterRequests(workers)) - leaseReads*month.Hours()*readRequest
		row := fmt.Sprintf("| %d | %.0f s | %d | %s | $%s | $%.4f |", n, j.checkpoint(workers).Seconds(), 3*n+1,
			humanize.Comma(n*(n-1)), humanize.Comma(int64(math.Round(dollars))),
			(1<<30)/fullShuffleObject(workers)*shuffleObjectPrice(workers))
		if !strings.Contains(doc, row) {
			t.Errorf("docs/operate/cost.md lacks the row\n%s", row)
		}
	}
}
