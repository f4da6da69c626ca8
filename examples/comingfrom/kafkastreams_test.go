package comingfrom

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func TestSQLOnTopics(t *testing.T) {
	tier.Integration(t)
	withSection(t, "start/coming-from", "Kafka Streams", runOnTopics)
}

func runOnTopics(t *testing.T, p page) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "customers"))
	check(t, err)
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	check(t, err)
	defer client.Close()

	o := inMemory()
	for _, b := range p {
		topic, isInput := strings.CutSuffix(b.name, ".topic")
		if !isInput {
			continue
		}
		for line := range strings.Lines(b.text) {
			key, value, hasValue := strings.Cut(strings.TrimSpace(line), " ")
			record := &kgo.Record{Topic: topic, Key: []byte(key)}
			if hasValue {
				record.Value = []byte(value)
			}
			check(t, client.ProduceSync(t.Context(), record).FirstErr())
		}
	}
	t.Setenv("BROKERS", cluster.ListenAddrs()[0])
	o.UntilIdle = true
	_, err = run.Run(t.Context(), p.job(), o)
	check(t, err)
	p.expectResults(t, o, "shop")

	// The topic may also have intermediate totals, so read until it agrees with the page.
	want := p[slices.IndexFunc(p, func(b block) bool { return b.name == "totals.latest" })]
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	client.AddConsumeTopics("totals")
	latest, got := map[string]string{}, ""
	for got != want.text && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			latest[string(r.Key)] = string(r.Key) + " " + string(r.Value) + "\n"
		})
		got = strings.Join(slices.Sorted(maps.Values(latest)), "")
	}
	expectLines(t, want, got)
}
