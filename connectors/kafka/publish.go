package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
)

// Publish implements connectors.Sink.
func (s *Sink) Publish(ctx context.Context, out connectors.Output) error {
	r := s.rangeOf(out.ID)
	r.mu.Lock()
	defer r.mu.Unlock()
	var err error
	if r.publisher != nil && !r.publisher.reusable(ctx) {
		r.close()
	}
	// A long timeout blocks consumers after a crash, so it is used for one retry only.
	timeout := transactionTimeout
	if r.slow {
		timeout, r.slow = longTransactionTimeout, false
	}
	if r.publisher == nil {
		if r.publisher, err = s.openPublisher(ctx, out, timeout); err != nil {
			return fmt.Errorf("publish to topic %q: %w", s.Topic, classify(err))
		}
	}
	encode, err := newEncoder(ctx, s, out.Rows.Schema())
	if err != nil {
		return err
	}
	began := time.Now()
	err = r.publisher.publish(ctx, out, func(send func(*kgo.Record)) error {
		if out.Guarded {
			if err := s.Audit(ctx, out.ID.Job, out.ID.Run); err != nil {
				return err
			}
		}
		if s.Compacted {
			send = withRunHeader(out.ID.Run, send)
			encode.truncate = func() error { return s.truncate(ctx, r.publisher.client, out, send) }
		}
		for out.Rows.Next() {
			if err := encode.records(ctx, out.Rows.RecordBatch(), send); err != nil {
				return err
			}
		}
		return out.Rows.Err()
	})
	// After an error the transaction's outcome is unknown. The next publisher determines it.
	if err != nil {
		r.publisher.abandon()
		r.publisher = nil
		r.slow = time.Since(began) > transactionTimeout
		return fmt.Errorf("publish to topic %q: %w", s.Topic, classify(err))
	}
	if timeout != transactionTimeout {
		r.close()
	}
	return nil
}
