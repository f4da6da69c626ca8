package kafka

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/messaging"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/formats"
)

// Sink publishes rows to a topic, exactly once for read_committed consumers. It keeps connections
// open between outputs, so use it by pointer.
type Sink struct {
	Brokers []string // bootstrap brokers, as host:port
	TLS     *TLS     // nil: connections are not encrypted
	SASL    *SASL    // nil: no authentication

	// Topic receives the rows whose TopicColumn is missing or null. The job's offsets and its claim
	// are stored for this topic.
	Topic string
	// Topics lists the other topics that TopicColumn may name. Any other value is a dead letter.
	Topics []string
	// Key lists the columns of the record key, if any, and defaults to KeyColumn. Records with equal
	// keys stay in order.
	Key       []string
	Format    formats.Format // value format; defaults to JSON
	KeyFormat formats.Format // defaults to formats.Raw for one column, otherwise to Format

	// Compacted declares that the topic is compacted, and requires Key. A row whose _op is "delete"
	// becomes a tombstone. The _op column is not written.
	Compacted bool
	// Debezium writes a changelog as Debezium events: before, after and op (c, u or d). It requires
	// Key and JSON. In a compacted topic, a tombstone follows each delete event.
	Debezium bool

	Compression Compression // defaults to None
	// MaxBytes limits the uncompressed key, value and headers of a record, and defaults to
	// 1,000,000. Rows that exceed this limit or the topic's limit become dead letters.
	MaxBytes int

	Create *NewTopic // creates the topics that do not exist; nil: a missing topic is an error

	log  atomic.Pointer[slog.Logger]
	test *hooks // nil outside of tests

	// All publishers share a dialer, so that only one of them waits on a lost connection.
	dialer silence.Dialer

	// mirrored is set by Mirroring. Each record has its own schema, so only the key must stay the same between
	// truncations.
	mirrored *connectors.MirrorTarget
	poolOnce sync.Once
	pool     *sinkPool // nil except in a mirror

	mu      sync.Mutex
	ranges  map[string]*rangePublisher // by numberGroup
	client  *kgo.Client                // used only by Immediate
	retries connectors.Retries         // likewise
	known   map[string]limits          // cached, by topic
	knownAt time.Time

	claimRenewed atomic.Int64 // in seconds since 1970

	fencing sync.Mutex
	fenced  []string // the fenceGroup of each run that Fence has completed
}

// Capabilities implements connectors.Sink.
func (s *Sink) Capabilities() connectors.SinkCapabilities {
	topic := s.Topic
	if s.mirrored != nil { // the brokers refuse topics that differ only in these characters
		topic = strings.ReplaceAll(topic, ".", "_")
	}
	return connectors.SinkCapabilities{
		Location:      "kafka " + topic,
		Key:           s.key(),
		Truncates:     s.Compacted, // only a compacted topic still has all of its keys
		KeepsDeleted:  mirroring.KeepsDeleted(s.mirrored),
		Ordered:       true,        // outputs are deduplicated by the last number
		Transactional: s.Compacted, // other topics take one transaction per lane, in parallel
		Streams:       true,
		RollBytes:     1, // every checkpoint, which keeps transactions short
	}
}

// NewTopic describes a topic that a sink creates.
type NewTopic struct {
	Partitions  int // 0 uses the broker default
	Replication int // replication factor; 0 uses the broker default
}

// Compression is a codec for record batches.
type Compression string

// Supported codecs.
const (
	None   Compression = "none"
	Gzip   Compression = "gzip"
	Snappy Compression = "snappy"
	LZ4    Compression = "lz4"
	Zstd   Compression = "zstd"
)

var codecs = map[Compression]kgo.CompressionCodec{"": kgo.NoCompression(), None: kgo.NoCompression(),
	Gzip: kgo.GzipCompression(), Snappy: kgo.SnappyCompression(), LZ4: kgo.Lz4Compression(), Zstd: kgo.ZstdCompression()}

// rangePublisher caches a key range's publisher between outputs.
type rangePublisher struct {
	used time.Time // guarded by the sink's mutex

	mu        sync.Mutex // held while an output is published
	publisher *publisher
	slow      bool // the last attempt exceeded the transaction timeout
}

// idleRange is how long an unused publisher stays open. Rescaling leaves ranges unused.
const idleRange = 10 * time.Minute

func (r *rangePublisher) close() {
	if r.publisher != nil {
		r.publisher.client.Close()
		r.publisher = nil
	}
}

