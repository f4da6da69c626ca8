package cluster

import "github.com/sabot-stream/sabot/internal/storage/metered"

// List prices of S3 Standard in us-east-1, in dollars, from https://aws.amazon.com/s3/pricing/.
// DELETE requests are free, and so is traffic between S3 and machines in the same region.
const (
	dollarsPerWrite   = 0.005 / 1000  // PUT, COPY, POST, LIST
	dollarsPerRead    = 0.0004 / 1000 // GET, HEAD
	dollarsPerGBMonth = 0.023
)

const (
	secondsPerMonth = 730 * 3600
	bytesPerGB      = 1 << 30
)

// requestsPerSecond holds the rate of calls to the bucket by operation.
type requestsPerSecond map[metered.Op]float64

// dollarsPerMonth returns the cost of a job's bucket at S3's list prices.
func dollarsPerMonth(rate requestsPerSecond, storedBytes float64) float64 {
	perSecond := 0.0
	for op, n := range rate {
		switch op {
		case metered.Put, metered.PutIf, metered.List:
			perSecond += n * dollarsPerWrite
		case metered.Get, metered.GetRange, metered.Stat:
			perSecond += n * dollarsPerRead
		}
	}
	return perSecond*secondsPerMonth + storedBytes/bytesPerGB*dollarsPerGBMonth
}
