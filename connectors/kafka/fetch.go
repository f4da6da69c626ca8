package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sabot-stream/sabot/connectors"
)

// loop fetches all partitions that a broker leads.
func (f *fetcher) loop(ctx context.Context, broker int32, l *loop) {
	for backoff := time.Duration(0); ctx.Err() == nil; {
		req, in, full := f.request(broker)
		if len(in.partitions) == 0 {
			pause(ctx, time.Hour, l.changed)
			continue
		}
		req.MaxWaitMillis = int32(fetchWait / time.Millisecond)
		if full { // its reader may make room at any time
			req.MaxWaitMillis = 5
		}
		resp, err := f.ask(ctx, broker, l, req)
		if err == nil {
			backoff = 0
			f.accept(ctx, resp, in)
			continue
		}
		if errors.Is(err, errRecalled) {
			continue
		}
		// The broker may be gone, and others lead its partitions.
		f.warn(ctx, "a broker does not answer", err)
		f.disown(in)
		backoff = min(max(20*time.Millisecond, 2*backoff), 2*time.Second)
		pause(ctx, backoff, nil)
	}
}

// errRecalled is the error of a request that has been given up for a new one.
var errRecalled = errors.New("the request was recalled")

// ask sends a request to a broker.
func (f *fetcher) ask(ctx context.Context, broker int32, l *loop, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	held, recall := context.WithCancel(ctx)
	defer recall()
	f.mu.Lock()
	l.recall = recall
	f.mu.Unlock()
	answer, err := f.client.Broker(int(broker)).Request(held, req)
	f.mu.Lock()
	l.recall = nil
	f.mu.Unlock()
	if err != nil && held.Err() != nil {
		return nil, errRecalled
	}
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.FetchResponse)
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// asked has the partitions in a request. Responses have either the names or the ids of topics.
type asked struct {
	names      map[[16]byte]string
	partitions map[address]*partition
}

type address struct {
	topic  string
	number int32
}

// request returns a request for the partitions of a broker that have room for more data. Full
// reports whether there are others.
func (f *fetcher) request(broker int32) (req *kmsg.FetchRequest, in asked, full bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	room := min(max(fetchMemory/(2*max(1, len(f.partitions))), fetchLeast), fetchMost)
	in = asked{map[[16]byte]string{}, map[address]*partition{}}
	req = kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes, req.SessionEpoch = 1, fetchAnswer, -1
	if f.committed {
		req.IsolationLevel = 1
	}
	topics := map[string]int{}
	for p := range f.partitions { // in random order, so that no partition is always the last one
		at := address{p.topic, p.number}
		if p.leader != broker || p.err != nil || in.partitions[at] != nil {
			continue
		}
		if p.queued >= room {
			full = true
			continue
		}
		in.partitions[at] = p
		in.names[p.id] = p.topic
		i, ok := topics[p.topic]
		if !ok {
			i = len(req.Topics)
			topics[p.topic] = i
			t := kmsg.NewFetchRequestTopic()
			t.Topic, t.TopicID = p.topic, p.id
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes = p.number, p.next, int32(room)
		// With the epoch of the last record, the broker notices that its log has been truncated and
		// continued with other records.
		rp.CurrentLeaderEpoch, rp.LastFetchedEpoch = p.leaderEpoch, p.epoch
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
	}
	return req, in, full
}

// disown makes locate find the leaders of partitions anew.
func (f *fetcher) disown(in asked) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range in.partitions {
		p.leader = -1
	}
	poke(f.homeless)
}

// accept queues the data of a response.
func (f *fetcher) accept(ctx context.Context, resp *kmsg.FetchResponse, in asked) {
	type loss struct {
		p    *partition
		next int64
	}
	var losses []loss
	f.mu.Lock()
	for _, t := range resp.Topics {
		name := t.Topic
		if name == "" {
			name = in.names[t.TopicID]
		}
		for i := range t.Partitions {
			rp := &t.Partitions[i]
			p := in.partitions[address{name, rp.Partition}]
			if p == nil {
				continue
			}
			if d := rp.DivergingEpoch; d.EndOffset >= 0 {
				p.fail(&connectors.Lost{After: position(p.next, p.epoch), Next: position(d.EndOffset, -1), Rows: -1})
				continue
			}
			switch err := kerr.ErrorForCode(rp.ErrorCode); {
			case err == nil:
				p.accept(rp, f.committed, f.now())
			case errors.Is(err, kerr.OffsetOutOfRange):
				losses = append(losses, loss{p, p.next})
			case refused(err):
				p.fail(denied(rightTopicRead, p.topic))
			default: // the partition has moved, or is about to
				p.leader = -1
				poke(f.homeless)
			}
		}
	}
	f.mu.Unlock()
	for _, l := range losses {
		f.outOfRange(ctx, l.p, l.next)
	}
}

// accept queues the data of a partition and moves its position to the end of the last whole batch.
func (p *partition) accept(rp *kmsg.FetchResponseTopicPartition, committed bool, now time.Time) {
	p.end, p.answered = rp.HighWatermark, now
	if committed && rp.LastStableOffset >= 0 {
		p.end = rp.LastStableOffset
	}
	p.uncommitted = p.end < rp.HighWatermark
	data := fetched{from: p.next, epoch: p.epoch, aborted: rp.AbortedTransactions}
	rest := rp.RecordBatches
	for {
		batch, after, err := cutBatch(rest)
		if err != nil {
			p.fail(err)
			return
		}
		if batch == nil {
			break
		}
		rest = after
		p.next, p.epoch = max(p.next, batch.after()), batch.leaderEpoch()
	}
	if data.records = rp.RecordBatches[:len(rp.RecordBatches)-len(rest)]; len(data.records) > 0 {
		p.queue = append(p.queue, data)
		p.queued += len(data.records)
		p.notify()
	}
}

// outOfRange finds out why a broker has no record at an offset, and ends the partition with a
// *connectors.Lost.
func (f *fetcher) outOfRange(ctx context.Context, p *partition, offset int64) {
	admin := kadm.NewClient(f.client)
	starts, err := admin.ListStartOffsets(ctx, p.topic)
	var ends kadm.ListedOffsets
	if err == nil {
		ends, err = admin.ListEndOffsets(ctx, p.topic)
	}
	start, _ := starts.Lookup(p.topic, p.number)
	end, ok := ends.Lookup(p.topic, p.number)
	if err == nil {
		err = errors.Join(start.Err, end.Err)
	}
	if err != nil || !ok {
		f.warn(ctx, "cannot look up the offsets of a partition", err)
		pause(ctx, time.Second, nil)
		return // the next fetch fails again
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	lost := &connectors.Lost{After: position(offset, p.epoch), Next: position(offset, -1), Rows: -1}
	switch {
	case offset < start.Offset:
		lost.Next, lost.Rows = position(start.Offset, -1), start.Offset-offset
	case offset > end.Offset: // the log was truncated, because a broker without the last records became the leader
		lost.Next = position(end.Offset, -1)
	}
	p.fail(lost)
}
