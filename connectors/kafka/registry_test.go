package kafka_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/protobuf"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/glue/gluetest"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// The record of the first start reaches the decoders of a later run, with declared columns too.
func TestRenamedFieldAfterRestart(t *testing.T) {
	type payment struct{ Cents int64 }
	c, server := cluster(t, 1), gluetest.New(t)
	options := run.Options{Bucket: t.TempDir(), UntilIdle: true}
	var got []payment
	for _, fields := range []string{"int64 cents = 1; int64 tax = 2;", "int64 tax = 1; int64 cents = 2;"} {
		id := server.Add("orders", "PROTOBUF", `syntax = "proto3"; message Paid { `+fields+` }`)
		send(t, c, &kgo.Record{Value: append(formats.AppendSchemaHeader(nil, id), 0, 8, 10, 16, 2)})
		job := sabot.NewJob("renamed")
		job.Source("orders", kafka.Source{
			Brokers: c.ListenAddrs(), Topic: "orders", Like: payment{}, Format: protobuf.Format{Registry: server.Client()},
		}).Immediate("out", callback.Immediate(func(_ context.Context, rows []payment) error {
			got = append(got, rows...)
			return nil
		}))
		if _, err := run.Run(t.Context(), job, options); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(got, []payment{{10}, {10}}) {
		t.Errorf("the rows are %v", got)
	}
}

func TestRegisteredKeysAndOtherTypes(t *testing.T) {
	c, server := cluster(t, 1), registrytest.New(t)
	message := func(subject, schema, body string) []byte {
		return append(formats.AppendSchemaHeader(nil, server.Add(subject, registry.Schema{Text: schema})), body...)
	}
	const fields = `"type":"record","fields":[{"name":"shop","type":"string"}]}`
	paid := message("orders-value", `{"name":"Paid",`+fields, "\x00")
	for _, r := range []*kgo.Record{
		{Key: message("orders-key", `"string"`, "\x0anorth"), Value: paid},
		{Key: message("orders-key", `{"name":"Key",`+fields, "\x08east"), Value: paid},
		{Key: []byte("refund"), Value: message("Refunded", `{"name":"Refunded",`+fields, "\x00")},
		{Key: []byte("south"), Value: paid},
	} {
		send(t, c, r)
	}
	keys := nestedtest.Row(kafka.KeyColumn, "string", "").Schema()
	s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: keys, Format: avro.Format{Registry: server.Client()}}
	req := firstSplit(t, s)
	req.Described, req.Schema = req.Schema, keys // the type matters although no field is read
	r, err := s.Open(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var got []string
	bad := 0
	tier.Wait(t, "all records", func() bool {
		chunk, err := r.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if chunk.Rows != nil {
			got = append(got, nestedtest.Lines(chunk.Rows)...)
			chunk.Rows.Release()
		}
		bad += len(chunk.Bad)
		return len(got)+bad == 4
	})
	nestedtest.Equal(t, got, []string{`{"_key":"north"}`, `{"_key":"{\"shop\":\"east\"}"}`, `{"_key":"south"}`})
}

// A client that outlives a run has the cache of a running job. A new one is that of a restart.
func TestRegistryReusesAnID(t *testing.T) {
	type order struct{ ID, Cents int64 }
	c, server := cluster(t, 1), registrytest.New(t)
	options := run.Options{Bucket: t.TempDir(), UntilIdle: true}
	register := func(first, second string) []byte {
		return formats.AppendSchemaHeader(nil, server.Add("orders-value", registry.Schema{
			Text: `{"type":"record","name":"Order","fields":[{"name":"` + first + `","type":"long"},` +
				`{"name":"` + second + `","type":"long"}]}`,
		}))
	}
	var got []order
	step := func(client *registry.Client, with ...sabot.SourceOption) error {
		job := sabot.NewJob("reset")
		job.Source("orders", kafka.Source{
			Brokers: c.ListenAddrs(), Topic: "orders", Like: order{}, Format: avro.Format{Registry: client},
		}, with...).Sink("out", callback.Committed(func(_ context.Context, _ connectors.OutputID, rows []order) error {
			got = append(got, rows...)
			return nil
		}))
		_, err := run.Run(t.Context(), job, options)
		return err
	}
	cached := server.Client()
	send(t, c, &kgo.Record{Value: append(register("id", "cents"), 2, 20)})
	if err := step(cached); err != nil {
		t.Fatal(err)
	}
	server.Reset()
	send(t, c, &kgo.Record{Value: append(register("cents", "id"), 40, 4)})
	for _, client := range []*registry.Client{cached, server.Client()} {
		if err := step(client); err == nil || !strings.Contains(err.Error(), "registry has been reset") {
			t.Fatalf("got %v, want a stop", err)
		}
	}
	if err := step(cached, sabot.SkipLost()); err != nil {
		t.Fatal(err)
	}
	send(t, c, &kgo.Record{Value: append(register("cents", "id"), 60, 6)})
	server.Fail(http.StatusServiceUnavailable)
	if err := step(cached); err != nil || !slices.Equal(got, []order{{1, 10}, {2, 20}, {3, 30}}) {
		t.Errorf("after the remedy and during an outage, the rows are %v: %v", got, err)
	}
}

func TestRemovedFieldIsCounted(t *testing.T) {
	c, server := cluster(t, 1), registrytest.New(t)
	options := run.Options{Bucket: t.TempDir(), UntilIdle: true}
	var result run.Result
	for _, version := range []struct{ fields, body string }{
		{`{"name":"id","type":"long"},{"name":"cents","type":"long","default":0}`, "\x02\x14"},
		{`{"name":"id","type":"long"}`, "\x04"},
	} {
		id := server.Add("orders-value", registry.Schema{
			Text: `{"type":"record","name":"Order","fields":[` + version.fields + `]}`,
		})
		send(t, c, &kgo.Record{Value: append(formats.AppendSchemaHeader(nil, id), version.body...)})
		job := sabot.NewJob("removed")
		job.Source("orders", kafka.Source{
			Brokers: c.ListenAddrs(), Topic: "orders", Format: avro.Format{Registry: server.Client()},
		}).Immediate("out", callback.Immediate(func(context.Context, []struct{ ID, Cents int64 }) error { return nil }))
		var err error
		if result, err = run.Run(t.Context(), job, options); err != nil {
			t.Fatal(err)
		}
	}
	if warnings := result.Warnings(); !strings.Contains(warnings, `"cents" (1 record)`) {
		t.Errorf("the warnings are %q", warnings)
	}
}
