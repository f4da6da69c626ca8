package mirrors

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/internal/testutil/harm"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/test/systems/captured"
)

// Mirrors to PostgreSQL, Iceberg and Kafka, and a query, follow random writes with cascades over several
// levels, tables without keys and XA transactions, while their processes are killed. The job does
// no harm to its source, as package harm judges it.
func TestMirrorsThroughRandomCascades(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for i := range uint64(*mirrorHistories) {
		seed := uint64(*runtest.FirstSeed) + i
		for _, server := range []string{"mysql", "mariadb"} {
			for _, mode := range modes {
				t.Run(fmt.Sprint("history ", seed, " ", server, " ", mode), func(t *testing.T) {
					if server != "mysql" || (mode != "cluster" && mode != "clients") {
						tier.Full(t)
					}
					t.Parallel()
					newCascadeTrial(t, server, seed, mode).play()
				})
			}
		}
	}
}

// cascadeTrial is one random history of captured.Family.
type cascadeTrial struct {
	*deployment
	source       *mysqltest.Session
	lake, broker string   // empty in the mode clients
	clients      *clients // nil in the other modes
}

var familyColumns = map[string][]string{
	"a": {"id", "n"}, "b": {"id", "a", "n"}, "c": {"id", "b", "a", "n"}, "moved": {"a", "id", "n"},
	"tree": {"id", "a", "n"}, "bag": {"id", "a", "n"}, "kept": {"id", "a", "n"},
}

// pairsQuery joins a child with a table without a key. It takes the prefix of the tables' names.
const pairsQuery = "select b.a, count(*) n from %[1]sb b join %[1]skept k on k.a = b.a group by b.a"

func newCascadeTrial(t *testing.T, server string, seed uint64, mode string) *cascadeTrial {
	db := sharedServers[server].Borrow(t).Database(t)
	r := newMySQLRig(t, server, db)
	r.url = asJob(db.URL)
	c := &cascadeTrial{deployment: newDeployment(r, seed, mode), source: db}
	r.more = fmt.Sprintf(`create table pairs (primary key (a)) with (connector = 'postgres', url = '%s', table = 'pairs',
		create = true); insert into pairs `, r.to.URL) + fmt.Sprintf(pairsQuery, "shop.")
	if mode == "clients" {
		c.addClients()
	} else {
		c.addLakeAndTopics()
	}
	r.Opt.Checkpoint, r.Opt.Lanes = 200*time.Millisecond, 1+c.r.IntN(2)
	c.judge = harm.WatchMySQL(t, db.Server, harm.DefaultLimits)
	return c
}

func (c *cascadeTrial) addLakeAndTopics() {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DefaultNumPartitions(2))
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(kafka.Close)
	c.lake, c.broker = c.T.TempDir(), kafka.ListenAddrs()[0]
	c.more = c.mirror("lake", fmt.Sprintf("connector = 'iceberg', url = '%s/{table}', roll_age = '200ms'", c.lake)) +
		c.mirror("events", fmt.Sprintf("connector = 'kafka', brokers = '%s', topic = '{table}'", c.broker)) + c.more
}

func (c *cascadeTrial) addClients() {
	side := c.source.Server.Session(c.T, c.schema)
	c.T.Cleanup(func() { side.Exec("drop table big") }) // Later histories use the server too.
	c.options = fmt.Sprintf(", exclude = array['%s.big', '%[1]s.beat']", c.schema)
	side.Exec("create table big (id int primary key, n int, filler text as (repeat('x', 2100)) virtual)",
		"insert into big (id, n) values (1, 1)", "set sql_log_bin = 0")
	for rows := 1; rows < bigRows; rows *= 2 {
		side.Exec(fmt.Sprintf("insert into big (id, n) select id + %d, n + %[1]d from big", rows))
	}
	side.Exec("set sql_log_bin = 1")
	c.clients = &clients{source: fmt.Sprintf("connector = 'mysql', url = '%s'", c.url), schema: side.Name,
		write: func(statement string) { side.Exec(statement) }, migrations: []string{
			"alter table {t} add {new} int",
			"alter table {t} alter n set default 1",
			"create index {new} on {t} (id)",
			"optimize table {t}",
		}}
	c.clients.addTo(c.deployment)
}

