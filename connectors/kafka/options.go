package kafka

import (
	"strconv"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the kafka connector for job files.
func Connector() option.Connector {
	return option.Connector{Name: "kafka", Source: decodeSource, Sink: decodeSink}
}

func decodeSource(v option.Value) connectors.Source {
	var s Source
	v.Decode(option.Fields{
		"brokers":     &s.Brokers,
		"tls":         func(v option.Value) { s.TLS = decodeTLS(v) },
		"sasl":        func(v option.Value) { s.SASL = decodeSASL(v) },
		"topic":       &s.Topic,
		"pattern":     &s.Pattern,
		"format":      &s.Format,
		"records":     &s.Records,
		"compression": (*string)(&s.Compression),
		"columns":     &s.Schema,
		"debezium":    &s.Debezium,
		"compacted":   &s.Compacted,
		"key":         &s.Key,
		"key_format":  &s.KeyFormat,
		"encodings":   &s.Encodings,
		"group":       &s.Group,
		"discover":    &s.DiscoverEvery,
		"start":       func(v option.Value) { s.Start = decodeStart(v) },
		"tombstones":  func(v option.Value) { s.SkipTombstones = v.OneOf("rows", "skip") == "skip" },
		"isolation": func(v option.Value) {
			s.Uncommitted = v.OneOf("read_committed", "read_uncommitted") == "read_uncommitted"
		},
	})
	return s
}

func decodeSink(v option.Value) option.Sink {
	s := &Sink{}
	var topic NewTopic
	var create, immediate bool
	v.Decode(option.Fields{
		"brokers":     &s.Brokers,
		"tls":         func(v option.Value) { s.TLS = decodeTLS(v) },
		"sasl":        func(v option.Value) { s.SASL = decodeSASL(v) },
		"topic":       &s.Topic,
		"key":         &s.Key,
		"format":      &s.Format,
		"key_format":  &s.KeyFormat,
		"compacted":   &s.Compacted,
		"debezium":    &s.Debezium,
		"compression": (*string)(&s.Compression),
		"max_bytes":   &s.MaxBytes,
		"create":      &create,
		"partitions":  &topic.Partitions,
		"replication": &topic.Replication,
		"immediate":   &immediate,
	})
	if create {
		s.Create = &topic
	} else if topic != (NewTopic{}) {
		v.Errorf("partitions and replication apply to new topics only: add create: true, or remove them")
	}
	if immediate {
		return option.Sink{Committed: s, Immediate: (*Immediate)(s)}
	}
	return option.Sink{Committed: s}
}

// decodeTLS accepts true, false or a mapping.
func decodeTLS(v option.Value) *TLS {
	t := &TLS{}
	if v.IsMapping() {
		v.Decode(option.Fields{
			"ca":          &t.CA,
			"cert":        &t.Cert,
			"key":         &t.Key,
			"server_name": &t.ServerName,
			"insecure":    &t.Insecure,
		})
	} else if !v.Bool() {
		return nil
	}
	return t
}

func decodeSASL(v option.Value) *SASL {
	s := &SASL{}
	v.Decode(option.Fields{
		"mechanism":     (*string)(&s.Mechanism),
		"user":          &s.User,
		"password":      &s.Password,
		"password_file": &s.PasswordFile,
		"extensions":    &s.Extensions,
		"oauth": func(v option.Value) {
			s.OAuth = &OAuth{}
			v.Decode(s.OAuth.Options())
		},
	})
	return s
}

func decodeStart(v option.Value) Start {
	const byPartition = "offsets by partition, such as {0: 1200, 1: 1180}"
	if v.IsMapping() {
		offsets := map[int32]int64{}
		for key, value := range v.Entries() {
			partition, err := strconv.ParseInt(key.Text(), 10, 32)
			offset, err2 := strconv.ParseInt(value.Text(), 10, 64)
			if err != nil || err2 != nil || partition < 0 || offset < 0 {
				key.Errorf("start must have " + byPartition)
			}
			offsets[int32(partition)] = offset
		}
		return At(offsets)
	}
	switch text := v.Text(); text {
	case "earliest":
		return Earliest
	case "latest":
		return Latest
	default:
		t, err := time.Parse(time.RFC3339, text)
		if err != nil {
			v.Errorf("start must be earliest, latest, a time such as 2026-01-02T15:04:05Z, or " + byPartition)
		}
		return Since(t)
	}
}
