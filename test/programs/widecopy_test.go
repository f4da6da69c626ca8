package programs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// BenchmarkWideCopy reports the CPU time of a first copy within 128 MiB, over the CPU time within 2 GiB.
// The view stores each of the 108 MB of values a second time, because any of them may become a maximum.
func BenchmarkWideCopy(b *testing.B) {
	db := servertest.StartPostgres(b).Database(b)
	b.Cleanup(db.DropSlots)
	db.Exec("create table docs (id bigint primary key, kind bigint, body text)", `insert into docs
		select i, i % 10, (select string_agg(md5(i || '-' || g), '') from generate_series(1, 56) g)
		from generate_series(1, 60000) i`, "analyze docs")
	script := fmt.Sprintf(`create table docs with (connector = 'postgres', url = '%s', table = 'docs', create = true);
		create materialized view last as select kind, max(body), count(*) as n from docs group by kind`, db.URL)
	copyWithin := func(memory string) time.Duration {
		defer db.DropSlots()
		j := &mirrorJob{b, db, b.TempDir()}
		if err := os.WriteFile(filepath.Join(j.dir, "shop.sql"), []byte(script), 0o600); err != nil {
			b.Fatal(err)
		}
		run := j.command("run", "shop.sql", "--until-idle", "--memory", memory)
		if out, err := run.CombinedOutput(); err != nil {
			b.Fatalf("%v\n%s", err, out)
		}
		out, err := j.command("sql", "--bucket", ".sabot", "--csv", "-c", "select sum(n) from shop.last").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "60000") {
			b.Fatalf("the view lacks rows: %v\n%s", err, out)
		}
		return run.ProcessState.UserTime() + run.ProcessState.SystemTime()
	}
	var small, large time.Duration
	for b.Loop() {
		small += copyWithin("128MiB")
		large += copyWithin("2GiB")
	}
	b.ReportMetric(small.Seconds()/float64(b.N), "cpu-s")
	b.ReportMetric(small.Seconds()/large.Seconds(), "ratio")
}
