package systems

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// topicJob is a job in which TOPIC stands for the options of a topic with two partitions.
type topicJob struct {
	*runtest.Workspace
	client *kgo.Client
	broker *kfake.Cluster
}

func newTopicJob(t *testing.T, text string) topicJob {
	w := sqlWorkspace(t, text)
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "events"))
	w.Check(err)
	t.Cleanup(broker.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("events"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	w.Check(err)
	t.Cleanup(client.Close)
	w.Edit("TOPIC", "connector = 'kafka', topic = 'events', brokers = '"+broker.ListenAddrs()[0]+"'")
	return topicJob{w, client, broker}
}

func (j topicJob) produce(records ...*kgo.Record) {
	j.Check(j.client.ProduceSync(j.Context(), records...).FirstErr())
}

func (j topicJob) want(query, want string) {
	j.Helper()
	out, err := askOnce(j.T, j.Store(), query)
	j.Check(err)
	if _, got, _ := strings.Cut(out, " "); got != want {
		j.Fatalf("%s: got %q, want %q", query, got, want)
	}
}

func atMinute(n int) time.Time { return time.Date(2020, 1, 1, 0, n, 0, 0, time.UTC) }

// loadDevices writes 101 minutes of one device after another.
func (j topicJob) loadDevices(devices int) {
	var records []*kgo.Record
	for device := range devices {
		for minute := range 101 {
			records = append(records,
				&kgo.Record{Partition: int32(device % 2), Timestamp: atMinute(minute), Value: []byte(`{"n": 1}`)})
		}
	}
	j.produce(records...)
}

const timedTopic = `create table e (n int, _timestamp timestamptz, watermark for _timestamp as _timestamp)
	with (TOPIC);`

func closedWindows(name string, minutes int) string {
	return fmt.Sprintf(`create materialized view %s with (emit = 'final') as
		select count(*) n from tumble(e, interval '%d minutes') group by window_start;`, name, minutes)
}

func TestTheBacklogOfATopicIsNeverLate(t *testing.T) {
	j := newTopicJob(t, timedTopic+closedWindows("v", 10))
	j.loadDevices(10)
	j.Expect("run --until-idle --rate 3000", 0)
	j.want("select sum(n) from j.v", "1000")

	// These rows are late for the first view, and part of the backlog of the second.
	j.loadDevices(2)
	j.Text += closedWindows("added", 5)
	j.Expect("run --until-idle --rate 3000", 0)
	j.want("select sum(n) from j.v", "1000")
	j.want("select sum(n) from j.added", "1200")
}

func TestABacklogOutlastsARestart(t *testing.T) {
	j := newTopicJob(t, timedTopic+closedWindows("v", 10))
	j.loadDevices(2000) // At the cluster's rate, these outlast the test's timeout.
	job := func() *sabot.Job { return sqljob.Parse("meters.sql", j.Text, nil, j.Connectors...) }
	bucket := j.Store()
	c := runtest.NewRealTimeCluster(t, "Kafka", job)
	c.Bucket, c.Opt.Rate = bucket, 1000
	coordinator, worker := c.Coordinator(), c.Worker("first")
	c.Wait(coordinator, "the first devices", func(m *pb.Manifest) bool { return checkpoint.RowsRead(m) > 400 })
	coordinator.Kill()
	worker.Kill()

	_, err := run.Run(t.Context(), job(), run.Options{Store: bucket, UntilIdle: true, Log: c.Opt.Log})
	j.Check(err)
	j.want("select sum(n) from meters.v", "200000")
}

// begin opens a transaction with one record in partition 0, and returns the function that ends it.
func (j topicJob) begin(id string) (end func(kgo.TransactionEndTry)) {
	client, err := kgo.NewClient(kgo.SeedBrokers(j.broker.ListenAddrs()...), kgo.TransactionalID(id),
		kgo.TransactionTimeout(2*tier.Timeout), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	j.Check(err)
	j.Cleanup(client.Close)
	j.Check(client.BeginTransaction())
	record := &kgo.Record{Topic: "events", Timestamp: atMinute(0), Value: []byte(`{"n": 1}`)}
	j.Check(client.ProduceSync(j.Context(), record).FirstErr())
	return func(how kgo.TransactionEndTry) { j.Check(client.EndTransaction(j.Context(), how)) }
}

func TestABacklogContinuesBehindAnOpenTransaction(t *testing.T) {
	for _, c := range []struct {
		name           string
		before, behind int // devices
		end            kgo.TransactionEndTry
		want           string
	}{
		{"committed", 2, 4, kgo.TryCommit, "601"},
		{"aborted", 2, 4, kgo.TryAbort, "600"},
		{"at the beginning", 0, 4, kgo.TryCommit, "401"},
		{"aborted at the end", 2, 0, kgo.TryAbort, "200"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			j := newTopicJob(t, timedTopic+closedWindows("v", 10))
			j.loadDevices(c.before)
			end := j.begin("first")
			j.loadDevices(c.behind)
			for range 2 { // The second run reads nothing.
				j.Expect("run --until-idle", 0)
				j.want("select count(*) from j.v", "0")
			}

			j.begin("later") // It stays open, and must not delay the windows.
			end(c.end)
			j.Expect("run --until-idle --rate 3000", 0)
			j.want("select sum(n) from j.v", c.want)
		})
	}
}

func TestAViewIsAddedDuringAnOpenTransaction(t *testing.T) {
	j := newTopicJob(t, timedTopic+closedWindows("v", 10))
	j.loadDevices(2)
	j.Expect("run --until-idle", 0)
	end := j.begin("open")
	j.loadDevices(2)
	j.Text += closedWindows("added", 5)
	j.Expect("run --until-idle", 0)
	j.want("select count(*) from j.added", "0")

	end(kgo.TryCommit)
	j.Expect("run --until-idle", 0)
	j.want("select sum(n) from j.v", "200")
	j.want("select sum(n) from j.added", "401")
}

func TestABacklogOutlastsAGap(t *testing.T) {
	j := newTopicJob(t, strings.Replace(timedTopic, "TOPIC", "TOPIC, on_loss = 'skip'", 1)+closedWindows("v", 10))
	j.loadDevices(2)
	endFirst, endSecond := j.begin("first"), j.begin("second") // at offsets 101 and 102
	j.loadDevices(2)
	j.Expect("run --until-idle", 0)
	endFirst(kgo.TryCommit)
	j.Check(j.broker.DeleteRecords("events", 0, 102))
	j.Expect("run --until-idle", 0)
	endSecond(kgo.TryCommit)
	j.Expect("run --until-idle", 0)
	j.want("select sum(n) from j.v", "401")
}

func TestARecordWithoutATimestamp(t *testing.T) {
	const sums = "create materialized view v with (state_ttl = '1 hour') as select n, count(*) from e group by n"
	records := func() []*kgo.Record {
		return []*kgo.Record{
			{Timestamp: atMinute(0), Value: []byte(`{"n": 1}`)},
			{Timestamp: time.UnixMilli(-1), Value: []byte(`{"n": 2, "sent": "2020-01-01T00:01:00Z"}`)},
		}
	}
	j := newTopicJob(t, timedTopic+sums)
	j.produce(records()...)
	j.Expect("run --until-idle", 0)
	j.Expect("dead-letters ls", 0, "is null")
	j.want("table j.v", "1,1")

	j = newTopicJob(t, `create table e (n int, sent timestamptz, _timestamp timestamptz,
		at as coalesce(_timestamp, sent), watermark for at as at) with (TOPIC);`+sums)
	j.produce(records()...)
	j.Expect("run --until-idle", 0)
	j.want("table j.v order by n", "1,1 2,1")
}

func TestAnOlderRecordDoesNotUndoATombstone(t *testing.T) {
	j := newTopicJob(t, `create table prices (_key text primary key, price int, _timestamp timestamptz,
			watermark for _timestamp as _timestamp) with (TOPIC, compacted = true);
		create table sales (at timestamptz, k text, watermark for at as at) with (connector = 'file', url = 'DIR/s.csv');
		create materialized view v as select at, coalesce(price, 0) price
			from sales s left join prices for system_time as of s.at p on p._key = s.k`)
	j.Put("s.csv", "at,k\n2020-01-01T00:35:00Z,a\n2020-01-01T00:45:00Z,a\n")
	j.produce(
		&kgo.Record{Key: []byte("a"), Timestamp: atMinute(10), Value: []byte(`{"price": 10}`)},
		&kgo.Record{Key: []byte("a"), Timestamp: atMinute(40)},
		&kgo.Record{Key: []byte("a"), Timestamp: atMinute(30), Value: []byte(`{"price": 30}`)},
		&kgo.Record{Key: []byte("y"), Timestamp: atMinute(99), Value: []byte(`{"price": 99}`), Partition: 1},
		&kgo.Record{Key: []byte("z"), Timestamp: atMinute(99), Value: []byte(`{"price": 99}`)})
	j.Expect("run --until-idle", 0)
	j.want("select price from j.v order by at", "30 0")
}
