package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// TestMain runs a job instead of the tests if this is a process of conntest.ChaosJob.
func TestMain(m *testing.M) {
	switch os.Getenv(conntest.JobVariable) {
	case "relay":
		run.Main(relay)
	case "router":
		run.Main(router)
	case "backfill":
		run.Main(backfill)
	}
	code := m.Run()
	kafka.Broker.Stop()
	os.Exit(code)
}

type relayParams struct {
	Brokers       string `help:"Brokers, separated by commas."`
	IgnoreNumbers bool   `help:"Publish outputs that are there, too."`
	Hang          bool   `help:"With --ignore-numbers: block after publishing an output."`
}

type numbered struct {
	Writer int64
	N      int64
}

// relay copies the topic in to the topic out.
func relay(p relayParams) *sabot.Job {
	job := sabot.NewJob("relay")
	brokers := strings.Split(p.Brokers, ",")
	out := &kafka.Sink{Brokers: brokers, Topic: "out", Key: []string{"writer"}}
	if p.IgnoreNumbers {
		out.IgnoreNumbers()
	}
	if p.Hang {
		out.HangAfterCommit()
	}
	job.Source("in", kafka.Source{Brokers: brokers, Topic: "in", Like: numbered{}, DiscoverEvery: 200 * time.Millisecond}).
		Sink("out", out)
	return job
}

// router is like relay, but sends every other row of a writer to the topic odd.
func router(p relayParams) *sabot.Job {
	return sqljob.Parse("router.sql", strings.ReplaceAll(`
		create table src (writer bigint, n bigint, _timestamp timestamptz) with (KAFKA, topic = 'in', discover = '200ms');
		create table dst with (KAFKA, topic = 'out', topics = 'odd');
		insert into dst select *, writer as _key, case when n % 2 = 1 then 'odd' end as _topic,
			jsonb_build_object('n', n) as _headers from src`,
		"KAFKA", "connector = 'kafka', brokers = '"+strings.Split(p.Brokers, ",")[0]+"'"), nil, kafka.Connector())
}

// topicsOf lists the topics in which the rows of a writer take turns, by job.
var topicsOf = map[string][]string{"relay": {"out"}, "router": {"out", "odd"}}

// disturb runs processes of a job, and kills some of them. At some point it calls grow, which adds a
// partition. The processes that it returns run on.
type disturb func(t *testing.T, v *conntest.ChaosJob, grow func()) []*exec.Cmd

// Processes are killed and frozen at random moments while rows arrive, and a partition is added. In
// the end the topic has every row once, and each writer's rows in order.
func TestExactlyOnce(t *testing.T) { testExactlyOnce(t, "relay") }

func TestExactlyOnceInSeveralTopics(t *testing.T) { testExactlyOnce(t, "router") }

func testExactlyOnce(t *testing.T, job string) {
	tier.Integration(t)
	t.Run("kfake", func(t *testing.T) {
		brokers := cluster(t, 1).ListenAddrs()
		exactlyOnce(t, job, brokers, killed(brokers, func() {}))
	})
	t.Run("Apache Kafka", func(t *testing.T) {
		k := apacheKafka(t)
		killed := killed([]string{k.Addr}, func() {
			k.Stop()
			if err := k.Resume(); err != nil {
				t.Fatal(err)
			}
		})
		exactlyOnce(t, job, []string{k.Addr}, func(t *testing.T, v *conntest.ChaosJob, grow func()) []*exec.Cmd {
			for _, cmd := range killed(t, v, grow) {
				v.Kill(cmd)
			}
			return rescaled(t, v, grow)
		})
	})
	t.Run("workers", func(t *testing.T) { exactlyOnce(t, job, cluster(t, 1).ListenAddrs(), rescaled) })
}

// The test above would notice a sink that ignores the number of the last output.
func TestExactlyOnceNeedsTheNumber(t *testing.T) {
	brokers := []string{apacheKafka(t).Addr}
	got, sent := relayed(t, "relay", brokers, killedAfterPublishing(brokers), "--ignore-numbers")
	rows := map[string]bool{}
	for _, r := range got {
		rows[string(r.Value)] = true
	}
	if len(rows) == len(got) {
		t.Errorf("without the number, the topic has %d rows, and none of them twice; %d were sent", len(got), total(sent))
	}
	t.Logf("%d of %d rows are there again", len(got)-len(rows), len(got))
}

