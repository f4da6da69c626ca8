package kafka

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// Sink publishes rows as records of a topic, each exactly once for consumers that read only
// committed records. It keeps connections between outputs, so use it by pointer.
type Sink struct {
	Brokers []string // host:port of one or more brokers, by which the others are found
	TLS     *TLS     // nil: connections are not encrypted
	SASL    *SASL    // nil: no authentication

	Topic string
	// Key has the columns of the records' keys. Records with the same key are in one partition, in
	// order. Empty: records have no key.
	Key       []string
	Format    formats.Format // of the values; nil: formats.JSON
	KeyFormat formats.Format // of the keys; nil: formats.Raw for one column, and otherwise Format

	// Compacted says that the topic keeps only the last record of each key. A row whose column _op is
	// "delete" becomes a record without a value, which deletes its key; the column itself is not
	// written. It needs a Key.
	Compacted bool
	// Debezium writes changes of rows in Debezium's format: before, after, and op, which is c
	// (created), u (updated) or d (deleted). It takes results that change, and needs a Key and the format JSON.
	// In a Compacted topic, a second record without a value follows a deletion, as Debezium's do.
	Debezium bool

	Compression Compression // empty: None
	// MaxBytes is the most bytes that the key and the value of a record have together, before
	// compression; 0: 1,000,000, as topics allow by default. Larger rows become dead letters, and so do
	// those that are too large for the topic.
	MaxBytes int

	Create *NewTopic // creates the topic if it does not exist; nil: a missing topic is an error

	log  atomic.Pointer[slog.Logger]
	test *hooks // nil outside of tests

	mu     sync.Mutex
	ranges map[string]*rangePublisher // by the group of their number
	client *kgo.Client                // of an Immediate
	known  limits                     // of the topic, as looked up last
}

// NewTopic describes a topic that a sink creates.
type NewTopic struct {
	Partitions  int // 0: as the brokers are configured
	Replication int // copies of each partition; 0: as the brokers are configured
}

// Compression is the compression of record batches.
type Compression string

// The compressions.
const (
	None   Compression = "none"
	Gzip   Compression = "gzip"
	Snappy Compression = "snappy"
	LZ4    Compression = "lz4"
	Zstd   Compression = "zstd"
)

var codecs = map[Compression]kgo.CompressionCodec{"": kgo.NoCompression(), None: kgo.NoCompression(),
	Gzip: kgo.GzipCompression(), Snappy: kgo.SnappyCompression(), LZ4: kgo.Lz4Compression(), Zstd: kgo.ZstdCompression()}

// rangePublisher has the publisher of a range while there is one.
type rangePublisher struct {
	used time.Time // guarded by the mutex of the sink

	mu        sync.Mutex // held while an output is published
	publisher *publisher
	slow      bool // the last attempt outlasted its transaction
}

// idleRange is the time after which the connections of a range without outputs are closed. When
// workers come or go, outputs have other ranges than before.
const idleRange = 10 * time.Minute

func (r *rangePublisher) close() {
	if r.publisher != nil {
		r.publisher.client.Close()
		r.publisher = nil
	}
}

func (s *Sink) connection() connection { return connection{s.Brokers, s.TLS, s.SASL} }

func (s *Sink) format() formats.Format {
	if s.Format == nil {
		return formats.JSON{}
	}
	return s.Format
}

func (s *Sink) keyFormat() formats.Format {
	switch {
	case s.KeyFormat != nil:
		return s.KeyFormat
	case len(s.Key) == 1:
		return formats.Raw{}
	}
	return s.format()
}

// producer returns the options for writing to the topic in batches of at most the given size.
func (s *Sink) producer(maxBatch int) []kgo.Opt {
	partitioner := kgo.StickyKeyPartitioner(nil) // as in the Java client, so that keys stay where they are
	if s.changes() {
		partitioner = nullIsKey{partitioner}
	}
	return []kgo.Opt{
		kgo.DefaultProduceTopic(s.Topic),
		kgo.ProducerBatchCompression(codecs[s.Compression]),
		kgo.ProducerBatchMaxBytes(int32(maxBatch)),
		kgo.ProducerLinger(0), // an output is flushed as a whole
		kgo.MaxBufferedRecords(1 << 16),
		kgo.RecordPartitioner(partitioner),
	}
}

