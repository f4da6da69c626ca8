package servers

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/released"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	postgres servertest.SharedPostgres
	kafka    servertest.SharedKafka
)

func TestMain(m *testing.M) {
	defer postgres.Stop()
	defer kafka.Stop()
	m.Run()
}

// upgrade is one folder, in which both versions run the job in job.sql.
type upgrade struct {
	t            *testing.T
	old, current programtest.Folder
}

func newUpgrade(t *testing.T, env ...string) upgrade {
	old := programtest.Folder{T: t, Dir: t.TempDir(), Program: released.Program(t), Env: env}
	current := old
	current.Program = programtest.Path(t, "cmd/sabot")
	return upgrade{t, old, current}
}

// killUnderLoad runs the last release, and keeps changing its input. It kills the release once that has
// reached each of the milestones in turn, and then changes the input some more.
func (u upgrade) killUnderLoad(change func(), milestones ...func() bool) {
	u.t.Helper()
	job := u.old.Start("run", "job.sql", "--checkpoint=200ms")
	for i, isReached := range milestones {
		changes := 0
		job.Await(fmt.Sprint("milestone ", i+1, " of the last release"), func() bool {
			change()
			changes++
			return changes%10 == 0 && isReached() // A query may cost a process.
		})
	}
	change()
	job.Kill()
	for range 10 {
		change()
	}
}

// resume runs today's program until it is idle. An unchanged job needs no flag, and gets no warning.
func (u upgrade) resume() {
	u.t.Helper()
	result := u.current.Try("run", "job.sql", "--until-idle")
	printed := result.Stdout + result.Stderr
	hasWarned := strings.Contains(strings.ToLower(printed), "warn")
	if result.Code != 0 || hasWarned || strings.Contains(printed, "changed graph") {
		u.t.Fatalf("the job does not simply resume (exit code %d):\n%s", result.Code, printed)
	}
	u.current.Run("fsck")
}

// rowsOf returns the rows of a query in the bucket as a version reads them, or none if it fails.
func rowsOf(version programtest.Folder, query string) []string {
	return strings.Fields(version.Try("sql", "--csv", "-c", query).Stdout)
}

// expect fails the test unless two lists have the same rows, in any order.
func (u upgrade) expect(what string, got, want []string) {
	u.t.Helper()
	if len(want) == 0 {
		u.t.Errorf("%s: the test expects no rows", what)
	}
	if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got))); diff != "" {
		u.t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// expectView is like expect for a query in the bucket.
func (u upgrade) expectView(query string, want []string) {
	u.t.Helper()
	u.expect(query, strings.Fields(u.current.Run("sql", "--csv", "-c", query))[1:], want)
}

// expectLake is like expect for an Iceberg table, as both DuckDB and pyiceberg read it.
func (u upgrade) expectLake(table string, columns []string, want []string) {
	u.t.Helper()
	const script = "test/systems/mirrors/testdata/lake.py"
	python := tier.Find("SABOT_ICEBERG_READERS", "iceberg/bin/python")
	if python == "" {
		u.t.Fatal("run make iceberg-readers, or set SABOT_ICEBERG_READERS to a Python with its packages")
	}
	testcache.Files(u.t, script)
	folder := filepath.Join(u.current.Dir, table)
	query := "select concat_ws(',', " + strings.Join(columns, ", ") + ") from t"
	queries, err := json.Marshal(map[string]string{folder: query})
	must(u.t, err)
	cmd := exec.CommandContext(u.t.Context(), python, filepath.Join(tier.Root(), script))
	cmd.Stdin = strings.NewReader(string(queries))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	must(u.t, err)
	var rows map[string]map[string][]string
	must(u.t, json.Unmarshal(out, &rows))
	for _, reader := range []string{"DuckDB", "pyiceberg"} {
		u.expect(table+" in "+reader, rows[folder][reader], want)
	}
}

var topicCount atomic.Int64

// newTopic returns a name that no earlier run of a test has used on the shared broker.
func newTopic(prefix string) string { return fmt.Sprint(prefix, topicCount.Add(1)) }

func kafkaClient(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(kafka.Get(t).Addr))...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// committedRecords returns the records of a topic that no producer writes to any more.
func committedRecords(t *testing.T, topic string) (records []*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	client := kafkaClient(t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords())

	// The broker writes the markers of a transaction after it has confirmed the commit.
	var ends kadm.ListedOffsets
	tier.Wait(t, "the transactions in "+topic+" to end", func() bool {
		stable, err := kadm.NewClient(client).ListCommittedOffsets(ctx, topic)
		must(t, err)
		ends, err = kadm.NewClient(client).ListEndOffsets(ctx, topic)
		must(t, err)
		return cmp.Equal(stable.Offsets(), ends.Offsets())
	})
	remaining := map[int32]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		must(t, end.Err)
		if end.Offset > 0 {
			remaining[end.Partition] = end.Offset
		}
	})
	for len(remaining) > 0 {
		fetches := client.PollFetches(ctx)
		must(t, fetches.Err())
		for _, r := range fetches.Records() {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			if r.Offset+1 == remaining[r.Partition] {
				delete(remaining, r.Partition)
			}
		}
	}
	return records
}

