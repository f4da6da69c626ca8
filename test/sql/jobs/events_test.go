package jobs_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const (
	eventsTable = `create table events (at timestamptz, id int, watermark for at as at)
		with (connector = 'file', url = 'e*.csv', watch = '20ms');`
	outTable = "create table out with (connector = 'file', url = 'out', format = 'parquet');"
)

// writeEvents writes rows such as 10:00,1, with times on the day before the clock of synctest starts.
func writeEvents(t *testing.T, file int, rows ...string) {
	text := "at,id\n"
	for _, row := range rows {
		text += "1999-12-31T" + row[:5] + ":00Z" + row[5:] + "\n"
	}
	write(t, "next", text)
	if err := os.Rename("next", fmt.Sprintf("e%d.csv", file)); err != nil {
		t.Fatal(err)
	}
}

// expectOut compares a text expression over the rows of outTable, in sorted order.
func expectOut(t *testing.T, value, want string) {
	t.Helper()
	lines := answer(t, fmt.Sprintf(`select %s as "~" from 'out/*.parquet'`, value))
	if got := strings.Join(strings.Fields(strings.Join(lines, "")), " "); got != want+" ~" {
		t.Fatalf("the sink has %q, want %q", got, want)
	}
}

func TestLookupsInACapturedTableAcrossRunsAndEdits(t *testing.T) {
	db, script := withOrders(t, "3000")
	// The edit reads the stored rows, which must first gain the column units.
	script += eventsTable + outTable + `insert into out select e.id, units from events e
		left join orders for system_time as of proctime() o on o.id = e.id and units > 0;`
	const value = "concat(id, ':', units)"
	writeEvents(t, 1, "10:00,1", "10:00,3000", "10:00,0", "10:00,")
	play(t, script)
	expectOut(t, value, "0: 1:2 3000:2 :")

	db.Exec("update orders set units = 5; delete from orders where id = 1")
	writeEvents(t, 2, "10:01,1", "10:01,3000")
	play(t, script)
	expectOut(t, value, "0: 1: 1:2 3000:2 3000:5 :")

	// The stream continues, and the new lookup needs yet another column.
	script = strings.Replace(script, "e.id, units", "e.id, length(note) units", 1)
	writeEvents(t, 3, "10:02,2")
	play(t, script)
	expectOut(t, value, "0: 1: 1:2 2:5000 3000:2 3000:5 :")

	play(t, script+`create materialized view shares as select id, s from events
		join total for system_time as of proctime() on id > 2`)
	expect(t, "shares", "id s", "3000,2999 3000,2999")
}

// Each update moves a retraction and an insert through two shuffles. No event may fall between them, or
// precede the snapshot, although both tables have the same change log.
func TestLookupsSeeWholeTransactions(t *testing.T) {
	db, _ := withOrders(t, "200")
	t.Chdir(t.TempDir())
	db.Exec("create table clicks (n serial primary key, id int); insert into clicks (id) select id from orders")
	options := fmt.Sprintf("connector = 'postgres', create = true, slot = 'clicks_%d', url = '%s'",
		time.Now().UnixNano(), db.URL)
	script := strings.ReplaceAll(`create table clicks with (OPTIONS, table = 'clicks', inserts_only = true);
		create table orders with (OPTIONS, table = 'orders');
		create view sums as select id % 2 k, sum(cents) s from orders group by 1;
		create materialized view seen as select s, count(*) n from clicks
			left join sums for system_time as of proctime() on k = id % 2 group by s`, "OPTIONS", options)
	if err := playSlowly(t, script, nil); err != nil {
		t.Fatal(err)
	}
	expect(t, "seen", "s n", "100,200")
	defer launch(t, script, 0)()
	for range 20 {
		db.Exec(`update orders set cents = cents + 1 where id <= 100; insert into clicks (id) values (1), (2);
			update orders set cents = cents - 1 where id > 100`)
	}
	await(t, "seen", "s n", "100,240")
}

// playSlowly is like play, but takes many checkpoints. If tasks is not nil, the job fans out and counts them.
func playSlowly(t *testing.T, script string, tasks *atomic.Int64) error {
	job := func() *sabot.Job { return sqljob.Parse("shop.sql", script, nil, postgres.Connector()) }
	o := run.Options{Bucket: "state", Lanes: 2, Partitions: 8, Rate: 1000, Checkpoint: 50 * time.Millisecond,
		Log: slog.New(slog.DiscardHandler)}
	if tasks == nil {
		o.UntilIdle = true
		_, err := run.Run(t.Context(), job(), o)
		return err
	}
	o.MaxWorkers, o.CatchUp, o.Rate, o.Checkpoint, o.TakeOver = 3, time.Second, 50, 400*time.Millisecond, true
	invocation := o
	invocation.InvokeTask = func(ctx context.Context, payload []byte) ([]byte, error) {
		tasks.Add(1)
		return run.Task(ctx, job(), o, payload)
	}
	_, err := run.Invoke(t.Context(), job(), invocation)
	return err
}

