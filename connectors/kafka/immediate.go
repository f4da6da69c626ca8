package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Immediate writes rows without waiting for a checkpoint. After a failure the topic may contain
// duplicates, and rows that were never committed. It has the options of [Sink]; use it by pointer.
type Immediate Sink

// Capabilities implements connectors.Sink.
func (s *Immediate) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Location: (*Sink)(s).Capabilities().Location}
}

// Inspect implements connectors.Inspector.
func (s *Immediate) Inspect(ctx context.Context, req connectors.InspectRequest) (connectors.Inspection, error) {
	if req.Schema == nil {
		return connectors.Inspection{}, nil
	}
	s.log.Store(req.Log)
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	identity, err := (*Sink)(s).checkTopic(ctx, req)
	return connectors.Inspection{Identity: identity}, err
}

// Probe implements connectors.Prober.
func (s *Immediate) Probe(ctx context.Context, _ connectors.Env) error {
	_, err := (*Sink)(s).ensureTopics(ctx)
	return err
}

// Refused implements connectors.Refuser, as Sink does.
func (s *Immediate) Refused(ctx context.Context, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	refused, err := (*Sink)(s).Refused(ctx, rows)
	if err != nil {
		err = s.failed(err)
	}
	return refused, err
}

// Write implements connectors.ImmediateSink. It waits for acknowledgments, so that no checkpoint
// can pass an unwritten row.
func (s *Immediate) Write(ctx context.Context, rows arrow.RecordBatch) error {
	client, err := s.open(ctx)
	if err != nil {
		return err
	}
	encode, err := newEncoder(ctx, (*Sink)(s), rows.Schema())
	if err != nil {
		return err
	}
	var records []*kgo.Record
	if err := encode.records(ctx, rows, func(r *kgo.Record) { records = append(records, r) }); err != nil {
		return err
	}
	for _, result := range client.ProduceSync(ctx, records...) {
		if result.Err == nil {
			continue
		}
		return s.failed(produceError(result.Record, result.Err))
	}
	return s.failed(nil)
}

// failed applies the retry policy to the outcome of a write. After an error of kind Retry, the job restarts
// from its last checkpoint and writes the rows again.
func (s *Immediate) failed(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.retries.Reset()
		return nil
	}
	if fatal := s.retries.GiveUp(time.Now(), classify(err)); fatal != nil {
		return fatal
	}
	return sabot.WithKind(sabot.Retry, err)
}

// open returns the client that all lanes share.
func (s *Immediate) open(ctx context.Context) (*kgo.Client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client == nil {
		sink := (*Sink)(s)
		maxBatch := func(string) int { return sink.maxBytes() + batchOverhead }
		client, err := sink.connection().dial(ctx, s.log.Load(), sink.producer(maxBatch)...)
		if err != nil {
			return nil, fmt.Errorf("write to topic %q: %w", s.Topic, err)
		}
		s.client = client
	}
	return s.client, nil
}

// Close closes the connections. The sink reconnects if it is used again.
func (s *Immediate) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client != nil {
		s.client.Close()
		s.client = nil
	}
	return nil
}

var _ connectors.ImmediateSink = (*Immediate)(nil)
