package mysql_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const (
	accounts = 2000 // in each of two tables
	total    = 2 * accounts * 100
)

func openBank(db *session) {
	db.Exec("create table checking (id int primary key, cents bigint, transfers int)",
		"create table savings like checking",
		"insert into checking select i, 100, 0 from "+series(accounts), "insert into savings select * from checking")
}

// transfer moves money between the two tables on several connections, until stop is called.
func transfer(t *testing.T, db *session) (stop func()) {
	var writers sync.WaitGroup
	var stopped atomic.Bool
	for w := range 3 {
		s, random := db.Server.Session(t, db.Name), rand.New(rand.NewPCG(uint64(w), 0))
		writers.Go(func() {
			for !stopped.Load() {
				cents := random.IntN(100) - 50
				for _, statement := range []string{"begin",
					fmt.Sprintf("update checking set cents = cents - %d, transfers = transfers + 1 where id = %d",
						cents, 1+random.IntN(accounts)),
					fmt.Sprintf("update savings set cents = cents + %d where id = %d", cents, 1+random.IntN(accounts)),
					"commit"} {
					if _, err := s.Try(statement); err != nil {
						t.Errorf("%s: %v", statement, err)
						return
					}
				}
				time.Sleep(2 * time.Millisecond) // leaves the processors to the readers
			}
		})
	}
	stop = func() {
		stopped.Store(true)
		writers.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (f *follower) checkTotal() {
	f.t.Helper()
	sum := 0
	for _, r := range f.tables {
		for _, row := range r.rows {
			var cents int
			fmt.Sscan(row["cents"], &cents)
			sum += cents
		}
	}
	if sum != total {
		f.t.Fatalf("the total is %d, want %d", sum, total)
	}
}

// While a table gains a column, its other columns stay consistent with the other tables.
func TestRefreshIsConsistent(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		openBank(db)
		db.Exec("alter table checking add twice bigint as (2 * cents) stored invisible")
		f := follow(t, db, mysql.Source{}, "checking", "savings")
		r := f.tables[0]
		wide := r.Schema
		r.Schema = arrow.NewSchema(wide.Fields()[:wide.NumFields()-1], nil)
		f.expect()
		stop := transfer(t, db)
		r.Schema, r.Position = wide, r.Source.Capabilities().Capture.Refresh(r.Position, nil)
		f.maxRows = 100
		must(t, f.readUntil("a chunk", func() bool { return strings.Contains(string(r.Position), "after") }))
		f.stop()
		must(t, f.readUntil("the refresh", func() bool {
			if !f.reader.InTransaction() {
				f.checkTotal()
			}
			return !r.isCopying()
		}))
		stop()
		f.expect()
		if r.truncations > 0 {
			t.Error("the table was copied again")
		}
	})
}

// monitor polls the server's status until the test ends. On MariaDB, each such query overwrites the
// Binlog_snapshot_position that another session may be reading.
func monitor(t *testing.T, db *session) {
	var poller sync.WaitGroup
	s := db.Server.Session(t, "")
	poller.Go(func() {
		for t.Context().Err() == nil {
			if _, err := s.Try("show global status like 'Uptime'"); err != nil {
				t.Error(err)
				return
			}
		}
	})
	t.Cleanup(poller.Wait)
}

// Under concurrent writers and monitors, no copy loses a change, and none ends in a state that the
// database never had.
func TestCopiesAreConsistent(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		openBank(db)
		stop := transfer(t, db)
		monitor(t, db)
		monitor(t, db)
		var f *follower
		for range 8 {
			f = follow(t, db, mysql.Source{}, "checking", "savings")
			f.maxRows = 200
			states := 0
			must(t, f.readUntil("three states", func() bool {
				if f.reader.InTransaction() || f.tables[0].isCopying() || f.tables[1].isCopying() {
					return false
				}
				f.checkTotal()
				states++
				return states == 3
			}))
			f.stop()
		}
		stop()
		f.expect()
	})
}

type bankParams struct {
	URL    string `help:"Database."`
	Totals string `help:"File to which each published total is appended."`
}

