package kafka

import (
	"context"
	"fmt"
	"hash/maphash"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
)

// runHeader names the run that has written a value to a compacted topic.
const runHeader = "sabot-run"

// maxForeignKeys bounds the memory of an audit, to about 100 MB.
const maxForeignKeys = 4 << 20

// audit reads the whole topic. It returns a *connectors.ForeignRowsError if the last record of some key is a value
// without the run's header.
func (s *Sink) audit(ctx context.Context, run string) error {
	seed, foreign := maphash.MakeSeed(), map[uint64]bool{}
	err := s.scanCommitted(ctx, s.Topic, 0, func(r *kgo.Record) bool {
		key := maphash.Bytes(seed, r.Key) + uint64(r.Partition) // compaction works per partition
		if r.Key == nil || r.Value == nil || hasHeader(r, runHeader, run) {
			delete(foreign, key)
		} else {
			foreign[key] = true
		}
		return len(foreign) < maxForeignKeys
	})
	switch {
	case err != nil:
		return fmt.Errorf("read the keys of topic %q: %w", s.Topic, err)
	case len(foreign) == maxForeignKeys: // the rest of the topic may delete them
		return &connectors.ForeignRowsError{}
	case len(foreign) > 0:
		return &connectors.ForeignRowsError{Rows: int64(len(foreign))}
	}
	return nil
}

// withRunHeader returns a function that adds runHeader to values, and passes all records to send.
func withRunHeader(run string, send func(*kgo.Record)) func(*kgo.Record) {
	headers := []kgo.RecordHeader{{Key: runHeader, Value: []byte(run)}} // full, so that an append copies it
	return func(r *kgo.Record) {
		switch {
		case r.Value == nil: // a tombstone belongs to no run
		case r.Headers == nil:
			r.Headers = headers
		default:
			r.Headers = append(r.Headers, headers...)
		}
		send(r)
	}
}
