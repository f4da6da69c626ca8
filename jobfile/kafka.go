package jobfile

import (
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/kafka"
)

func (r *reader) kafkaSource(n *yaml.Node) connectors.Source {
	var s kafka.Source
	for _, e := range r.entries(n, "kafka", "brokers", "tls", "sasl", "topic", "pattern", "format", "columns", "start",
		"isolation", "tombstones", "group", "discover") {
		switch e.key {
		case "brokers":
			s.Brokers = r.list(e.value, "brokers")
		case "tls":
			s.TLS = r.kafkaTLS(e.value)
		case "sasl":
			s.SASL = r.kafkaSASL(e.value)
		case "topic":
			s.Topic = r.scalar(e.value, "topic")
		case "pattern":
			s.Pattern = r.scalar(e.value, "pattern")
		case "format":
			s.Format = r.format(e.value)
		case "columns":
			s.Schema = r.columns(e.value)
		case "start":
			s.Start = r.kafkaStart(e.value)
		case "isolation":
			s.Uncommitted = r.oneOf(e.value, "isolation", "read_committed", "read_uncommitted") == "read_uncommitted"
		case "tombstones":
			s.SkipTombstones = r.oneOf(e.value, "tombstones", "rows", "skip") == "skip"
		case "group":
			s.Group = r.scalar(e.value, "group")
		case "discover":
			s.DiscoverEvery = r.duration(e.value)
		}
	}
	return s
}

func (r *reader) kafkaSink(n *yaml.Node) connectors.Sink { return r.kafkaTopic(n) }

// immediate reports whether a sink writes rows as they are produced.
func (r *reader) immediate(n *yaml.Node) bool {
	i := find(r.entries(n, "kafka"), "immediate")
	return i != nil && r.flag(i, "immediate")
}

// kafkaTopic reads the options that the committed and the immediate sink share.
func (r *reader) kafkaTopic(n *yaml.Node) *kafka.Sink {
	s := &kafka.Sink{}
	var partitions, replication int
	create := false
	for _, e := range r.entries(n, "kafka", "brokers", "tls", "sasl", "topic", "key", "format", "key_format", "compacted", "debezium",
		"compression", "max_bytes", "create", "partitions", "replication", "immediate") {
		switch e.key {
		case "brokers":
			s.Brokers = r.list(e.value, "brokers")
		case "tls":
			s.TLS = r.kafkaTLS(e.value)
		case "sasl":
			s.SASL = r.kafkaSASL(e.value)
		case "topic":
			s.Topic = r.scalar(e.value, "topic")
		case "key":
			s.Key = r.list(e.value, "key")
		case "format":
			s.Format = r.format(e.value)
		case "key_format":
			s.KeyFormat = r.format(e.value)
		case "compacted":
			s.Compacted = r.flag(e.value, "compacted")
		case "debezium":
			s.Debezium = r.flag(e.value, "debezium")
		case "compression":
			s.Compression = kafka.Compression(r.scalar(e.value, "compression"))
		case "max_bytes":
			s.MaxBytes = r.count(e.value, "max_bytes")
		case "create":
			create = r.flag(e.value, "create")
		case "partitions":
			partitions = r.count(e.value, "partitions")
		case "replication":
			replication = r.count(e.value, "replication")
		}
	}
	if create {
		s.Create = &kafka.NewTopic{Partitions: partitions, Replication: replication}
	} else if partitions+replication > 0 {
		r.problem(n, "partitions and replication are for new topics: add create: true, or leave them out")
	}
	return s
}

// kafkaTLS reads true for the system's authorities, or options.
func (r *reader) kafkaTLS(n *yaml.Node) *kafka.TLS {
	t := &kafka.TLS{}
	if n.Kind != yaml.ScalarNode {
		r.options(n, "tls", reflect.ValueOf(t).Elem())
	} else if !r.flag(n, "tls") {
		return nil
	}
	return t
}

func (r *reader) kafkaSASL(n *yaml.Node) *kafka.SASL {
	s := &kafka.SASL{}
	r.options(n, "sasl", reflect.ValueOf(s).Elem())
	return s
}

// kafkaStart reads where a new run begins: earliest, latest, a time, or offsets by partition.
func (r *reader) kafkaStart(n *yaml.Node) kafka.Start {
	if n.Kind == yaml.MappingNode {
		offsets := map[int32]int64{}
		for _, e := range r.entries(n, "start") {
			partition, err := strconv.ParseInt(e.key, 10, 32)
			offset, err2 := strconv.ParseInt(r.scalar(e.value, "an offset"), 10, 64)
			if err != nil || err2 != nil || partition < 0 || offset < 0 {
				r.problem(e.at, "start must have offsets by partition, such as {0: 1200, 1: 1180}")
			}
			offsets[int32(partition)] = offset
		}
		return kafka.At(offsets)
	}
	switch text := r.scalar(n, "start"); text {
	case "earliest":
		return kafka.Earliest
	case "latest":
		return kafka.Latest
	default:
		t, err := time.Parse(time.RFC3339, text)
		if err != nil {
			r.problem(n, "start must be earliest, latest, a time such as 2026-01-02T15:04:05Z, or offsets by partition "+
				"such as {0: 1200, 1: 1180}")
		}
		return kafka.Since(t)
	}
}

// oneOf reads a word from a list.
func (r *reader) oneOf(n *yaml.Node, name string, words ...string) string {
	text := r.scalar(n, name)
	for _, w := range words {
		if w == text {
			return text
		}
	}
	r.problem(n, "%s %q is unknown: use %s", name, text, strings.Join(words, " or "))
	return words[0]
}

// count reads a positive number.
func (r *reader) count(n *yaml.Node, name string) int {
	v, err := strconv.Atoi(r.scalar(n, name))
	if err != nil || v < 1 || v > math.MaxInt32 {
		r.problem(n, "%s must be a positive number", name)
	}
	return v
}