func (s *Sink) connection() connection {
	if s.mirrored != nil {
		return connection{s.Brokers, s.TLS, s.SASL, &s.pool.dialer}
	}
	return connection{s.Brokers, s.TLS, s.SASL, &s.dialer}
}

func (s *Sink) format() formats.Format { return messaging.OrJSON(s.Format) }

func (s *Sink) keyFormat() formats.Format {
	switch {
	case s.KeyFormat != nil:
		return s.KeyFormat
	case len(s.Key) <= 1: // without Key, it is KeyColumn
		return formats.Raw{}
	}
	return s.format()
}

// allTopics returns the topics that the sink may write to, beginning with Topic.
func (s *Sink) allTopics() []string {
	all := []string{s.Topic}
	for _, topic := range s.Topics {
		if !slices.Contains(all, topic) {
			all = append(all, topic)
		}
	}
	return all
}

// producer returns client options, given the maximum bytes of a record batch in each topic.
func (s *Sink) producer(maxBatch func(topic string) int) []kgo.Opt {
	partitioner := kgo.StickyKeyPartitioner(nil) // hashes keys like the Java client
	if s.upserts() {
		partitioner = nullIsKey{partitioner}
	}
	return []kgo.Opt{
		kgo.DefaultProduceTopic(s.Topic),
		kgo.ProducerBatchCompression(codecs[s.Compression]),
		kgo.ProducerBatchMaxBytesFn(func(topic string) int32 { return int32(maxBatch(topic)) }),
		kgo.ProducerLinger(0), // an output is flushed as a whole
		kgo.MaxBufferedRecords(1 << 16),
		kgo.RecordPartitioner(partitioner),
	}
}

// upserts reports whether the sink accepts a changelog.
func (s *Sink) upserts() bool { return s.Compacted || s.Debezium }

func (s *Sink) key() []string {
	if !s.upserts() {
		return nil
	}
	return s.Key
}

// rangeOf returns the entry for an output's key range, and evicts idle entries.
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

// Close closes the connections. The sink reconnects if it is used again.
func (s *Sink) Close() error {
	if s.mirrored != nil {
		return s.pool.open.Close()
	}
	return (*publishers)(s).Close()
}

// publishers is a sink whose Close closes only its own connections, even in a mirror.
type publishers Sink

// Close implements io.Closer.
func (s *publishers) Close() error {
	s.mu.Lock()
	ranges := maps.Clone(s.ranges) // the entries remember which outputs need a longer timeout
	s.mu.Unlock()
	for _, r := range ranges {
		r.mu.Lock()
		r.close()
		r.mu.Unlock()
	}
	return nil
}

func (s *Sink) validate(rows *arrow.Schema) (problems []string) {
	problems = s.connection().validate()
	if slices.Contains(s.allTopics(), "") {
		problems = append(problems, "the topic is empty")
	}
	if _, ok := codecs[s.Compression]; !ok {
		problems = append(problems,
			fmt.Sprintf("unknown compression %q: use none, gzip, snappy, lz4 or zstd", s.Compression))
	}
	if s.Compacted && len(s.Key) == 0 {
		problems = append(problems, "a compacted topic needs a key")
	}
	if s.Debezium && len(s.Key) == 0 {
		problems = append(problems, "debezium needs a key")
	}
	if f, ok := s.format().(formats.JSON); s.Debezium && (!ok || f.Schema != nil) {
		problems = append(problems, "debezium needs the format json, without a schema registry")
	}
	if s.MaxBytes < 0 {
		problems = append(problems, "max_bytes is negative")
	}
	problems = slices.Concat(problems, s.checkKey(rows), s.checkEnvelope(rows))
	for _, f := range []formats.Format{s.format(), s.keyFormat()} {
		if err := f.Validate(); err != nil {
			problems = append(problems, err.Error())
		}
	}
	return problems
}

// keyColumns returns the names of the columns in the record key.
func (s *Sink) keyColumns(rows *arrow.Schema) []string {
	if s.envelopeOf(rows).key >= 0 {
		return []string{KeyColumn}
	}
	return s.Key
}

// checkKey returns a message for each missing key column.
func (s *Sink) checkKey(rows *arrow.Schema) (problems []string) {
	names := make([]string, rows.NumFields())
	for i, f := range rows.Fields() {
		names[i] = f.Name
	}
	for _, k := range s.Key {
		if !slices.Contains(names, k) {
			problems = append(problems,
				fmt.Sprintf("key: the rows have no column %q; they have %s", k, strings.Join(names, ", ")))
		}
	}
	return problems
}
