package scaling

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Parameters of the simulated job.
const (
	dayPartitions = 48
	workerRate    = 10_000 // rows per second of one worker
	stopFor       = 8      // seconds for which a change of workers stops the job
	// seconds from a decision to a running worker: the autoscaler's poll, and a container's start
	startFor = 45
)

// arrivals returns the number of rows that arrive in each second of a day: few at night, many
// during the day, with noise and with bursts of some minutes.
func arrivals(r *rand.Rand) []float64 {
	day := make([]float64, 24*3600)
	for s := range day {
		h := float64(s) / 3600
		// 10,000 at four in the morning, 110,000 at four in the afternoon
		day[s] = 60_000 - 50_000*math.Cos((h-4)/24*2*math.Pi)
		day[s] *= 1 + 0.1*r.NormFloat64()
	}
	for range 8 {
		from, length, by := r.IntN(len(day)), 120+r.IntN(480), 1.4+0.8*r.Float64()
		for s := from; s < min(len(day), from+length); s++ {
			day[s] *= by
		}
	}
	for s := range day {
		day[s] = max(0, day[s])
	}
	return day
}

// dayResult holds the results of a simulated day.
type dayResult struct {
	rescales    int
	lags        []float64 // age in seconds of the row that was being read, for each second
	workerHours float64
}

// simulate runs a day with a fleet of workers that follows the Tracker.
func simulate(day []float64) dayResult {
	tr := NewTracker(Limits{})
	var res dayResult
	var came, read float64
	var total []float64 // rows that have come by the end of each second
	there, moving, oldest := 2, 0, 0
	var decided []int // decisions of the last startFor seconds, oldest first
	for s, rows := range day {
		came += rows
		total = append(total, came)
		busy := 0.0
		if moving > 0 {
			moving--
		} else {
			n := min(clusterRate(there), came-read)
			read += n
			busy = n / workerRate
		}
		for oldest < s && total[oldest] <= read {
			oldest++
		}
		res.lags = append(res.lags, float64(s-oldest))
		res.workerHours += float64(there) / 3600
		st := tr.Observe(Sample{
			At:         noon.Add(time.Duration(s) * time.Second),
			Rows:       int64(read),
			Lag:        int64(came - read),
			Busy:       busy,
			Partitions: dayPartitions,
			Workers:    there,
			Moving:     moving > 0,
		})
		if decided = append(decided, st.Workers); len(decided) > startFor {
			if next := decided[0]; next != there {
				there, moving = next, stopFor
				res.rescales++
			}
			decided = decided[1:]
		}
	}
	return res
}

// clusterRate returns how many rows per second n workers read if rows are spread evenly over the
// partitions. The worker with the most partitions limits all of them.
func clusterRate(n int) float64 {
	busiest := (dayPartitions + n - 1) / n
	return workerRate * float64(dayPartitions) / float64(busiest)
}

// A job with a daily curve and bursts gets by with few changes of workers and little lag, and uses
// fewer worker-hours than a fixed fleet for the peak.
func TestDay(t *testing.T) {
	tier.Integration(t)
	// the daily curve alone causes about 12 changes, and each of the 8 bursts 2 to 4
	const mostRescales, mostLag = 40, 60.0
	for seed := range uint64(5) {
		day := arrivals(rand.New(rand.NewPCG(seed, 7)))
		res := simulate(day)
		slices.Sort(res.lags)
		p99, worst := res.lags[len(res.lags)*99/100], res.lags[len(res.lags)-1]
		fixed := fixedFleet(day)
		t.Logf("seed %d: %d rescales, lag p50 %.0f s, p99 %.0f s, worst %.0f s; %.0f worker-hours, %.0f with %d "+
			"workers all day (%.0f%%)", seed, res.rescales,
			res.lags[len(res.lags)/2], p99, worst, res.workerHours, float64(24*fixed), fixed,
			100*res.workerHours/float64(24*fixed))
		if res.rescales > mostRescales {
			t.Errorf("seed %d: %d changes of workers in a day, want %d at most", seed, res.rescales, mostRescales)
		}
		if p99 >= mostLag {
			t.Errorf("seed %d: p99 of the lag is %v s, want less than %v", seed, p99, mostLag)
		}
		if res.workerHours >= float64(24*fixed) {
			t.Errorf("seed %d: %v worker-hours, want less than the %d of a fleet for the peak", seed, res.workerHours,
				24*fixed)
		}
	}
}

// fixedFleet returns how many fully busy workers with equal shares are needed in the busiest minute
// of the day.
func fixedFleet(day []float64) int {
	most, sum := 0.0, 0.0
	for s, rows := range day {
		sum += rows
		if s >= 60 {
			sum -= day[s-60]
			most = max(most, sum/60)
		}
	}
	return int(math.Ceil(most / workerRate))
}
