package checkpoint

import (
	"math"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// workHalfLife is the age at which work counts half in Result.WorkSeconds.
const workHalfLife = time.Minute

// RecordWork adds to the next manifest the seconds that each result has taken, by its operator,
// since a commit that was some time ago. It is only for display.
func RecordWork(next *pb.Manifest, seconds map[string]float64, ago time.Duration) {
	decay := math.Exp2(-float64(max(0, ago)) / float64(workHalfLife))
	for _, r := range next.Results {
		if r.Mirror == "" { // the record of a table belongs to the definition
			r.WorkSeconds = float32(float64(r.WorkSeconds)*decay + seconds[r.Operator])
		}
	}
}

// WorkShares returns each view's share of the recent work for all views and sinks, by name. It is
// empty if no work has been measured.
func WorkShares(manifest *pb.Manifest) map[string]float64 {
	total := 0.0
	for _, r := range manifest.Results {
		total += float64(r.WorkSeconds)
	}
	shares := map[string]float64{}
	for _, r := range manifest.Results {
		if total > 0 && !r.Sink {
			shares[r.Name] = float64(r.WorkSeconds) / total
		}
	}
	return shares
}
