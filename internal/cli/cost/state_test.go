package cost

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// largeJob joins 800,000 changing orders to 100,000 customers, and keeps the join and an aggregate.
func largeJob(rowsPerMinute, disk float64) Job {
	j := job(rowsPerMinute / 60)
	j.State.Bytes, j.DiskMB = 1.2e9, disk
	return j
}

// priceOf returns the sum of the items whose names begin with one of the prefixes.
func priceOf(items []Item, prefixes ...string) (sum float64) {
	for _, i := range items {
		for _, prefix := range prefixes {
			if strings.HasPrefix(i.Name, prefix) {
				sum += i.Dollars
			}
		}
	}
	return sum
}

// The measurements are those of the command in docs/operate/cost.md.
func TestMeasuredInvocations(t *testing.T) {
	doc := source(t, "docs/operate/cost.md")
	for _, c := range []struct{ rows, disk, seconds, reads, writes float64 }{
		{100, 512, 1.3, 109, 4.9},
		{1000, 512, 2.4, 566, 7.1},
		{10_000, 512, 4.9, 923, 14.2},
		{100, 2400, 1.1, 105, 4.9},
		{1000, 2400, 1.5, 41, 7.7},
		{10_000, 2400, 3.8, 174, 12.7},
	} {
		items, err := largeJob(c.rows, c.disk).Lambda()
		if err != nil {
			t.Fatal(err)
		}
		estimate := priceOf(items, "Lambda: duration", "S3: requests", "S3: compactions", "S3: listing", "S3: checking")
		measured := perMonth(time.Minute) * (c.seconds*lambdaSecond() + c.reads*readRequest + c.writes*writeRequest)
		if ratio := measured / estimate; ratio < 0.5 || ratio > 2 {
			t.Errorf("%+v costs $%.2f, but the estimate is $%.2f", c, measured, estimate)
		}
		row := fmt.Sprintf("| %.0f | %.0f MB | $%.2f | $%.2f |", c.rows, c.disk, estimate, measured)
		if !strings.Contains(doc, row) {
			t.Errorf("docs/operate/cost.md lacks the row\n%s", row)
		}
	}
}

// The measurements are of the same query in one long-running process, at 2,000 changes per second.
func TestMeasuredWrites(t *testing.T) {
	for _, c := range []struct{ state, writes float64 }{{0, 3.8}, {16e6, 3.8}, {1.2e9, 5.9}} {
		j := job(2000)
		j.State.Bytes = c.state
		estimate := priceOf(j.ECS(), "S3: requests", "S3: compactions")
		if ratio := (Requests{Writes: c.writes}).Dollars() / estimate; ratio < 0.5 || ratio > 2 {
			t.Errorf("%+v costs %.2f times the estimate", c, ratio)
		}
	}
}

// The closed form must agree with blocks at random offsets, whose reads are merged as in package
// fetch.
func TestFetchAgainstRandomKeys(t *testing.T) {
	s, random := State{Bytes: 10e9}, rand.New(rand.NewPCG(1, 2))
	for _, lookups := range []int{100, 5000, 20_000, 50_000} {
		offsets := make([]float64, lookups)
		for i := range offsets {
			offsets[i] = random.Float64() * s.Bytes * readShare
		}
		slices.Sort(offsets)
		var gaps []float64
		bytes := float64(lookupBytes)
		for i := 1; i < lookups; i++ {
			distance := offsets[i] - offsets[i-1]
			bytes += min(distance, lookupBytes)
			if distance > lookupBytes {
				gaps = append(gaps, distance-lookupBytes)
			}
		}
		slices.Sort(gaps)
		for most := bytes + bytes/gapShare; gaps[0] <= bridgedGap && bytes+gaps[0] <= most; gaps = gaps[1:] {
			bytes += gaps[0]
		}
		got, reads := s.fetch(float64(lookups), 1), float64(1+len(gaps))
		if math.Abs(got.downloaded/bytes-1) > 0.1 || math.Abs(got.reads/reads-1) > 0.15 {
			t.Errorf("%d lookups take %+v, want %.0f reads of %.0f bytes", lookups, got, reads, bytes)
		}
	}
}

func TestDisk(t *testing.T) {
	for state, want := range map[float64]float64{0: 512, 200e6: 512, 1.2e9: 2400, 1e12: 10240} {
		j := job(1)
		j.State.Bytes = state
		items, _ := j.Lambda() // an error would show as $0
		share := priceOf(items, "Lambda: a disk") / priceOf(items, "Lambda: duration")
		if j.Disk() != want || (share > 0) != (want > 512) || share > 0.02 {
			t.Errorf("%.0f bytes get %.0f MB for %.3f of the price, want %.0f MB", state, j.Disk(), share, want)
		}
	}
}

func TestEveryLoadHasAPrice(t *testing.T) {
	for _, rate := range []float64{0, 1e-9, 1, 1e4, 1e7} {
		for _, state := range []State{{}, {0, 1e6}, {1, 0}, {1e6, 1e7}, {1e9, 1}, {1e13, 0}} {
			j := job(rate)
			j.State = state
			lambda, _ := j.Lambda() // it may be too much for a function
			for _, i := range slices.Concat(lambda, j.ECS(), j.Kubernetes()) {
				if math.IsNaN(i.Dollars) || math.IsInf(i.Dollars, 0) || i.Dollars < 0 {
					t.Errorf("at %g events per second and with %+v: %+v", rate, state, i)
				}
			}
		}
	}
}

// The terms were computed by hand: the task, its zone and secrets, and 9 reads per second.
func TestSQLServer(t *testing.T) {
	j := job(0)
	j.Servers = Servers{Count: 1, Queries: 1, Subscribed: true}
	with, _ := j.Lambda() // an error would show as $0
	without, _ := job(0).Lambda()
	for name, x := range map[string][2]float64{
		"Lambda":     {Total(with) - Total(without), 28.84 + 1.80 + 6.31},
		"ECS":        {Total(j.ECS()) - Total(job(0).ECS()), 28.84 + 1.80 + 6.31},
		"Kubernetes": {Total(j.Kubernetes()) - Total(job(0).Kubernetes()), 13.25 + 6.31},
	} {
		if math.Abs(x[0]-x[1]) > 0.02 {
			t.Errorf("the server adds $%.2f on %s, want $%.2f", x[0], name, x[1])
		}
	}
}

func TestRateOf(t *testing.T) {
	// A function has loaded its tables, and then run for a second in each minute.
	samples := []*pb.Sample{
		{FromUs: 0, ToUs: 40e6, RowsIn: 1e6},
		{FromUs: 99e6, ToUs: 100e6, RowsIn: 500},
		{FromUs: 159e6, ToUs: 160e6, RowsIn: 700},
	}
	if rate, span := RateOf(&pb.Manifest{History: &pb.History{Samples: samples}}); rate != 10 || span != 2*time.Minute {
		t.Errorf("got %v events per second over %s, want 10 over two minutes", rate, span)
	}
	if _, span := RateOf(&pb.Manifest{History: &pb.History{Samples: samples[:1]}}); span != 0 {
		t.Errorf("the first load alone gives a rate over %s", span)
	}
}