func (c *cascadeTrial) play() {
	c.source.Exec(captured.Family...)
	for range 1000 {
		_, _ = c.source.Try(captured.FamilyStatement(c.r)) // many violate a constraint
	}
	for left := c.rounds(); left > 0; left-- {
		stop := c.write()
		if c.processes == nil { // the first copy runs under writes
			c.start()
		}
		for i := range 8 {
			c.disturb()
			if i%4 == 0 {
				c.maintain()
			}
		}
		stop()
		c.converge(c.difference)
		c.clients.act(left)
	}
	c.expectNoHarm()
	c.kill()
	c.Fsck()
}

// maintain runs a statement that needs a table for itself, but changes no row.
func (c *cascadeTrial) maintain() {
	tables := slices.Sorted(maps.Keys(familyColumns))
	statements := []string{"optimize table %s", "analyze table %s", "alter table %s alter n set default 1"}
	statement := fmt.Sprintf(statements[c.r.IntN(len(statements))], tables[c.r.IntN(len(tables))])
	c.T.Log(statement)
	_, _ = c.source.Try(statement) // It may deadlock with the writers.
	c.restarts++
}

// write changes the tables in two sessions until stop is called.
func (c *cascadeTrial) write() (stop func()) {
	ctx, cancel := context.WithCancel(c.Ctx)
	var writers sync.WaitGroup
	for range 2 {
		app, r := c.source.Server.Session(c.T, c.source.Name), rand.New(rand.NewPCG(c.r.Uint64(), 0))
		writers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) { // a pace, not a wait
				captured.WriteFamily(app.Try, r, fmt.Sprintf("'%s.%d'", c.source.Name, r.Uint64()))
			}
		})
	}
	stop = func() {
		cancel()
		writers.Wait()
	}
	c.T.Cleanup(stop)
	return stop
}

// sourceRows is like rowsQuery, and returns the sorted rows.
func (c *cascadeTrial) sourceRows(from string, columns []string) []string {
	values := "coalesce(" + strings.Join(columns, ", '~'), coalesce(") + ", '~')"
	return slices.Sorted(slices.Values(c.source.Rows("select concat_ws('|', " + values + ") from " + from)))
}

func (c *cascadeTrial) difference() string {
	differs := func(table string, columns, want []string) string {
		if len(columnsOf(c.to, table)) == 0 {
			return table + " does not exist"
		}
		if got := sortedRows(c.to, rowsQuery(table, columns)); !slices.Equal(got, want) {
			return fmt.Sprintf("%s has the rows\n%q, want\n%q", table, got, want)
		}
		return ""
	}
	pairs := []string{"a", "n"}
	if d := differs("pairs", pairs, c.sourceRows("("+fmt.Sprintf(pairsQuery, "")+") p", pairs)); d != "" {
		return d
	}
	queries, wants := map[string]string{}, map[string][]string{}
	for table, columns := range familyColumns {
		want := c.sourceRows(table, columns)
		if d := differs("app."+table, columns, want); d != "" {
			return d
		}
		if c.lake == "" {
			continue
		}
		if got := c.topicRows(table, columns); !slices.Equal(got, want) {
			return fmt.Sprintf("the topic %s has the rows\n%q, want\n%q", table, got, want)
		}
		queries[c.lake+"/"+table], wants[c.lake+"/"+table] = rowsQuery("t", columns), want
	}
	if c.lake == "" {
		return ""
	}
	if !c.lakeIsIdle() { // its readers take seconds to start
		return "the lake has changes to publish"
	}
	return c.lakeDiffers(queries, wants)
}

// topicRows returns the last value of each key of a topic, like sourceRows.
func (c *cascadeTrial) topicRows(topic string, columns []string) (rows []string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.broker), kgo.ConsumeTopics(topic), kgo.KeepControlRecords(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		c.T.Fatal(err)
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListCommittedOffsets(c.Ctx, topic)
	if err != nil || ends.Error() != nil { // the job has yet to create it
		return []string{fmt.Sprint(err, ends.Error())}
	}
	left, latest := map[int32]int64{}, map[string][]byte{}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			left[end.Partition] = end.Offset
		}
	})
	for len(left) > 0 && c.Ctx.Err() == nil {
		client.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				latest[string(r.Key)] = r.Value
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
	for _, value := range latest {
		if value == nil {
			continue
		}
		var row map[string]*json.Number
		if err := json.Unmarshal(value, &row); err != nil {
			c.T.Fatal(err)
		}
		values := slices.Repeat([]string{"~"}, len(columns))
		for i, name := range columns {
			if row[name] != nil {
				values[i] = row[name].String()
			}
		}
		rows = append(rows, strings.Join(values, "|"))
	}
	slices.Sort(rows)
	return rows
}
