package systems

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func TestCommandsWithKafka(t *testing.T) {
	tier.Full(t)
	var broker servertest.SharedKafka
	t.Cleanup(broker.Stop)
	addr := broker.Get(t).Addr
	w := newWorkspace(t, fmt.Sprintf(`
sources:
  in: {kafka: {brokers: [%q], topic: in, columns: {n: int64, _key: string, _offset: int64, _headers: string}}}
operators: {values: {from: in, select: [n]}}
sinks:
  out: {from: in, file: {url: DIR/out, format: jsonl}}
  copy: {from: values, kafka: {brokers: [%[1]q], topic: copy, create: true}}`, addr), nil)
	w.Expect("check", 2, `topic "in" does not exist`, "Found 1 problem")
	// The broker learns of a topic only some time after its creation.
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic("in"), kgo.UnknownTopicRetries(-1))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin, ctx := kadm.NewClient(client), t.Context()
	_, err = admin.CreateTopic(ctx, 3, 1, nil, "in")
	bad := kgo.KeyStringRecord("k", `{"rows":[{"n":2}],"n":"x"}`)
	bad.Headers = []kgo.RecordHeader{{Key: "h", Value: []byte("v")}}
	if err := errors.Join(err, client.ProduceSync(ctx, kgo.KeyStringRecord("k", `{"n":1}`), bad).FirstErr()); err != nil {
		t.Fatal(err)
	}
	w.Expect("check", 0, "will create")
	w.Expect("preview", 0, "1 k 0", "offset 1")
	topics, _ := admin.ListTopics(ctx)
	if groups, _ := admin.ListGroups(ctx); len(groups) > 0 || len(topics) != 1 {
		t.Fatalf("got the groups %v and the topics %v, want only the input", groups, topics.Names())
	}
	w.Expect("run --until-idle", 0)
	w.Edit("topic: in", "topic: in, records: rows")
	w.Expect("dead-letters replay", 0, "Replayed 1 record")
	w.WantOutput(`{"n":1,"_key":"k","_offset":0,"_headers":"{}"}`,
		`{"n":2,"_key":"k","_offset":1,"_headers":"{\"h\":\"v\"}"}`)
}

func TestReplayOfInvocationMessage(t *testing.T) {
	w := newWorkspace(t, `
sources: {in: {http: {listen: "127.0.0.1:0", columns: {n: int64}}}}
operators: {picked: {from: in, select: [n, _id]}}
sinks: {out: {from: picked, file: {url: DIR/out, format: jsonl}}}`, nil)
	invoke := func(messages ...connectors.Message) {
		ctx := connectors.WithInbox(t.Context(), &connectors.Inbox{Messages: messages})
		if _, err := run.Invoke(ctx, w.Job(), run.Options{Bucket: w.Dir + "/bucket", MaxBad: 1}); err != nil {
			t.Fatal(err)
		}
	}
	invoke(connectors.Message{ID: "m", Body: []byte(`{"n":"x","rows":[{"n":1},{"n":2}]}`)})
	w.Edit("columns:", "records: rows, columns:")
	w.Expect("dead-letters replay --detach", 0)
	invoke()
	invoke()
	w.WantOutput(`{"n":1,"_id":"m"}`, `{"n":2,"_id":"m"}`)
}
