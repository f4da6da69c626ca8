package postgres_test

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/run"
)

// A whole job that keeps a grouped sum over a table with the default replica identity, beside pg_recvlogical,
// which discards the same changes.
func BenchmarkCapturedSum(b *testing.B) {
	const rows, changes = 100_000, 1_000_000
	for _, size := range []int{5, 1000} {
		b.Run(fmt.Sprint("transaction=", size), func(b *testing.B) {
			server := servertest.StartPostgres(b)
			db, bucket := server.Database(b), b.TempDir()
			db.Exec("create table accounts (id int primary key, bank text, cents bigint)",
				fmt.Sprintf("insert into accounts select i, 'bank ' || i %% 1000, 0 from generate_series(0, %d) i", rows-1))
			catchUp := func() time.Duration {
				job, began := sabot.NewJob("sums"), time.Now()
				job.Source("accounts", postgres.Source{URL: db.URL, Table: "accounts", Publication: "sabot_accounts", Create: true}).KeyBy("bank").
					Aggregate("sums", sabot.Sum("cents").As("cents")).
					Sink("out", &postgres.Sink{URL: db.URL, Table: "sums", Key: []string{"bank"}, Create: true})
				if _, err := run.Run(b.Context(), job, run.Options{Bucket: bucket, UntilIdle: true}); err != nil {
					b.Fatal(err)
				}
				return time.Since(began)
			}
			catchUp()
			db.Exec("select pg_create_logical_replication_slot('drain', 'pgoutput')")
			var ours, theirs time.Duration
			for b.Loop() {
				db.Exec(fmt.Sprintf(`do $$ begin for i in 0..%d by %d loop
					update accounts set cents = cents + 1 where id >= i %% %d and id < i %% %[3]d + %[2]d; commit; end loop; end $$`,
					changes-1, size, rows), "checkpoint")
				drain := exec.Command(server.Program("pg_recvlogical"), "-d", db.URL, "-S", "drain", "--start", "-f", os.DevNull, "-F", "0",
					"-o", "proto_version=1", "-o", "publication_names=sabot_accounts", "-E", db.Rows("select pg_current_wal_lsn()")[0])
				began := time.Now()
				if out, err := drain.CombinedOutput(); err != nil {
					b.Fatalf("pg_recvlogical: %v: %s", err, out)
				}
				theirs += time.Since(began)
				ours += catchUp()
			}
			if got := db.Int("select sum(cents)::bigint from sums"); got != int64(b.N*changes) {
				b.Fatalf("the sum is %d, want %d", got, b.N*changes)
			}
			b.ReportMetric(float64(b.N*changes)/ours.Seconds(), "changes/s")
			b.ReportMetric(float64(b.N*changes)/theirs.Seconds(), "drained/s")
			b.ReportMetric(theirs.Seconds()/ours.Seconds(), "ratio")
		})
	}
}
