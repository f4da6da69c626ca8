package kafka

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

const (
	// batchOverhead reserves bytes for the batch header, idHeader and runHeader.
	batchOverhead = 1 << 10
	// limitsTTL is how long a topic's limits are cached.
	limitsTTL = time.Minute
	// maxExpansion is the worst case for JSON escaping: one byte becomes six.
	maxExpansion = 6
)

// limits describes the records that a topic accepts.
type limits struct {
	batch    int  // maximum uncompressed bytes
	needsKey bool // the topic is compacted
	at       time.Time
}

// record returns the maximum combined size of a key and a value.
func (l limits) record() int { return l.batch - batchOverhead }

// limits returns the topic's limits. Without the DescribeConfigs permission, it trusts the options.
func (s *Sink) limits(ctx context.Context) (limits, error) {
	// Refused needs the limits for every batch, so they are cached. They expire so that a change to
	// the topic takes effect without a restart.
	s.mu.Lock()
	known := s.known
	s.mu.Unlock()
	if !known.at.IsZero() && time.Since(known.at) < limitsTTL {
		return known, nil
	}
	client, err := s.connection().dial(ctx, s.log.Load())
	if err != nil {
		return limits{}, err
	}
	defer client.Close()
	configs, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, s.Topic)
	if err != nil && !isDenied(err) {
		return limits{}, fmt.Errorf("look up the limits of topic %q: %w", s.Topic, explain(err, permDescribe, s.Topic))
	}
	// The topic can only tighten the options. The lower bound on the batch size keeps the record
	// limit positive after batchOverhead is subtracted.
	known = limits{batch: s.maxBytes() + batchOverhead, needsKey: s.Compacted, at: time.Now()}
	for _, topic := range configs {
		for _, c := range topic.Configs {
			value := c.MaybeValue()
			switch c.Key {
			case "max.message.bytes":
				if n, err := strconv.Atoi(value); err == nil {
					known.batch = max(min(known.batch, n), 2*batchOverhead)
				}
			case "cleanup.policy":
				known.needsKey = known.needsKey || strings.Contains(value, "compact")
			}
		}
	}
	s.mu.Lock()
	s.known = known
	s.mu.Unlock()
	return known, nil
}

func (s *Sink) maxBytes() int { return cmp.Or(s.MaxBytes, 1_000_000) }

// Refused implements connectors.Refuser. It refuses unencodable rows, oversized records, and null
// keys in a compacted topic.
func (s *Sink) Refused(ctx context.Context, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	l, err := s.limits(ctx)
	if err != nil {
		return nil, err
	}
	if schemaless(s.format()) && schemaless(s.keyFormat()) && !s.mayReject(l, rows) {
		return nil, nil
	}
	encode, err := newEncoder(ctx, s, rows.Schema())
	if err != nil {
		return nil, err
	}
	// Bisect the batch, which finds a few bad rows without encoding each row separately.
	var found []connectors.Refusal
	var search func(from, to int64) error
	search = func(from, to int64) error {
		part := rows.NewSlice(from, to)
		defer part.Release()
		var bad *formats.Bad
		err := encode.records(ctx, part, func(r *kgo.Record) { bad = cmp.Or(bad, s.rejects(l, r)) })
		switch bad = cmp.Or(bad, formats.AsBad(err)); {
		case bad == nil:
			return err
		case to-from == 1:
			found = append(found, bad.Refusal(int(from)))
			return nil
		}
		return cmp.Or(search(from, (from+to)/2), search((from+to)/2, to))
	}
	err = search(0, rows.NumRows())
	return found, err
}

// rejects returns why the topic would reject a record, or nil.
func (s *Sink) rejects(l limits, r *kgo.Record) *formats.Bad {
	switch n := len(r.Key) + len(r.Value); {
	case n > l.record():
		return &formats.Bad{
			Reason: fmt.Sprintf("the record has %d bytes, and topic %q takes %d", n, s.Topic, l.record()),
			Remedy: "raise max.message.bytes of the topic, and max_bytes of the sink",
		}
	case r.Key == nil && l.needsKey && len(s.Key) > 0:
		return &formats.Bad{Reason: fmt.Sprintf("its key is null, and topic %q is compacted", s.Topic), Column: s.Key[0]}
	}
	return nil
}

// mayReject is a conservative test that lets most batches skip trial encoding.
func (s *Sink) mayReject(l limits, rows arrow.RecordBatch) bool {
	const other = 64 // bounds a non-string value and its separators
	size := 0
	for i, f := range rows.Schema().Fields() {
		if l.needsKey && len(s.Key) == 1 && f.Name == s.Key[0] && rows.Column(i).NullN() > 0 {
			return true
		}
		if types.IsNested(f.Type) || types.IsJSON(f.Type) { // there is no cheap bound on its size
			return true
		}
		c := rows.Column(i)
		if e, ok := c.(array.ExtensionArray); ok {
			c = e.Storage()
			size += unstoredText(f.Type)
		}
		longest := int32(0)
		if t, ok := c.(interface{ ValueOffsets() []int32 }); ok && rows.NumRows() > 0 {
			ends := t.ValueOffsets()
			for i := range len(ends) - 1 {
				longest = max(longest, ends[i+1]-ends[i])
			}
		}
		size += maxExpansion*(len(f.Name)+int(longest)) + other
	}
	return 2*size > l.record() // key columns are encoded twice
}

// unstoredText bounds the characters in the text of an extension that its physical value does not account for.
func unstoredText(t arrow.DataType) int {
	if types.IsBigNumeric(t) || types.IsRange(t) {
		return 2 * numeric.MaxScale // zeros after the point, in both bounds of a range
	}
	return types.CharLength(t) // padding
}
