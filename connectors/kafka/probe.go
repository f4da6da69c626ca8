package kafka

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probe is a partition's latest probe; see connectors.EndProber. A fetch cannot serve as one,
// because the broker may have answered it before the probe began.
type probe struct {
	from int64 // the reader's offset at its start
	end  int64 // -1 until the leader has answered
}

// ProbeEnd implements connectors.EndProber. The end is the last stable offset, unless the source
// reads uncommitted records.
func (r *reader) ProbeEnd() {
	r.fetcher.mu.Lock()
	defer r.fetcher.mu.Unlock()
	r.partition.probe = &probe{from: r.offset.Load(), end: -1}
	signal(r.fetcher.probed)
}

// ReachedEnd implements connectors.EndProber.
func (r *reader) ReachedEnd() bool {
	r.fetcher.mu.Lock()
	defer r.fetcher.mu.Unlock()
	p := r.partition.probe
	return p != nil && p.end >= 0 && r.offset.Load() >= p.end
}

// answerProbes looks up the end offsets for all waiting probes at once. It retries without limit,
// since the fetches report any lasting failure.
func (f *fetcher) answerProbes(ctx context.Context) {
	for backoff := time.Duration(0); ctx.Err() == nil; {
		req, waiting := f.probeRequest()
		if len(waiting) == 0 {
			pause(ctx, time.Hour, f.probed)
			continue
		}
		resp, err := req.RequestWith(ctx, f.client) // with an error, it still has the answers of other brokers
		if resp != nil {
			err = cmp.Or(f.acceptEnds(resp, waiting), err)
		}
		if len(waiting) == 0 {
			backoff = 0
			continue
		}
		f.warn(ctx, "cannot look up the end of a partition", err)
		backoff = min(max(20*time.Millisecond, 2*backoff), time.Second)
		pause(ctx, backoff, nil)
	}
}

// waitingProbe is a probe that began before the request that answers it.
type waitingProbe struct {
	*probe
	partition *partition
}

// probeRequest builds a request for the unanswered probes. Twin readers may share an address.
func (f *fetcher) probeRequest() (*kmsg.ListOffsetsRequest, map[address][]waitingProbe) {
	const latest = -1
	f.mu.Lock()
	defer f.mu.Unlock()
	req, waiting, topics := kmsg.NewPtrListOffsetsRequest(), map[address][]waitingProbe{}, map[string]int{}
	if f.committed {
		req.IsolationLevel = 1
	}
	for p := range f.partitions {
		if p.probe == nil || p.probe.end >= 0 || p.err != nil {
			continue
		}
		at := address{p.topic, p.number}
		if waiting[at] = append(waiting[at], waitingProbe{p.probe, p}); len(waiting[at]) > 1 {
			continue
		}
		i, ok := topics[p.topic]
		if !ok {
			i, topics[p.topic] = len(req.Topics), len(req.Topics)
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = p.topic
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp, rp.CurrentLeaderEpoch = p.number, latest, p.leaderEpoch
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
	}
	return req, waiting
}

// acceptEnds answers probes, and removes them from waiting. It returns why it has left some, if it
// knows.
func (f *fetcher) acceptEnds(resp *kmsg.ListOffsetsResponse, waiting map[address][]waitingProbe) (failure error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range resp.Topics {
		for _, rp := range t.Partitions {
			at, err := address{t.Topic, rp.Partition}, kerr.ErrorForCode(rp.ErrorCode)
			for _, w := range waiting[at] {
				// The log may have been replaced, which the next fetch reports.
				if err == nil && rp.Offset < w.from && !w.partition.uncommitted {
					err = fmt.Errorf("it ends at offset %d, but the job has read up to %d", rp.Offset, w.from)
				}
				if err == nil {
					w.end = rp.Offset
					f.hurryCheck(w.partition)
					w.partition.notify()
				}
			}
			if err != nil {
				failure = fmt.Errorf("topic %q, partition %d: %w", t.Topic, rp.Partition, err)
			} else {
				delete(waiting, at)
			}
		}
	}
	return failure
}

// hurryCheck ends the pause between two checks of the layout if a probe waits for the next one.
func (f *fetcher) hurryCheck(p *partition) {
	if p.gated && !p.outdated && p.probe != nil && p.probe.end > max(p.checked, p.read) {
		signal(f.awaited)
	}
}
