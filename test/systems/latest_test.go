package systems

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAnAddedViewDoesNotSilentlyStartAtTheLatestRecord(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	w := sqlWorkspace(t, `create table t (v int) with (connector = 'kafka', topic = 't', start = 'latest', brokers = '`+
		broker.ListenAddrs()[0]+"'); create materialized view older as select sum(v) s from t;")
	w.Expect("run --until-idle", 0)
	w.Check(client.ProduceSync(t.Context(), kgo.StringRecord(`{"v": 7}`)).FirstErr())
	w.Expect("run --until-idle", 0)

	w.Text += "create materialized view newer as select max(v) s from t;"
	w.Expect("run --until-idle", 2, "give the table an earlier start")
	w.Edit("latest", "earliest")
	w.Expect("run --until-idle", 0)
	wantRows(w, "older", "s", "7")
	wantRows(w, "newer", "s", "7")
}
