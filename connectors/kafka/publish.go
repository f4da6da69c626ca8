package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
)

// PublishAll implements connectors.StreamSink.
func (s *Sink) PublishAll(ctx context.Context, id connectors.OutputID, rows array.RecordReader) error {
	r := s.rangeOf(id)
	r.mu.Lock()
	defer r.mu.Unlock()
	var err error
	if r.publisher != nil && r.publisher.disconnected.Load() {
		r.close()
	}
	// A long timeout blocks consumers after a crash, so it is used for one retry only.
	timeout := transactionTimeout
	if r.slow {
		timeout, r.slow = longTransactionTimeout, false
	}
	if r.publisher == nil {
		if r.publisher, err = s.openPublisher(ctx, id, timeout); err != nil {
			return fmt.Errorf("publish to topic %q: %w", s.Topic, err)
		}
	}
	encode, err := newEncoder(ctx, s, rows.Schema())
	if err != nil {
		return err
	}
	began := time.Now()
	err = r.publisher.publish(ctx, id, func(send func(*kgo.Record)) error {
		if s.CanTruncate() {
			encode.truncate = func() error { return s.truncate(ctx, r.publisher.client, send) }
		}
		for rows.Next() {
			if err := encode.records(ctx, rows.RecordBatch(), send); err != nil {
				return err
			}
		}
		return rows.Err()
	})
	// After an error the transaction's outcome is unknown. The next publisher determines it.
	if err != nil {
		r.publisher.abandon()
		r.publisher = nil
		r.slow = time.Since(began) > transactionTimeout
		return fmt.Errorf("publish to topic %q: %w", s.Topic, err)
	}
	if timeout != transactionTimeout {
		r.close()
	}
	return nil
}
