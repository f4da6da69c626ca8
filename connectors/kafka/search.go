package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
)

// searchAge is the age of an output from which a missing number may mean that the brokers have
// forgotten it (offsets.retention.minutes). Before that, it means that the range has published
// nothing yet.
const searchAge = time.Hour

// doubts reports whether an output may be in the topic although its number is higher than the last one:
// the job was down for so long that the number has expired, or the brokers have lost it.
func (p *publisher) doubts(id connectors.OutputID) bool {
	if p.test != nil && p.test.ignoreNumber {
		return false
	}
	return p.doubtful || p.last < 0 && !id.Opened.IsZero() && time.Since(id.Opened) > searchAge
}

// published searches the topic for an output.
func (s *Sink) published(ctx context.Context, id connectors.OutputID) (bool, error) {
	client, err := s.connection().dial(s.log.Load())
	if err != nil {
		return false, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	// Clocks may differ, so begin a little before the output was opened.
	starts, err := admin.ListOffsetsAfterMilli(ctx, max(0, id.Opened.Add(-searchAge).UnixMilli()), s.Topic)
	if err == nil {
		err = starts.Error()
	}
	var ends kadm.ListedOffsets
	if err == nil {
		ends, err = visibleEnds(ctx, admin, s.Topic)
	}
	if err != nil {
		return false, fmt.Errorf("look for output %s in topic %q: %w", id, s.Topic, explain(err, rightTopicRead, s.Topic))
	}
	from := map[int32]kgo.Offset{}
	left := map[int32]int64{}
	for number, end := range ends[s.Topic] {
		if start := starts[s.Topic][number]; start.Offset < end.Offset {
			from[number] = kgo.NewOffset().At(start.Offset)
			left[number] = end.Offset
		}
	}
	if len(left) == 0 {
		return false, nil
	}
	consumer, err := s.connection().dial(s.log.Load(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.Topic: from}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords())
	if err != nil {
		return false, err
	}
	defer consumer.Close()
	found := false
	for !found && len(left) > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return false, fmt.Errorf("look for output %s in topic %q: %w", id, s.Topic, explain(err, rightTopicRead, s.Topic))
		}
		fetches.EachRecord(func(r *kgo.Record) {
			for _, h := range r.Headers {
				found = found || h.Key == idHeader && string(h.Value) == id.String()
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
	return found, nil
}

// visibleEnds returns the offsets up to which consumers see committed records. An open transaction hides the records that
// have been committed after it began, so visibleEnds waits until the transactions that are open now have ended. Brokers
// abort them after transactionTimeout.
func visibleEnds(ctx context.Context, admin *kadm.Client, topic string) (kadm.ListedOffsets, error) {
	written, err := listed(admin.ListEndOffsets(ctx, topic))
	if err != nil {
		return nil, err
	}
	for began := time.Now(); ; {
		visible, err := listed(admin.ListCommittedOffsets(ctx, topic))
		if err != nil {
			return nil, err
		}
		hidden := false
		for number, end := range written[topic] {
			hidden = hidden || visible[topic][number].Offset < end.Offset
		}
		if !hidden || time.Since(began) > 2*transactionTimeout {
			return visible, nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func listed(offsets kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	if err == nil {
		err = offsets.Error()
	}
	return offsets, err
}