// apacheKafka returns the shared Apache Kafka.
func apacheKafka(t *testing.T) *servertest.Kafka {
	t.Helper()
	k := kafka.Broker.Get(t)
	return k
}

// deleteTopics makes room for the topics of the next test on the same brokers.
func deleteTopics(t *testing.T, brokers []string, topics ...string) {
	t.Helper()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if _, err := admin.DeleteTopics(context.Background(), topics...); err != nil {
		t.Error(err)
	}
}

// killed runs the job in one process after another. Each is killed soon after it has published
// something, when the last checkpoint does not know of that yet. It restarts the broker now and then.
func killed(brokers []string, restart func()) disturb {
	return func(t *testing.T, v *conntest.ChaosJob, grow func()) []*exec.Cmd {
		admin, err := kadm.NewOptClient(kgo.SeedBrokers(brokers...))
		if err != nil {
			t.Fatal(err)
		}
		defer admin.Close()
		v.InjectFaults(func(kill int) {
			awaitRows(t, admin, "out")
			if kill > 0 {
				grow()
			}
			if kill%4 == 3 {
				restart()
				kafka.AwaitTopic(t, admin, "in")
			}
		})
		return []*exec.Cmd{v.Start()}
	}
}

// killedAfterPublishing kills the job once, after it has published an output and before any checkpoint
// can record that.
func killedAfterPublishing(brokers []string) disturb {
	return func(t *testing.T, v *conntest.ChaosJob, _ func()) []*exec.Cmd {
		admin, err := kadm.NewOptClient(kgo.SeedBrokers(brokers...))
		if err != nil {
			t.Fatal(err)
		}
		defer admin.Close()
		hanging := v.Start("--hang")
		defer v.Kill(hanging) // if the wait fails
		// The job may publish before this wait begins, and then never again.
		tier.Wait(t, "the first output", func() bool { return committedRecords(t, admin, "out") > 0 })
		v.Kill(hanging)
		// Rows that follow the repeated output make a reader wait for it.
		sent := committedRecords(t, admin, "in")
		tier.Wait(t, "more input", func() bool { return committedRecords(t, admin, "in") > sent+100 })
		return []*exec.Cmd{v.Start()}
	}
}

// committedRecords returns the sum of a topic's last stable offsets.
func committedRecords(t *testing.T, admin *kadm.Client, topic string) (n int64) {
	ends, err := admin.ListCommittedOffsets(t.Context(), topic)
	if err != nil {
		return 0 // the broker has just restarted
	}
	ends.Each(func(o kadm.ListedOffset) { n += max(0, o.Offset) })
	return n
}

// awaitRows waits until a topic has more committed records than now.
func awaitRows(t *testing.T, admin *kadm.Client, topic string) {
	t.Helper()
	before := committedRecords(t, admin, topic)
	tier.Wait(t, "the job to publish", func() bool { return committedRecords(t, admin, topic) > before })
}

// rescaled runs the job with a number of workers that changes. One of them is killed.
func rescaled(t *testing.T, v *conntest.ChaosJob, grow func()) []*exec.Cmd {
	addr := freeport.Must(t)
	all := []*exec.Cmd{v.Start("coordinator", "--listen", addr)}
	for i := range 3 {
		all = append(all, v.Start("worker", "--coordinator", addr))
		time.Sleep(1500 * time.Millisecond)
		if i == 1 {
			grow()
		}
	}
	v.Kill(all[1])
	time.Sleep(time.Second)
	return append(all[:1], all[2:]...)
}

// firstFailure keeps the first error of many records.
type firstFailure struct{ err atomic.Pointer[error] }

func (f *firstFailure) done(_ *kgo.Record, err error) {
	if err != nil {
		f.err.CompareAndSwap(nil, &err)
	}
}

func (f *firstFailure) get() error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return nil
}