func TestALookupFollowsAnEditOfItsView(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = eventsTable + outTable + `create table u (n int) with (connector = 'file', url = 'u*.csv', watch = '1s');
		create materialized view v as select AGGREGATE(n) n from u;
		insert into out select id, n from events join v for system_time as of proctime() on true`
	write(t, "u.csv", "n\n3\n4\n")
	for i, aggregate := range []string{"min", "max"} {
		writeEvents(t, i, fmt.Sprint("10:00,", i))
		play(t, strings.Replace(script, "AGGREGATE", aggregate, 1))
	}
	expectOut(t, "concat(id, ':', n)", "0:3 1:4")
}

func TestAnEditedFilterKeepsOpenSessions(t *testing.T) {
	_, script := withOrders(t, "3")
	script += eventsTable + outTable + `insert into out select id, n from (
			select id, count(*) n from session(events, '1 hour', partition => id) where id > 0 group by id, window_end
		) s join orders for system_time as of proctime() using (id) where `
	edited := script + "n > 1 and units = 2"
	writeEvents(t, 1, "10:00,2", "10:00,3")
	play(t, edited)
	play(t, script+"n > 5 and units = 1")
	writeEvents(t, 2, "10:10,2", "12:00,1")
	play(t, edited)
	expectOut(t, "concat(id, ':', n)", "2:2")

	writeEvents(t, 3, "12:10,2")
	play(t, edited)
	writeEvents(t, 4, "12:20,2", "14:00,1")
	play(t, strings.Replace(edited, "id > 0", "id > 1", 1)) // this filter comes before the sessions
	writeEvents(t, 5, "16:00,2")
	play(t, strings.Replace(edited, "id > 0", "id > 1", 1))
	expectOut(t, "concat(id, ':', n)", "2:2 2:2")
}

func TestAStreamWaitsForItsTable(t *testing.T) {
	tier.Integration(t)
	const script = eventsTable + outTable + `create table u (id int) with (connector = 'file', url = 'u*.csv', watch = '1s');
		create view sizes as select id, count(*) n from u group by id;
		insert into out select window_start, sum(n)::int n from tumble(events, '1 minute')
			join sizes for system_time as of proctime() using (id) group by 1`
	for name, tasks := range map[string]*atomic.Int64{"one worker": nil, "several": new(atomic.Int64)} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			synctest.Test(t, func(t *testing.T) {
				for round := range 2 {
					for file := range 4 {
						write(t, fmt.Sprintf("u%d%d.csv", round, file), "id\n"+strings.Repeat("1\n2\n", 50))
					}
					writeEvents(t, round, fmt.Sprintf("1%d:00,1", round), fmt.Sprintf("1%d:00,2", round),
						fmt.Sprintf("1%d:01,3", round))
					if err := playSlowly(t, script, tasks); err != nil {
						t.Fatal(err)
					}
				}
			})
			expectOut(t, "n", "400 800")
			if tasks != nil && tasks.Load() == 0 {
				t.Error("the job has not fanned out")
			}
		})
	}
}

func TestAFunnelIsFinalAnHourAfterItsFirstStep(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = eventsTable + outTable + `insert into out select a.at, count(b.at) b, count(c.at) c from events a
		left join events b on b.id = a.id + 1 and b.at > a.at and b.at <= a.at + interval '1 hour'
		left join events c on c.id = a.id + 2 and c.at > b.at and c.at <= a.at + interval '1 hour'
		where a.id % 10 = 0 group by a.id, a.at`
	for i, rows := range []string{"10:00,10 10:00,20 10:00,30", "10:30,11 10:30,21", "11:00,5", "11:00,12", "11:01,22"} {
		writeEvents(t, i, strings.Fields(rows)...)
		play(t, script)
	}
	expectOut(t, "concat(b, c)", "00 10 11")
}

func TestLateRowsCorrectAWindowOrGoToATable(t *testing.T) {
	for windows, want := range map[string]string{
		"tumble(events, '30 minutes'":  "10:00,5 10:30,2 12:00,100",
		"session(events, '30 minutes'": "10:00,7 12:00,100",
	} {
		t.Run(windows[:6], func(t *testing.T) {
			t.Chdir(t.TempDir())
			script := eventsTable + outTable + `create materialized view v as
				select to_char(window_start, 'HH24:MI') w, sum(id * 1)::int s
				from ` + windows + `, lateness => '2 hours', late => out) group by window_start;
				create materialized view total as select sum(s)::int s from v`
			writeEvents(t, 1, "10:00,1", "10:50,2", "12:00,100")
			play(t, script)
			writeEvents(t, 2, "10:25,4", "08:00,8")
			play(t, script)
			expect(t, "v", "w s", want)
			expect(t, "total", "s", "107")
			expectOut(t, "concat(at::time, '/', id)", "08:00:00/8")
		})
	}
}