// Identity implements connectors.Identifier.
func (s *Sink) Identity() string { return "kafka " + s.Topic }

// changes reports whether records replace and delete rows: in a compacted topic, or for readers of Debezium's.
func (s *Sink) changes() bool { return s.Compacted || s.Debezium }

// UpsertKey implements connectors.UpsertSink.
func (s *Sink) UpsertKey() []string {
	if !s.changes() {
		return nil
	}
	return s.Key
}

// Ordered implements connectors.Ordered. The topic remembers the number of a range's last output
// only, and consumers expect the rows of a key in order.
func (s *Sink) Ordered() {}

// Roll implements connectors.Roller. An output is closed at every checkpoint, so that its rows are
// visible soon and transactions are short.
func (s *Sink) Roll() (int64, time.Duration) { return 1, 0 }

// Publish implements connectors.Sink.
func (s *Sink) Publish(ctx context.Context, id connectors.OutputID, rec arrow.RecordBatch) error {
	r, err := array.NewRecordReader(rec.Schema(), []arrow.RecordBatch{rec})
	if err != nil {
		return err
	}
	defer r.Release()
	return s.PublishAll(ctx, id, r)
}

// PublishAll implements connectors.StreamSink.
func (s *Sink) PublishAll(ctx context.Context, id connectors.OutputID, rows array.RecordReader) error {
	r := s.rangeOf(id)
	r.mu.Lock()
	defer r.mu.Unlock()
	var err error
	if r.publisher != nil && r.publisher.disconnected.Load() {
		r.close()
	}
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

// rangeOf returns the range of an output, which keeps its publisher from one output to the next.
func (s *Sink) rangeOf(id connectors.OutputID) *rangePublisher {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ranges == nil {
		s.ranges = map[string]*rangePublisher{}
	}
	now := time.Now()
	for key, r := range s.ranges {
		if now.Sub(r.used) > idleRange && r.mu.TryLock() {
			r.close()
			r.mu.Unlock()
			delete(s.ranges, key)
		}
	}
	key := numberGroup(id)
	r := s.ranges[key]
	if r == nil {
		r = &rangePublisher{}
		s.ranges[key] = r
	}
	r.used = now
	return r
}

// Close closes the connections. The sink may be used again, and then opens new ones.
func (s *Sink) Close() error {
	s.mu.Lock()
	ranges := s.ranges
	s.ranges = nil
	s.mu.Unlock()
	for _, r := range ranges {
		r.mu.Lock()
		r.close()
		r.mu.Unlock()
	}
	return nil
}

// validate returns the mistakes in the options for rows of a schema.
func (s *Sink) validate(rows *arrow.Schema) (wrong []string) {
	wrong = s.connection().validate()
	if s.Topic == "" {
		wrong = append(wrong, "the topic is empty")
	}
	if _, ok := codecs[s.Compression]; !ok {
		wrong = append(wrong, fmt.Sprintf("unknown compression %q: use none, gzip, snappy, lz4 or zstd", s.Compression))
	}
	if s.Compacted && len(s.Key) == 0 {
		wrong = append(wrong, "a compacted topic needs a key")
	}
	if s.Debezium && len(s.Key) == 0 {
		wrong = append(wrong, "debezium needs a key")
	}
	if _, ok := s.format().(formats.JSON); s.Debezium && !ok {
		wrong = append(wrong, "debezium needs the format json")
	}
	if s.MaxBytes < 0 {
		wrong = append(wrong, "max_bytes is negative")
	}
	wrong = append(wrong, s.checkKey(rows)...)
	for _, f := range []formats.Format{s.format(), s.keyFormat()} {
		if err := f.Validate(); err != nil {
			wrong = append(wrong, err.Error())
		}
	}
	return wrong
}

// checkKey returns the columns of the key that the rows do not have.
func (s *Sink) checkKey(rows *arrow.Schema) (wrong []string) {
	names := make([]string, rows.NumFields())
	for i, f := range rows.Fields() {
		names[i] = f.Name
	}
	for _, k := range s.Key {
		if !slices.Contains(names, k) {
			wrong = append(wrong, fmt.Sprintf("key: the rows have no column %q; they have %s", k, strings.Join(names, ", ")))
		}
	}
	return wrong
}
