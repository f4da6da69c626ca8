package kafka_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// A broker accepts these batches, because they are small until they are decompressed.
func TestLargeMessagesAreDeadLetters(t *testing.T) {
	const size = 16 << 20
	huge := append([]byte(`{"id":9}`), bytes.Repeat([]byte(" "), size)...)
	for name, codec := range map[string]kgo.CompressionCodec{"gzip": kgo.GzipCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()} {
		c := cluster(t, 1)
		client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.DefaultProduceTopic("orders"),
			kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(size+1<<20), kgo.ManualFlushing())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		records := []*kgo.Record{kgo.StringRecord(`{"id":1}`), kgo.SliceRecord(huge), kgo.StringRecord(`{"id":2}`)}
		for _, r := range records {
			client.Produce(t.Context(), r, nil)
		}
		if err := client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: numbers}
		schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
		if err != nil {
			t.Fatal(err)
		}
		req := connectors.OpenRequest{Env: env, Schema: schema, Split: splits[0], MaxRows: 1}
		req.RowLimit = connectors.LeastRowLimit
		var got []string
		for len(got) < 3 { // Each row has a reader of its own, which resumes inside the batch.
			r, err := s.Open(t.Context(), req)
			if err != nil {
				t.Fatal(err)
			}
			tier.Wait(t, "a row", func() bool {
				c, err := r.Read(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				req.Position = c.After
				for _, bad := range c.Bad {
					got = append(got, bad.Position+": "+bad.Reason)
				}
				if c.Rows != nil {
					got = append(got, c.Rows.Column(0).ValueStr(0))
					c.Rows.Release()
				}
				return c.Rows != nil || c.Bad != nil
			})
			r.Close()
		}
		want := "1|partition 0, offset 1: the message takes 16 MiB to read, but the memory limit allows only 8.0 MiB|2"
		if strings.Join(got, "|") != want {
			t.Errorf("%s: got %q", name, got)
		}
		req.Position, req.RowLimit = "", 4*req.RowLimit
		r, err := s.Open(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if got, _ := ids(t, r, 2); got[1] != 9 {
			t.Errorf("%s: with more memory, got %v", name, got)
		}
	}
}
