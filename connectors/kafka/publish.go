package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
)

// Publish implements connectors.Sink.
func (s *Sink) Publish(ctx context.Context, out connectors.Output) error {
	return s.publish(ctx, out, func(*publisher) error { return nil })
}

// publish calls admit before it reads the rows of an output that the topic does not have yet.
func (s *Sink) publish(ctx context.Context, out connectors.Output, admit func(*publisher) error) error {
	r := s.rangeOf(out.ID)
	r.mu.Lock()
	defer r.mu.Unlock()
	var err error
	if r.publisher != nil && !r.publisher.reusable(ctx) {
		r.close()
	}
	// A long timeout blocks consumers after a crash, so it is used for one retry only.
	timeout, isLong := transactionTimeout, r.slow
	if isLong {
		timeout, r.slow = s.longestTimeout(ctx), false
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
		if err := admit(r.publisher); err != nil {
			return err
		}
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
		if isLong && time.Since(began) > timeout && ctx.Err() == nil {
			err = fmt.Errorf("%w; the brokers end a transaction after %s: if the output needs longer, raise their "+
				"transaction.max.timeout.ms", err, timeout)
		}
		return fmt.Errorf("publish to topic %q: %w", s.Topic, classify(err))
	}
	s.renewClaim(ctx, r.publisher)
	if isLong {
		r.close()
	}
	return nil
}

// longestTimeout returns the brokers' limit for transactions. Without the permission to read it, it assumes
// their default.
func (s *Sink) longestTimeout(ctx context.Context) time.Duration {
	client, err := s.connection().dial(ctx, s.log.Load())
	if err != nil {
		return longTransactionTimeout
	}
	defer client.Close()
	_, configs := brokerConfigs(ctx, kadm.NewClient(client))
	if ms, ok := configs[maxTimeoutConfig]; ok {
		return time.Duration(ms) * time.Millisecond
	}
	return longTransactionTimeout
}
