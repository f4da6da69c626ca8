package fanout_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// invokeWithFaults runs an invocation in real time. It is slow enough to fan out, and some of its
// tasks are killed or duplicated. It calls observe before each task.
func (r *rig) invokeWithFaults(observe func()) {
	r.Helper()
	tasks := &rig{TB: r.TB, bucket: r.bucket, options: r.options, define: r.define}
	r.options.Rate, r.options.CatchUp = 200, 6*time.Second
	defer func() { r.options = tasks.options }()
	var calls atomic.Int64
	res := r.invoke(tier.Timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
		r.mu.Lock()
		observe()
		r.mu.Unlock()
		switch calls.Add(1) % 7 {
		case 1:
			return faults["killed after an upload"](tasks, ctx, payload)
		case 4:
			return faults["duplicated"](tasks, ctx, payload)
		}
		return tasks.task(ctx, payload)
	})
	// On a busy machine, tasks may be slower than one function.
	failed := res.TaskError != nil && !strings.Contains(res.TaskError.Error(), "rows per second")
	if res.End != run.InvocationIdle || res.Tasks < 18 || failed {
		r.Errorf("the invocation ended as %q after %d tasks: %v", res.End, res.Tasks, res.TaskError)
	}
	r.checkBucket()
}

// bank records the answer after each transaction of the source, and the result after each
// transaction of the sink.
const bank = `
	create table accounts (id int primary key, branch int, cents int);
	create table result (branch int primary key, cents bigint);
	create table answers (state text);
	create table seen (state text);
	create procedure answer() language sql as $$ insert into answers
		select string_agg(q::text, '' order by q) from (select branch, sum(cents) from accounts group by 1) q $$;
	create function see() returns trigger language plpgsql as $$ begin
		insert into seen select string_agg(q::text, '' order by q) from result q; return null; end $$;
	create constraint trigger see after insert or update or delete on result initially deferred
		for each row execute function see();
	insert into accounts select i, i % 8, i from generate_series(1, 100) i;
	call answer()`

// Readers of the sink see only whole transactions, even if these span several tasks.
func TestPostgres(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	db.Exec(bank)
	r := newRig(t, workload{})
	r.define = func(job *sabot.Job) {
		job.Source("accounts", postgres.Source{URL: db.URL, Table: "accounts", Create: true}).
			KeyBy("branch").Aggregate("sums", sabot.Sum("cents").As("cents")).
			Sink("out", &postgres.Sink{URL: db.URL, Table: "result", Key: []string{"branch"}, Create: true})
	}
	r.options.Lanes = 2
	r.invoke(tier.Timeout, nil)
	for i := range 80 {
		change := fmt.Sprintf("update accounts set branch = id * %d %% 8, cents = cents + 1 where id <= 50", i)
		switch i {
		case 40: // after 2,100 rows
			change = "insert into accounts select i, i % 8, i from generate_series(101, 8100) i"
		case 60:
			change = "truncate accounts; insert into accounts select i, i % 7, i from generate_series(1, 100) i"
		}
		db.Exec(change + "; call answer(); select pg_sleep(0.02)") // the lag is estimated from commit times
	}
	confirmed, seen, partial := map[string]bool{}, map[int64]bool{}, false
	r.invokeWithFaults(func() {
		confirmed[db.Rows("select min(confirmed_flush_lsn) from pg_replication_slots")[0]] = true
		rows := checkpoint.RowsRead(r.manifest())
		partial = partial || (rows > 2100 && rows < 10_100)
		seen[db.Int("select count(distinct state) from seen")] = true
	})
	if len(confirmed) < 2 || len(seen) < 2 || !partial {
		t.Errorf("tasks have moved the slot %d times and published %d times; one began inside a transaction: %v",
			len(confirmed)-1, len(seen)-1, partial)
	}
	if torn := db.Rows("table seen except table answers"); len(torn) > 0 {
		t.Errorf("these results are not the answer after any transaction: %v", torn)
	}
	want := db.Rows("select branch, sum(cents) from accounts group by 1 order by 1")
	if got := db.Rows("table result order by 1"); !slices.Equal(got, want) {
		t.Errorf("the result is %v, want %v", got, want)
	}
}

// Each change is published once, and the changes of a key stay in order although tasks come and go.
func TestKafka(t *testing.T) {
	var broker servertest.SharedKafka
	t.Cleanup(broker.Stop)
	brokers := []string{broker.Get(t).Addr}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopics(t.Context(), 4, 1, nil, "in", "out"); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, workload{})
	r.input.rows = 750
	r.define = func(job *sabot.Job) {
		job.Source("clicks", kafka.Source{Brokers: brokers, Topic: "in", Group: "clicks", Like: spending{}}).
			KeyBy("user").Aggregate("totals", sabot.Sum("amount").As("spent")).
			KeyBy("spent").Aggregate("tally", sabot.Count().As("users")).Changes().
			Sink("out", &kafka.Sink{Brokers: brokers, Topic: "out", Key: []string{"spent"}})
	}
	var input []*kgo.Record
	for c := range r.input.all {
		value := fmt.Appendf(nil, `{"user": %d, "amount": %d}`, c.User, c.Amount)
		input = append(input, &kgo.Record{Topic: "in", Value: value})
	}
	if err := client.ProduceSync(t.Context(), input...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	committed := map[int64]bool{}
	r.invokeWithFaults(func() {
		offsets, _ := admin.FetchOffsets(t.Context(), "clicks") // the group may not exist yet
		committed[offsets["in"][0].At] = true
	})
	if len(committed) < 2 {
		t.Errorf("tasks have committed only these offsets: %v", committed)
	}

	got := map[int64]int64{}
	for _, record := range readAll(t, client, "out") {
		var row tally
		var op string
		_, err := fmt.Sscanf(string(record), `{"spent":%d,"users":%d,"op":%q}`, &row.Spent, &row.Users, &op)
		if err != nil {
			t.Fatalf("%s: %v", record, err)
		}
		switch old := got[row.Spent]; {
		case op == "insert" && old == 0:
			got[row.Spent] = row.Users
		case op == "delete" && old == row.Users:
			delete(got, row.Spent)
		default:
			t.Fatalf("%s follows a count of %d", record, old)
		}
	}
	r.workload = changelog
	if want := r.want(); !maps.Equal(got, want) {
		t.Errorf("users by amount:\n got %.500s\nwant %.500s", fmt.Sprint(got), fmt.Sprint(want))
	}
}

// readAll returns the committed values of the topic that client consumes. An open transaction makes
// it time out.
func readAll(t *testing.T, client *kgo.Client, topic string) (values [][]byte) {
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	left := ends[topic]
	maps.DeleteFunc(left, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("read up to %v: %v", left, err)
		}
		for record := range fetches.RecordsAll() {
			if !record.Attrs.IsControl() {
				values = append(values, record.Value)
			}
			if record.Offset+1 >= left[record.Partition].Offset {
				delete(left, record.Partition)
			}
		}
	}
	return values
}