func TestCalendarWindowsEqualDateTrunc(t *testing.T) {
	const rows = `(select timestamptz '2025-01-01' + i * interval '211 minutes' as at from generate_series(0, 3000) i)`
	for _, unit := range []string{"day", "month"} {
		t.Chdir(t.TempDir())
		answer(t, "copy "+rows+" to 'in.parquet'")
		const table = "create table t (watermark for at as at) with (connector = 'file', url = 'in.parquet');"
		truncated := "select date_trunc('" + unit + "', at, 'Europe/Berlin') s, count(*) from t group by 1"
		windows := "select window_start s, count(*) from tumble(t, '1 " + unit + "', time_zone => 'Europe/Berlin') group by 1"
		want := answer(t, table+truncated)
		for _, query := range []string{truncated, windows} {
			out := t.TempDir()
			job := sqljob.Parse("j.sql", table+strings.Replace(outTable, "'out'", "'"+out+"'", 1)+"insert into out "+query, nil, postgres.Connector())
			if _, err := run.Run(t.Context(), job, run.Options{Store: mem.New()}); err != nil {
				t.Fatal(err)
			}
			for _, read := range []string{table + query, "select * from '" + out + "/*.parquet'"} {
				if got := answer(t, read); !slices.Equal(got, want) {
					t.Errorf("%s\n%s\ngot  %.300s\nwant %.300s", query, read, fmt.Sprint(got), fmt.Sprint(want))
				}
			}
		}
	}
}

func TestTheClockClosesTheWindowsOfAQuietFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	script := strings.Replace(eventsTable, "watch", "event_time.idle = '1m then clock', watch", 1) +
		"create materialized view v with (emit = 'final') as " +
		"select id from session(events, '1 hour', partition => id) group by id, window_end"
	writeEvents(t, 1, "23:10,1", "23:50,2")
	synctest.Test(t, func(t *testing.T) {
		for _, want := range []string{"", "1", "1 2"} {
			play(t, script)
			expect(t, "v", "id", want)
			time.Sleep(30 * time.Minute) // in virtual time
		}
	})
}

func TestTheClockClosesTheWindowsOfAQuietLog(t *testing.T) {
	db, script := withOrders(t, "1")
	db.Exec("create table log (at timestamptz primary key); insert into log values (now() - interval '1 hour')")
	script += `create table log (watermark for at as at) with (connector = 'postgres', url = '` + db.URL + `',
			table = 'log', create = true, inserts_only = true, event_time.idle = '200ms then clock');
		create materialized view v as select count(*) n from tumble(log, '1 minute') group by window_end`
	tier.Wait(t, "a short run to close the window", func() bool {
		play(t, script)
		got, _ := read(t, "v", "n")
		return got == "1"
	})
}

func TestRefusedEventQueries(t *testing.T) {
	t.Chdir(t.TempDir())
	writeEvents(t, 1, "10:00,1")
	const views = "create view c as select id, count(*) n from events group by 1;" +
		"create materialized view v as select 1 from "
	for from, want := range map[string]string{
		"events join c for system_time as of proctime() on at > now()": "cannot follow the clock",

		"tumble(events, '1 hour', late => out)":        "have no late rows",
		"tumble(events, '1 hour', late => c)":          "cannot take late rows",
		"tumble(events, '1 day', time_zone => 'Mars')": "Mars",
		"session(events, '1 day', offset => '1 hour')": "do not apply to sessions",
		"hop(events, '1 day', '1 month')":              "months vary in length",
	} {
		err := start(t, sqljob.Parse("shop.sql", eventsTable+outTable+views+from, nil, postgres.Connector()), false)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", from, err, want)
		}
	}
}

func TestEditsOfWindowsAfterALookup(t *testing.T) {
	tier.Integration(t)
	const script = eventsTable + outTable + `create table u (id int) with (connector = 'file', url = 'u*.csv', watch = '1s');
		create materialized view v as select id, count(*) n from u group by id;
		insert into out select sum(n)::int n from tumble(events, '1 hour')
			join v for system_time as of proctime() using (id) where id > 0 group by window_end having sum(n) > 0`
	for from, to := range map[string]string{"sum(n) > 0": "sum(n) > 1", "id > 0": "id > -1"} {
		t.Chdir(t.TempDir())
		write(t, "u.csv", "id\n1\n1\n")
		writeEvents(t, 1, "10:00,1")
		play(t, script)
		writeEvents(t, 2, "10:10,1", "11:00,1", "11:00,1", "11:00,1", "12:00,1")
		play(t, strings.Replace(script, from, to, 1))
		expectOut(t, "n", "4 6") // the open window keeps its event
	}
}
