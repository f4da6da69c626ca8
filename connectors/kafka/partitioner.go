package kafka

import "github.com/twmb/franz-go/pkg/kgo"

// nullIsKey hashes a null key like any other key. The default partitioner would spread such
// records, which would reorder the changes to the null key.
type nullIsKey struct{ kgo.Partitioner }

// ForTopic implements kgo.Partitioner.
func (p nullIsKey) ForTopic(topic string) kgo.TopicPartitioner {
	return nullIsKeyOfTopic{p.Partitioner.ForTopic(topic)}
}

type nullIsKeyOfTopic struct{ by kgo.TopicPartitioner }

// RequiresConsistency implements kgo.TopicPartitioner.
func (nullIsKeyOfTopic) RequiresConsistency(*kgo.Record) bool { return true }

// Partition implements kgo.TopicPartitioner.
func (p nullIsKeyOfTopic) Partition(r *kgo.Record, n int) int {
	if r.Context != nil && r.Context.Value(keepPartition{}) != nil {
		return int(r.Partition)
	}
	if r.Key == nil {
		r = &kgo.Record{Key: []byte{}}
	}
	return p.by.Partition(r, n)
}

// keepPartition is the context key of a record whose partition is already set. A tombstone must go
// where the old value is, even if the topic has gained partitions since.
type keepPartition struct{}