// order is a row of the table orders, or a message.
type order struct{ ID, Store, Cents int }

func (o order) String() string { return fmt.Sprintf("%d,%d,%d", o.ID, o.Store, o.Cents) }

func decodeOrder(t *testing.T, message []byte) (o order) {
	t.Helper()
	must(t, json.Unmarshal(message, &o))
	return o
}

// initialOrders is the size of the table orders. A new copy would read far more rows than the changes do.
const initialOrders = 20_000

// application changes the tables orders and stores, in SQL that PostgreSQL and MySQL share.
type application struct {
	exec   func(...string)
	random *rand.Rand
	lastID int
}

func newApplication(exec func(...string)) *application {
	a := &application{exec: exec, random: rand.New(rand.NewPCG(1, 2)), lastID: initialOrders}
	var orders []string
	for id := 1; id <= initialOrders; id++ {
		orders = append(orders, fmt.Sprintf("(%v)", order{id, id % 4, id % 1000}))
	}
	exec("create table stores (id int primary key, region varchar(10))",
		"create table orders (id int primary key, store int, cents int)",
		"insert into stores values (0, 'north'), (1, 'north'), (2, 'south'), (3, 'west')",
		"insert into orders values "+strings.Join(orders, ", "))
	return a
}

// change commits an insert, two updates and a delete.
func (a *application) change() {
	a.lastID++
	a.exec("begin",
		fmt.Sprintf("insert into orders values (%v)", order{a.lastID, a.random.IntN(4), a.random.IntN(1000)}),
		fmt.Sprintf("update orders set cents = cents + 1 where id = %d", a.random.IntN(a.lastID)),
		fmt.Sprintf("update stores set region = 'region%d' where id = 3", a.random.IntN(3)),
		fmt.Sprintf("delete from orders where id = %d", a.random.IntN(initialOrders)),
		"commit")
}

// milestones returns the conditions that a version has copied the table, and has then followed changes
// that were made after the copy. The function hasID reports whether a result has an order with this id.
func (a *application) milestones(hasID func(id int) bool) []func() bool {
	later := 0
	isCopied := func() bool {
		later = a.lastID + 5
		return hasID(initialOrders + 1)
	}
	return []func() bool{isCopied, func() bool { return hasID(later) }}
}

// expectNoCopy fails the test if the resumed job has read a large part of the table orders. The counts
// are those of the database, after each version. That of the last release shows that they include copies.
func (u upgrade) expectNoCopy(afterRelease, afterResume int64) {
	u.t.Helper()
	if afterRelease < initialOrders {
		u.t.Errorf("the database has counted only %d rows of the first copy", afterRelease)
	}
	if read := afterResume - afterRelease; read > initialOrders/10 {
		u.t.Errorf("the resumed job has read %d rows of a table with %d", read, initialOrders)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