// relayed returns the records that a disturbed job has copied, and how many each writer has sent.
func relayed(t *testing.T, job string, brokers []string, disturb disturb, args ...string) (
	got []*kgo.Record, sent []int64) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	const partitions = 3
	sizes := map[string]int32{"in": partitions}
	for _, topic := range topicsOf[job] {
		sizes[topic] = 4
	}
	for topic, n := range sizes {
		if _, err := admin.CreateTopic(t.Context(), n, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		kafka.AwaitTopic(t, admin, topic)
		t.Cleanup(func() { deleteTopics(t, brokers, topic) })
	}

	// Each writer has a partition. The last one appears while the job runs.
	var writers atomic.Int64
	writers.Store(partitions)
	sent = make([]int64, partitions+1)
	var failed firstFailure
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for tick := time.NewTicker(2 * time.Millisecond); ; {
			select {
			case <-stop:
				return
			case <-tick.C:
			}
			for w := range writers.Load() {
				for range 5 {
					client.Produce(t.Context(), &kgo.Record{Topic: "in", Partition: int32(w),
						Value: fmt.Appendf(nil, `{"writer": %d, "n": %d}`, w, sent[w])}, failed.done)
					sent[w]++
				}
			}
		}
	}()

	v := conntest.NewChaosJob(t, job, append(args, "--brokers", strings.Join(brokers, ","))...)
	running := disturb(t, v, func() {
		if writers.Load() > partitions {
			return
		}
		if _, err := admin.CreatePartitions(t.Context(), 1, "in"); err != nil {
			t.Error(err)
		}
		// The client cannot write to the partition until it has heard of it.
		first := &kgo.Record{Topic: "in", Partition: partitions, Value: fmt.Appendf(nil, `{"writer": %d, "n": 0}`, partitions)}
		tier.Wait(t, "the new partition", func() bool {
			client.ForceMetadataRefresh()
			return client.ProduceSync(t.Context(), first).FirstErr() == nil
		})
		sent[partitions] = 1
		writers.Store(partitions + 1)
	})
	defer func() {
		for _, cmd := range running {
			v.Kill(cmd)
		}
	}()
	close(stop)
	<-stopped
	if err := errors.Join(client.Flush(t.Context()), failed.get()); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(tier.Timeout); int64(len(got)) < total(sent) && time.Now().Before(end); {
		got = nil
		for _, topic := range topicsOf[job] {
			got = append(got, records(t, brokers, topic)...)
		}
	}
	if int64(len(got)) < total(sent) {
		logTransactions(t, admin, "out")
	}
	return got, sent
}

// logTransactions logs a topic's last stable offsets and the open transactions that hold them back.
func logTransactions(t *testing.T, admin *kadm.Client, topic string) {
	t.Helper()
	committed, err := admin.ListCommittedOffsets(t.Context(), topic)
	ends, err2 := admin.ListEndOffsets(t.Context(), topic)
	producers, err3 := admin.DescribeProducers(t.Context(), nil)
	transactions, err4 := admin.DescribeTransactions(t.Context())
	if err := errors.Join(err, err2, err3, err4); err != nil {
		t.Log(err)
	}
	ends.Each(func(end kadm.ListedOffset) {
		c, _ := committed.Lookup(topic, end.Partition)
		t.Logf("partition %d: committed up to %d of %d", end.Partition, c.Offset, end.Offset)
	})
	for _, p := range producers.SortedProducers() {
		if p.Topic == topic && p.CurrentTxnStartOffset >= 0 {
			t.Logf("open transaction: %+v", p)
		}
	}
	for _, x := range transactions.Sorted() {
		t.Logf("transaction: %+v", x)
	}
}

func total(sent []int64) (n int64) {
	for _, s := range sent {
		n += s
	}
	return n
}

func exactlyOnce(t *testing.T, job string, brokers []string, disturb disturb) {
	t.Helper()
	got, sent := relayed(t, job, brokers, disturb)
	topics := topicsOf[job]
	next := map[string][]int64{} // by topic and writer
	for i, topic := range topics {
		next[topic] = slices.Repeat([]int64{int64(i)}, len(sent))
	}
	problems := 0
	for _, r := range got {
		var w, n int64
		if _, err := fmt.Sscanf(string(r.Value), `{"writer":%d,"n":%d}`, &w, &n); err != nil {
			t.Fatalf("%s: %v", r.Value, err)
		}
		if n != next[r.Topic][w] {
			if problems++; problems < 10 {
				t.Errorf("writer %d: topic %s has row %d, want %d", w, r.Topic, n, next[r.Topic][w])
			}
		}
		next[r.Topic][w] = n + int64(len(topics))
	}
	if int64(len(got)) != total(sent) || problems > 0 {
		t.Errorf("the topic has %d rows, want %d; %d are out of order", len(got), total(sent), problems)
	}
	t.Logf("%d rows", total(sent))
}
