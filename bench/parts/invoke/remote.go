package invoke

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
)

// A function downloads at linkRate bytes per second, once it has used up its burst.
const linkRate, linkBurst = 80e6, 300e6

// remote gives one invocation its bucket, and records the requests.
type remote struct {
	bucket   objstore.Bucket
	network  *fault.Network
	recorder *fault.Bucket

	began      time.Time
	downloaded atomic.Int64
}

func newRemote(folder objstore.Bucket) *remote {
	// The model is above the client here, which therefore could not repeat a failed request.
	model := fault.S3()
	model.Late, model.Throttled, model.Unanswered = 0, 0, 0
	r := &remote{network: fault.NewNetwork(model), began: time.Now()}
	r.recorder = fault.Wrap(folder, r.throttle)
	r.bucket = r.network.Bucket(r.recorder)
	return r
}

// throttle delays a read until the link has had the time to carry it and all earlier ones.
func (r *remote) throttle(c fault.Call) fault.Fault {
	if c.Op != fault.GetRange {
		return fault.Fault{}
	}
	seconds := (float64(r.downloaded.Add(c.Bytes)) - linkBurst) / linkRate
	carried := make(chan struct{})
	time.AfterFunc(time.Duration(seconds*float64(time.Second))-time.Since(r.began), func() { close(carried) })
	return fault.Fault{Wait: carried}
}

// traffic is the cost of some invocations.
type traffic struct {
	duration             time.Duration
	trips, reads, writes int
	// These count the ranges that were read from objects with state, also by compactions.
	bytes, distinct int64
}

func (r *remote) addTo(sum *traffic) {
	stats := r.network.Stats()
	sum.trips += stats.Trips
	sum.reads += stats.Reads()
	sum.writes += stats.Requests[fault.Put] + stats.Requests[fault.PutIf] + stats.Requests[fault.List]

	ranges := slices.DeleteFunc(r.recorder.Calls(), func(c fault.Call) bool { return c.Op != fault.GetRange })
	slices.SortFunc(ranges, func(a, b fault.Call) int { return cmp.Compare(a.Offset, b.Offset) })
	ends := map[string]int64{}
	for _, c := range ranges {
		end := max(ends[c.Key], c.Offset+c.Bytes)
		sum.bytes += c.Bytes
		sum.distinct += end - max(ends[c.Key], c.Offset)
		ends[c.Key] = end
	}
}
