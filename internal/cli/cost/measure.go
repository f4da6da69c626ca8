package cost

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/metered"
)

// StateOf returns the state that a manifest describes.
func StateOf(manifest *pb.Manifest) State {
	var s State
	var rows int64
	for _, t := range checkpoint.TableSizes(manifest) {
		s.Bytes += float64(t.Bytes)
		rows = max(rows, t.Rows)
	}
	// An event rewrites a row of the longest table, and the rows that other tables derive from it.
	if rows > 0 {
		s.RowBytes = s.Bytes / float64(rows)
	}
	return s
}

// HasSlot reports whether a manifest lists a replication slot.
func HasSlot(manifest *pb.Manifest) bool {
	isSlot := func(r *pb.Resource) bool { return r.Kind == "replication slot" }
	return slices.ContainsFunc(manifest.GetInstance().GetResources(), isSlot)
}

// RateOf returns the events per second in the history of a manifest, and the time that it covers.
// That time is 0 if the history is too short.
func RateOf(manifest *pb.Manifest) (float64, time.Duration) {
	samples := manifest.GetHistory().GetSamples()
	if len(samples) < 2 {
		return 0, 0
	}
	// The rows of the first sample have arrived over an unknown time, or are the job's first load.
	var rows int64
	for _, s := range samples[1:] {
		rows += s.RowsIn
	}
	span := time.Duration(samples[len(samples)-1].ToUs-samples[0].ToUs) * time.Microsecond
	if span <= 0 {
		return 0, 0
	}
	return float64(max(0, rows)) / span.Seconds(), span
}

// Requests counts requests to a bucket by their price. Deletions are free.
type Requests struct {
	Reads  float64 `json:"reads"`
	Writes float64 `json:"writes"` // including listings
}

// Dollars returns the price of a month, if r counts the requests of a second.
func (r Requests) Dollars() float64 {
	return (r.Reads*readRequest + r.Writes*writeRequest) * month.Seconds()
}

// RequestsOf classifies calls to a bucket.
func RequestsOf(calls map[metered.Op]float64) Requests {
	return Requests{
		Reads:  calls[metered.Get] + calls[metered.GetRange] + calls[metered.Stat],
		Writes: calls[metered.Put] + calls[metered.PutIf] + calls[metered.List],
	}
}