func bankJob(p bankParams) *sabot.Job {
	job := sabot.NewJob("bank")
	table := func(name string) *sabot.Stream { return job.Source(name, mysql.Source{URL: p.URL, Table: name}) }
	table("checking").KeyBy("id").Join("both", table("savings").KeyBy("id"), sabot.Columns(
		sabot.Col("checking.id").Mod(1).As("bank"), sabot.Col("checking.transfers").As("transfers"),
		sabot.Col("checking.cents").Add(sabot.Col("savings.cents")).As("cents"))).
		KeyBy("bank").Aggregate("sums", sabot.Sum("cents").As("cents"), sabot.Sum("transfers").As("transfers")).
		Sink("totals", totalsFile(p.Totals))
	return job
}

// totalsFile is a sink that appends the last row of each output to a file.
type totalsFile string

func (f totalsFile) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Location: string(f), Key: []string{"bank"}, Ordered: true, Transactional: true,
		Truncates: true, RollBytes: 1}
}

func (f totalsFile) Publish(_ context.Context, out connectors.Output) error {
	var line string
	for out.Rows.Next() {
		if rows := out.Rows.RecordBatch(); rows.NumRows() > 0 {
			last := func(name string) string {
				return rows.Column(rows.Schema().FieldIndices(name)[0]).ValueStr(int(rows.NumRows()) - 1)
			}
			line = last("cents") + "," + last("transfers") + "\n"
		}
	}
	file, err := os.OpenFile(string(f), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.WriteString(line)
	return err
}

// A job never publishes a wrong total, although it is killed and a replica takes over under it. A
// reader that has seen transactions which the replica lacks stops, and one that was copying starts
// over.
func TestTransfersThroughKillsAndFailover(t *testing.T) {
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		first, second := kind.Start(t), kind.Start(t)
		second.Replicate(t, first)
		var primary atomic.Pointer[mysqltest.Server]
		primary.Store(first)
		db := first.Database(t)
		endpoint := proxy.Route(t, func() string { return primary.Load().Addr }, nil)
		db.URL = "mysql://root@" + endpoint.Addr + "/" + db.Name
		promoted := second.Session(t, db.Name)
		promoted.URL = db.URL
		openBank(db)

		totals := filepath.Join(t.TempDir(), "totals")
		published := func() []string {
			text, _ := os.ReadFile(totals) // it may not exist yet
			return strings.Fields(string(text))
		}
		awaitMore := func(int) {
			before := len(published())
			tier.Wait(t, "another total", func() bool { return len(published()) > before })
		}
		state := func(s *session) string {
			rows, _ := s.Try(fmt.Sprintf("select %d, sum(transfers) from checking",
				total)) // a replica may lack the table
			return strings.Join(rows, "")
		}
		awaitAll := func(s *session) {
			tier.Wait(t, "the last total", func() bool {
				return strings.HasSuffix(strings.Join(published(), " "),
					state(s))
			})
		}
		job := conntest.NewChaosJob(t, "bank", "--url", db.URL, "--totals", totals)
		stop := transfer(t, db)
		job.InjectFaults(func(kill int) {
			if kill%2 == 1 {
				awaitMore(kill)
			}
		})
		process := job.Start()
		defer func() { job.Kill(process) }()
		awaitMore(0)
		stop()
		awaitAll(db)
		tier.Wait(t, "the replica", func() bool { return state(promoted) == state(db) })

		// Only these two readers see the primary's last transaction: one in the log, and one in a
		// chunk.
		job.Kill(process)
		promoted.Exec("stop replica")
		ahead, copier := follow(t, db, mysql.Source{}, "checking"), follow(t, db, mysql.Source{}, "savings")
		copier.maxRows = 10
		must(t, copier.readUntil("a chunk", func() bool { return copier.count() > 0 }))
		copier.stop()
		db.Exec("update savings set transfers = -1")
		must(t, copier.readUntil("a lost "+
			"row", func() bool { return strings.Contains(strings.Join(copier.tables[0].lines(), " "), ",-1") }))
		copier.stop()
		ahead.expect()

		first.Stop()
		process = job.Start() // it must wait for the new primary
		primary.Store(second)
		stop = transfer(t, promoted)
		awaitMore(0)
		job.Kill(process)
		process = job.Start()
		stop()
		awaitAll(promoted)
		for _, line := range published() {
			if !strings.HasPrefix(line, fmt.Sprint(total, ",")) {
				t.Errorf("the job has published %s, want a total of %d", line, total)
			}
		}
		ahead.db, copier.db, copier.maxRows = promoted, promoted, 0
		ahead.stops("another history", "--resnapshot checking")
		copier.expect()
	})
}
