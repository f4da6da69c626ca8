package kafka

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The live records are the same however few keys fit into memory.
func TestLiveRecords(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	last, records := map[int]uint64{}, []*kgo.Record(nil)
	for offset := range uint64(300) {
		key := rand.N(60)
		r := &kgo.Record{Topic: "t", Key: fmt.Append(nil, key)}
		delete(last, key)
		if rand.N(4) > 0 {
			r.Value, last[key] = []byte("{}"), offset
		}
		records = append(records, r)
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	sink := &Sink{Topic: "t"}
	sink.Brokers = cluster.ListenAddrs()
	for _, limit := range []int{100, 20} {
		live, _, err := sink.findLiveRecords(t.Context(), limit)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := live[0].ToArray(), slices.Sorted(maps.Values(last)); !slices.Equal(got, want) {
			t.Errorf("with a limit of %d, the offsets are %v, want %v", limit, got, want)
		}
	}
}
