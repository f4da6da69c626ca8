package cost

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func job(rate float64) Job {
	j := Default()
	j.Rate, j.Network = rate, Existing
	return j
}

// The terms were computed by hand from the prices, in the order of the line items.
func TestTotals(t *testing.T) {
	for _, c := range []struct{ rate, lambda, ecs, kubernetes float64 }{
		{0, 0.35 + 0.05 + 0.05 + 0.22 + 0.24 + 0.92, 14.42 + 28.84 + 0.7 + 0.23 + 1.31 + 2.84 + 0.8, 73 + 58.3 + 0.23 + 1.31},
		{1000, 0.96 + 0.05 + 1.18 + 0.22 + 0.22 + 0.24 + 0.92,
			14.42 + 28.84 + 0.7 + 16.00 + 1.31 + 2.84 + 0.8, 73 + 58.3 + 18.63 + 1.31},
	} {
		lambda, err := job(c.rate).Lambda()
		if err != nil {
			t.Fatal(err)
		}
		for name, x := range map[string][2]float64{
			"Lambda":     {Total(lambda), c.lambda},
			"ECS":        {Total(job(c.rate).ECS()), c.ecs},
			"Kubernetes": {Total(job(c.rate).Kubernetes()), c.kubernetes},
		} {
			if math.Abs(x[0]-x[1]) > 0.02 {
				t.Errorf("%s at %.0f events per second costs %.2f, want %.2f", name, c.rate, x[0], x[1])
			}
		}
	}
}

func TestTooMuchForLambda(t *testing.T) {
	if items, err := job(2_000_000).Lambda(); !strings.Contains(fmt.Sprint(err), "--max-workers 27") {
		t.Errorf("two million events per second cost %v, %v on Lambda, want an error", items, err)
	}
}

// A million events per second need 14 tasks. The terms were computed by hand.
func TestFanOut(t *testing.T) {
	j := job(1_000_000)
	items, err := j.Lambda()
	want := 60.53 + 0.05 + 0.05 + 8.06 + 0.22 + 0.24 + 639.96 + 30.09 + 9.20 + 0.92
	if err != nil || math.Abs(Total(items)-want) > 0.05 {
		t.Errorf("with tasks, the job costs %v, %v, want %.2f", items, err, want)
	}
	j.MaxWorkers = 1
	if items, err := j.Lambda(); err == nil {
		t.Errorf("without tasks, the job costs %v, want an error", items)
	}
}

func TestDocumentedTotals(t *testing.T) {
	doc := source(t, "docs/operate/cost.md")
	for _, c := range []struct {
		label       string
		rate, files float64
	}{
		{"0", 0, 1000}, {"1", 1, 1000}, {"1,000", 1000, 1000}, {"100,000", 100_000, 1000},
		{"1,000, with a million old files", 1000, 1e6},
	} {
		j := job(c.rate)
		j.Files, j.Network = c.files, Public
		example := j
		example.Notifications = true
		polling, _ := j.Lambda() // an error would show as $0
		notified, _ := example.Lambda()
		container, _ := j.Container()
		row := fmt.Sprintf("| %s | $%.2f | $%.2f | $%.0f | $%.0f | $%.0f |", c.label,
			Total(polling), Total(notified), Total(container), Total(j.ECS()), Total(j.Kubernetes()))
		if !strings.Contains(doc, row) {
			t.Errorf("docs/operate/cost.md lacks the row\n%s", row)
		}
	}
}

// The terms were computed by hand. A month has 43,800 minutes, and a commit costs $0.000048.
func TestMirror(t *testing.T) {
	for _, c := range []struct{ rate, tables, commits float64 }{
		{0, 30, 0},
		{1.0 / 3600, 30, 730 * 0.000048}, // each change has a commit of its own
		{100, 30, 3 * 43_800 * 0.000048},
		{100, 1000, 100 * 43_800 * 0.000048},
	} {
		j := job(c.rate)
		j.Mirror = &Mirror{Tables: c.tables, Bytes: 100 << 30}
		lambda, _ := j.Lambda() // an error would show as $0
		for _, items := range [][]Item{lambda, j.ECS(), j.Kubernetes()} {
			got := map[string]float64{}
			for _, i := range items {
				got[i.Name] = i.Dollars
			}
			commits, storage := got["S3: commits of Iceberg tables"], got["S3: storage of the lake"]
			if math.Abs(commits-c.commits) > 0.01*c.commits || math.Abs(storage-0.92) > 0.001 {
				t.Errorf("%+v: commits cost %.3f and storage %.3f", c, commits, storage)
			}
		}
	}
	// 1,000 s of copying and 160 commits.
	dollars, takes := (&Mirror{Tables: 50, Bytes: 20e9}).FirstCopy()
	if math.Abs(dollars-(0.024+0.0077)) > 0.001 || takes.Round(time.Minute) != 17*time.Minute {
		t.Errorf("the first copy costs %.4f, and takes %s", dollars, takes)
	}
}

func TestAnIdleFunctionCostsLessThanADollar(t *testing.T) {
	j := Default()
	j.Interval = 15 * time.Minute
	if items, err := j.Lambda(); err != nil || Total(items) > 1 {
		t.Errorf("the bill is %v, %v", items, err)
	}
}

// liveViews returns the README's scenario.
func liveViews(network Network) Job {
	j := job(10)
	j.Postgres, j.Files, j.Secrets, j.Network = true, 0, 1, network
	j.Servers = Servers{Count: 1, Queries: 0.1, Fresh: true}
	return j
}

func TestBillOfLiveViews(t *testing.T) {
	items, err := liveViews(Public).Container()
	if err != nil || Total(items) > 25 {
		t.Fatalf("the bill is %v, %v, want at most $25", items, err)
	}
	if price := fmt.Sprintf("$%.0f a month", Total(items)); !strings.Contains(source(t, "README.md"), price) {
		t.Errorf("README.md lacks the price %s", price)
	}
	rows := []string{fmt.Sprintf("| **in all** | **$%.2f** |", Total(items))}
	for _, i := range items {
		rows = append(rows, fmt.Sprintf("| %s | $%.2f |", i.Name, i.Dollars))
	}
	for _, network := range []Network{Existing, Public, Endpoints, NAT} {
		container, _ := liveViews(network).Container() // an error would show as $0
		function, _ := liveViews(network).Lambda()
		rows = append(rows, fmt.Sprintf("| `%s` | $%.0f | $%.0f |", network, Total(container), Total(function)))
	}
	for _, row := range rows {
		if !strings.Contains(source(t, "docs/operate/cost.md"), row) {
			t.Errorf("docs/operate/cost.md lacks the row\n%s", row)
		}
	}
}
