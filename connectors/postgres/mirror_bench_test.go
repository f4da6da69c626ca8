//go:build linux

package postgres

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// CPUTimes runs a function, and returns the CPU time of this process and of the sessions that it
// has opened.
func CPUTimes(b *testing.B, db *servertest.Database, run func()) (ours, servers time.Duration) {
	self := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	postmaster := db.Int(`select split_part(pg_read_file('postmaster.pid'), e'\n', 1)::bigint`)
	// A process has the times of the children that it has waited for, in hundredths of a second.
	ended := func() time.Duration {
		tier.Wait(b, "the sessions to end", func() bool {
			return db.Int("select count(*) from pg_stat_activity where application_name like 'sabot%'") == 0
		})
		time.Sleep(100 * time.Millisecond) // nothing shows that the last one has been waited for
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", postmaster))
		if err != nil {
			b.Fatal(err)
		}
		fields := strings.Fields(string(stat))
		user, _ := strconv.Atoi(fields[15]) // the kernel writes numbers
		system, _ := strconv.Atoi(fields[16])
		return time.Duration(user+system) * 10 * time.Millisecond
	}
	servers, ours = -ended(), -self()
	run()
	ours += self()
	return ours, servers + ended()
}

// CopiedRows is the size of the tables in CopiedTables.
const CopiedRows = 1_000_000

// CopiedTables has the columns of the tables that the benchmarks copy, given the number i of a row.
var CopiedTables = map[string]string{
	"narrow": "i as id, i % 1000 as bank, i * 7::bigint as cents",
	"orders": `i::bigint as id, md5(i::text)::uuid as customer, 'order ' || i as note, (i / 100.0)::numeric(12, 2) as amount,
		timestamptz '2024-01-01' + i * interval '1.001 s' as placed, date '2024-01-01' + i % 999 as due, i % 2 = 0 as paid`,
}

// NewCopiedTable returns a database with the table t.
func NewCopiedTable(b *testing.B, name string) *servertest.Database {
	db := servertest.StartPostgres(b).Database(b)
	db.Exec(fmt.Sprintf("create unlogged table t as select %s from generate_series(1, %d) i", CopiedTables[name], CopiedRows),
		"alter table t set logged, add primary key (id)", "vacuum analyze t")
	return db
}

// The reader's CPU time for copying a table, compared with the server's CPU time for that copy and
// for a plain COPY TO.
func BenchmarkCopyTable(b *testing.B) {
	for name := range CopiedTables {
		b.Run(name, func(b *testing.B) {
			db := NewCopiedTable(b, name)
			_, plain := CPUTimes(b, db, func() {
				conn, err := database{url: db.URL}.dial(b.Context())
				if err != nil {
					b.Fatal(err)
				}
				defer closeNow(conn)
				if _, err := conn.PgConn().CopyTo(b.Context(), io.Discard, "copy t to stdout"); err != nil {
					b.Fatal(err)
				}
			})
			var ours, servers time.Duration
			for b.Loop() {
				m := newMirrorRigOn(b, db)
				m.maxRows, m.discards = 0, true
				reader, server := CPUTimes(b, db, func() {
					m.catchUp()
					m.stop()
				})
				ours, servers = ours+reader, servers+server
			}
			b.ReportMetric(float64(b.N*CopiedRows)/ours.Seconds(), "rows/cpu-s")
			b.ReportMetric(ours.Seconds()/servers.Seconds(), "ratio")
			b.ReportMetric(ours.Seconds()/float64(b.N)/plain.Seconds(), "ratio-to-COPY")
		})
	}
}

// A run that lists 1,000 tables, and reads one changed row.
func BenchmarkManyTables(b *testing.B) {
	p := servertest.StartPostgres(b)
	m := newMirrorRig(b, p, "alter system set log_connections = on", "select pg_reload_conf()", `do $$ begin for i in 1..1000 loop
		execute format('create table t%s (id bigint primary key, name text, n int, price numeric(9, 2), at timestamptz,
			ok bool, u uuid, note varchar(20)); insert into t%1$s (id) select generate_series(1, 100)', i);
		commit; end loop; end $$`)
	m.maxRows, m.discards = 0, true
	run := func() {
		m.catchUp()
		m.stop()
	}
	sessions := func() int { return strings.Count(p.Log(), "application_name=sabot") }
	first, firstServer := CPUTimes(b, m.Database, run)
	var ours, servers time.Duration
	before := sessions()
	for b.Loop() {
		m.Exec("update t500 set n = 1 where id = 1")
		reader, server := CPUTimes(b, m.Database, run)
		ours, servers = ours+reader, servers+server
	}
	var positions []byte
	for _, r := range m.tables {
		positions = append(positions, r.Position...)
	}
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(first.Seconds(), "first-cpu-s")
	b.ReportMetric(firstServer.Seconds(), "first-server-s")
	b.ReportMetric(ours.Seconds()/float64(b.N), "cpu-s")
	b.ReportMetric(servers.Seconds()/float64(b.N), "server-s")
	b.ReportMetric(float64(sessions()-before)/float64(b.N), "connections")
	b.ReportMetric(float64(len(positions))/1000, "positions-kB")
	b.ReportMetric(float64(len(encoder.EncodeAll(positions, nil)))/1000, "compressed-kB")
}
