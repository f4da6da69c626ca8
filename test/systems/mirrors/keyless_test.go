package mirrors

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/run"
)

// While a job copies a table without a key, the table's changes wait in a spool, and the other tables advance.
func TestChangesDuringACopyWithoutAKey(t *testing.T) {
	t.Parallel() // The rig's time limit must not include the wait for this test's turn.
	r := newMirrorRig(t, servertest.StartPostgres(t))
	const sums = "select n % 3 as k, count(*) as lines, sum(n) as total from app.log group by 1"
	r.options, r.more = ", change_time_column = 'at'", "create materialized view beat as select max(id) from shop.a;"
	r.create("app.a")
	r.run()
	r.from.Exec("create table app.log as select i % 500 n from generate_series(1, 2000) i",
		"alter table app.log replica identity full")
	r.more += "create materialized view sums as " + strings.Replace(sums, "app.", "shop.", 1)

	isCopying := func(mark string) bool {
		for _, s := range r.Manifest().Sources {
			if len(s.Splits) > 0 && s.Splits[0].Id == "app.log" && strings.Contains(s.Splits[0].Position, mark) {
				return true
			}
		}
		return false
	}
	id := 10
	write := func(job *runtest.Process) {
		id++
		r.from.Exec(fmt.Sprintf(`insert into app.a values (%d); insert into app.log values (%[1]d), (-1);
			update app.log set n = n + 1000 where n = 500 - %[1]d;
			delete from app.log where ctid = (select min(ctid) from app.log where n = %[1]d)`, id))
		r.await(func() string { return mismatch(r.ask("set max_staleness = 0; table meters.beat"), fmt.Sprint(id)) }, job)
	}

	r.Opt.Rate = 50
	job := r.background(run.Run)
	r.await(func() string { return mismatch(fmt.Sprint(isCopying(`"copied"`)), "true") }, job)
	write(job)
	if !isCopying(`"copied"`) {
		t.Fatal("a fresh read has waited for the copy")
	}
	job.Kill() // The next run must ignore the committed spool.

	r.Opt.Rate = 1500
	job = r.background(run.Run)
	for isCopying(`"copying"`) {
		write(job)
	}
	want := strings.Join(sortedRows(r.from, sums), " ")
	r.await(func() string { return mismatch(r.ask("table meters.sums"), want) + r.differs("app.log") }, job)
}
