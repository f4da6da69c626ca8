package mysql_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	protocol "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/klauspost/compress/zstd"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// stopwatch adds up elapsed time, and the CPU time of this process.
type stopwatch struct{ elapsed, cpu time.Duration }

func (s *stopwatch) measure(f func()) {
	cpu := func() time.Duration {
		var usage syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // the arguments are valid
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	began, before := time.Now(), cpu()
	f()
	s.elapsed += time.Since(began)
	s.cpu += cpu() - before
}

// countingSink is a destination with a key that only counts its rows.
type countingSink struct {
	key  string
	rows *atomic.Int64
}

func (s countingSink) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Key: []string{s.key}, Ordered: true, Transactional: true, Truncates: true}
}

func (s countingSink) Publish(_ context.Context, out connectors.Output) error {
	for out.Rows.Next() {
		s.rows.Add(out.Rows.RecordBatch().NumRows())
	}
	return out.Rows.Err()
}

// Two whole jobs, a plain copy and a grouped sum, apply updates of a table with five columns.
// As a baseline, go-mysql decodes the same changes and discards them. Each ratio is a job's rate
// divided by the library's rate.
func BenchmarkChanges(b *testing.B) {
	const rows, changes = 100_000, 500_000
	for _, size := range []int{5, 1000} {
		b.Run(fmt.Sprint("transaction=", size), func(b *testing.B) {
			db := mySQL.Get(b).Database(b)
			db.Exec("create table accounts (id int primary key, bank int, name varchar(40), cents bigint, at "+
				"datetime(6))",
				"insert into accounts select i - 1, i % 1000, concat('customer ', i), 0, now(6) from "+series(rows),
				fmt.Sprintf(`create procedure pay() begin declare i int default 0; while i < %d do
					update accounts set cents = cents + 1 where id >= i %% %d and id < i %% %[2]d + %d;
					set i = i + %[3]d; end while; end`, changes, rows, size), "flush binary logs")
			source, published := mysql.Source{URL: db.URL + "?ssl-mode=disabled", Table: "accounts"}, &atomic.Int64{}
			buckets := map[string]string{"copy": b.TempDir(), "sum": b.TempDir()}
			catchUp := func(name string) {
				job := sabot.NewJob(name)
				accounts := job.Source("accounts", source)
				if name == "copy" {
					accounts.Sink("out", countingSink{"id", published})
				} else {
					accounts.KeyBy("bank").Aggregate("sums", sabot.Sum("cents").As("cents")).Sink("out",
						countingSink{"bank", published})
				}
				before := published.Load()
				_, err := run.Run(b.Context(), job, run.Options{Bucket: buckets[name], UntilIdle: true})
				if err != nil || published.Load() == before {
					b.Fatalf("the job has published %d rows, with the error %v", published.Load()-before, err)
				}
			}
			catchUp("copy")
			catchUp("sum")
			var library, copies, sums stopwatch
			for b.Loop() {
				executed := db.Rows("select @@gtid_executed")[0]
				db.Exec("call pay()")
				library.measure(func() { decode(b, db.Server, executed, changes) })
				copies.measure(func() { catchUp("copy") })
				sums.measure(func() { catchUp("sum") })
			}
			b.ReportMetric(float64(b.N*changes)/library.elapsed.Seconds(), "decoded/s")
			b.ReportMetric(float64(b.N*changes)/library.cpu.Seconds(), "decoded/cpu-s")
			for name, s := range map[string]stopwatch{"copy": copies, "sum": sums} {
				b.ReportMetric(library.elapsed.Seconds()/s.elapsed.Seconds(), name+"-ratio")
				b.ReportMetric(library.cpu.Seconds()/s.cpu.Seconds(), name+"-cpu-ratio")
			}
		})
	}
}

// decode reads updates from the binlog with the library's default settings.
func decode(b *testing.B, server *mysqltest.Server, after string, updates int) {
	syncer := replication.NewBinlogSyncer(replication.BinlogSyncerConfig{ServerID: 1000, Flavor: protocol.MySQLFlavor,
		Host: server.Addr, User: "root", DiscardGTIDSet: true, Logger: slog.New(slog.DiscardHandler)})
	defer syncer.Close()
	set, err := protocol.ParseMysqlGTIDSet(after)
	must(b, err)
	events, err := syncer.StartSyncGTID(set)
	must(b, err)
	for updates > 0 {
		e, err := events.GetEvent(b.Context())
		must(b, err)
		if rows, ok := e.Event.(*replication.RowsEvent); ok {
			updates -= len(rows.Rows) / 2
		}
	}
}

// The cost of a mirror's run does not grow with the number of its tables, and their positions stay
// small.
func TestManyTables(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		tables := tier.Scale(60, 1000)
		for i := range tables {
			columns := ""
			for c := range 11 {
				columns += fmt.Sprintf(", %s_%d %s", []string{"name", "status", "amount", "created"}[(i+c)%4],
					(i*7+c*c)%50*11+c,
					[]string{"varchar(255)", "int not null default 0", "decimal(12, 2)", "datetime(6)"}[(i+c)%4])
			}
			db.Exec(fmt.Sprintf("create table t%d (id int primary key%s)", i, columns),
				fmt.Sprintf("insert into t%d (id) values (1)", i))
		}
		f := followMirror(t, db)
		var first, next stopwatch
		first.measure(func() { must(t, f.catchUp()) })
		db.Exec("delete from t0")
		counter := func(name string) (n int) {
			fmt.Sscan(strings.TrimPrefix(db.Rows("show global status like '" + name + "'")[0], name+","), &n)
			return n
		}
		connections, queries := counter("Connections"), counter("Questions")
		next.measure(func() { must(t, f.catchUp()) })
		connections, queries = counter("Connections")-connections, counter("Questions")-queries
		var positions []byte
		for r := range slices.Values(f.tables) {
			positions = append(positions, r.Position...)
		}
		encoder, err := zstd.NewWriter(nil)
		must(t, err)
		size := len(encoder.EncodeAll(positions, nil))
		t.Logf("the copy took %v of CPU time, and one change %v, %d connections and %d queries; "+
			"the positions have %d bytes",
			first.cpu, next.cpu, connections, queries, size)
		if f.count() != tables-1 || connections > 4 || queries > 60 || size > 100*tables {
			t.Errorf("the tables have %d rows, or a figure is too high", f.count())
		}
	})
}
