package mirrors

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/cli/verification"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/control/verify"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

var verifyRows = flag.Int("verify-rows", 1_000_000, "number of rows among which TestVerifyTransfer hides a change")

// onEachServer runs a test for each kind of source. MariaDB belongs to the full tier.
func onEachServer(t *testing.T, test func(*testing.T, *mirrorRig)) {
	tier.Integration(t)
	t.Parallel()
	for _, server := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(server, func(t *testing.T) {
			if server == "mariadb" {
				tier.Full(t)
			}
			t.Parallel()
			test(t, newRigOn(t, server))
		})
	}
}

// summarize returns a sorted line for each difference, with the first value of its key.
func summarize(tables []verification.Table) (lines []string) {
	for _, t := range tables {
		_, name, _ := strings.Cut(t.Table, ".")
		for _, d := range t.Differences {
			lines = append(lines, fmt.Sprintf("%s %s %s", name, d.Kind, *d.Key[0].Value))
		}
	}
	slices.Sort(lines)
	return lines
}

func TestVerifyFindsAndRepairs(t *testing.T) {
	onEachServer(t, func(t *testing.T, r *mirrorRig) {
		r.fill("numbered", ", primary key (id)", 3000)
		r.fill("named", ", primary key (name, id)", 3000)
		r.options = fmt.Sprintf(", exclude = array['%s.numbered.note']", r.schema)
		r.more = fmt.Sprintf(`create table total (primary key (total)) with (connector = 'postgres', url = '%s',
			table = 'total', create = true); insert into total select sum(n) total from shop.numbered`, r.to.URL)
		p := r.start()
		r.verify(verification.ExitEqual, verification.Flags{})
		equalAt := r.recorded("numbered").EqualAt

		r.hide("numbered", "update numbered set n = n + 1000 where id = 7", "delete from numbered where id = 100",
			"insert into numbered values (-1, '', 5, 'secret')", "update numbered set note = 'secret' where id = 8")
		r.hide("named", "update named set name = 'NAME 5' where id = 5")
		r.to.Exec("update app.named set n = null where id = 9", "insert into app.numbered values (9000, 'x', 1)")
		want := []string{"named changed Name 9", "named extra Name 5", "named missing NAME 5", "numbered changed 7",
			"numbered extra 100", "numbered extra 9000", "numbered missing -1"}
		if got := summarize(r.verify(verification.ExitDifferent, verification.Flags{})); !slices.Equal(got, want) {
			t.Fatalf("the differences are %q, want %q", got, want)
		}
		if v := r.recorded("numbered"); v.Differing != 4 || v.EqualAt.IsZero() || !v.EqualAt.Equal(equalAt) {
			t.Errorf("the record is %+v", v)
		}

		text := r.command(verification.ExitEqual, verification.Flags{Repair: true})
		if !strings.Contains(text, `changed (id = "7"): n is "1007" at the source, "7" at the destination`) ||
			!strings.Contains(text, "numbered after its repair: equal, 3,000 rows") ||
			strings.Contains(text, "secret") {
			t.Errorf("the output is\n%s", text)
		}
		r.verify(verification.ExitEqual, verification.Flags{})
		r.await(func() string {
			if got := r.to.Rows("table total"); !slices.Equal(got, []string{"149505"}) {
				return fmt.Sprint("the query has the total ", got)
			}
			return ""
		}, p)
		read := checkpoint.SourceOf(r.Manifest(), r.table(r.schema+".numbered").Source).Splits[0].Rows
		if read > 3100 {
			t.Errorf("the job has read %d rows, as for another copy", read)
		}
	})
}

// After a new copy, a verification no longer finds the writes that the log lacks. So the copy must
// correct the queries too, even if they do not read the column that has caused it.
func TestANewCopyCorrectsQueries(t *testing.T) {
	onEachServer(t, func(t *testing.T, r *mirrorRig) {
		r.fill("a", ", primary key (id)", 3)
		r.more = fmt.Sprintf(`create table total (primary key (total)) with (connector = 'postgres', url = '%s',
			table = 'total', create = true); insert into total select sum(n) total from shop.a`, r.to.URL)
		r.run()
		for i, cause := range []func(){
			func() { r.exec("alter table a add x int default 7") }, // the reader decides on this copy
			func() { r.exec("alter table a rename column note to remark") },
			func() { r.to.Exec("drop table app.a") }, // and the start on this one
		} {
			r.hide("a", "update a set n = n + 100 where id = 1")
			cause()
			r.run()
			want := []string{fmt.Sprint(106 + 100*i)}
			for _, query := range []string{"select sum(n) from app.a", "table total"} {
				if got := r.to.Rows(query); !slices.Equal(got, want) {
					t.Errorf("after copy %d, %s returns %s, want %s", i+1, query, got, want)
				}
			}
		}
	})
}

func TestVerifyStoppedJob(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "postgres")
	r.fill("a", ", primary key (id)", 10)
	r.run()
	r.verify(verification.ExitEqual, verification.Flags{Table: []string{"a"}})
	r.exec("update a set n = 0 where id = 1")
	r.to.Exec("delete from app.a where id = 2")
	text := r.command(verification.ExitUnknown, verification.Flags{Repair: true})
	if !strings.Contains(text, "2 rows differ, unconfirmed: job meters is not running") ||
		!strings.Contains(text, "The repair is requested") {
		t.Errorf("the output is\n%s", text)
	}
	r.run()
	r.verify(verification.ExitEqual, verification.Flags{})

	r.exec("alter table a add extra int")
	if got := r.verify(verification.ExitUnknown, verification.Flags{})[0]; got.Verdict != verify.Failed {
		t.Errorf("an altered table has the result %+v", got)
	}
}

// The error value of an enum reads like its empty label, so a lookup by key finds one row of two.
func TestVerifyKeysThatReadTheSame(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "mysql")
	r.exec("set sql_mode = ''", "create table a (id enum('z', '') primary key, n int)",
		"insert into a values ('z', 1), ('', 3)")
	r.start()
	r.hide("a", "insert into a values ('none', 2)")
	got := r.verify(verification.ExitDifferent, verification.Flags{})[0].Differences
	if len(got) != 1 || got[0].AtSource != 2 || got[0].AtDestination != 1 {
		t.Errorf("the differences are %+v", got)
	}
}

func TestVerifyRepairsByCopy(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "postgres")
	r.fill("a", ", primary key (id)", 25_000)
	r.start()
	r.to.Exec("delete from app.a where id > 10")
	got := r.verify(verification.ExitEqual, verification.Flags{Repair: true})[0]
	if !got.Truncated || got.After.Rows != 25_000 {
		t.Errorf("the result is %+v, and then %+v", got.Result, got.After)
	}
}

func TestVerifyTableWithoutKey(t *testing.T) {
	onEachServer(t, func(t *testing.T, r *mirrorRig) {
		r.fill("a", "", 500)
		r.exec("insert into a select * from a where id <= 2")
		if r.server == "postgres" {
			r.exec("alter table a replica identity full")
		}
		r.start()
		r.verify(verification.ExitEqual, verification.Flags{})
		r.hide("a", "insert into a select * from a where id = 3")
		r.to.Exec("update app.a set id = 2, name = 'Name 2', n = 2, note = md5('2') where id = 4")
		tables := r.verify(verification.ExitEqual, verification.Flags{Repair: true})
		want := []string{"a extra 2", "a missing 3", "a missing 4"}
		if got := summarize(tables); !slices.Equal(got, want) || tables[0].After.Rows != 503 {
			t.Errorf("the differences are %q, want %q; after the repair: %+v", got, want, tables[0].After)
		}
	})
}

func TestVerifyWithSoftDeletes(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "postgres")
	r.fill("a", ", primary key (id)", 10)
	r.fill("log", ", primary key (id)", 10)
	r.options = ", soft_delete_column = '_deleted', change_time_column = '_changed_at') " +
		"for tables ('public.log') with (inserts_only = true"
	r.more = r.otherDestinations(t, "json")
	r.start()
	r.exec("delete from a where id = 1", "delete from log")
	r.verify(verification.ExitEqual, verification.Flags{})
	r.hide("a", "delete from a where id = 2")
	for _, got := range r.verify(verification.ExitEqual, verification.Flags{Repair: true}) {
		isLog := got.Table == "public.log"
		if isLog != (got.Verdict == verify.Skipped) || isLog == (got.Differing == 1) {
			t.Errorf("%s.%s is %s, with %d rows that differ", got.Mirror, got.Table, got.Verdict, got.Differing)
		}
	}
	if rows := r.to.Rows("select id from app.a where _deleted order by id"); !slices.Equal(rows, []string{"1", "2"}) {
		t.Errorf("the rows %q are marked as deleted", rows)
	}
}

// keepWriting updates, deletes and inserts the rows of a table with ids up to rows, until stop is
// called.
func (r *mirrorRig) keepWriting(table string, rows int) (stop func()) {
	ctx, cancel := context.WithCancel(r.Ctx)
	exec := r.connect()
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			id := 2 + rand.N(rows-1)
			exec(fmt.Sprintf("update %s set n = n + 1 where id in (1, %d)", table, 1+rand.N(rows)),
				fmt.Sprintf("delete from %s where id = %d", table, id))
			if rand.N(4) > 0 {
				exec(fmt.Sprintf("insert into %s values (%d, 'again', 0, null)", table, id))
			}
		}
	})
	stop = func() {
		cancel()
		writer.Wait()
	}
	r.T.Cleanup(stop)
	return stop
}

func TestVerifyUnderWrites(t *testing.T) {
	onEachServer(t, func(t *testing.T, r *mirrorRig) {
		r.fill("a", ", primary key (id)", 1000)
		r.more = r.otherDestinations(t, "json")
		r.start()
		r.keepWriting("a", 900)
		for range 2 {
			r.verify(verification.ExitEqual, verification.Flags{})
		}
		r.to.Exec("update app.a set n = -1 where id = 950")
		got := summarize(r.verify(verification.ExitDifferent, verification.Flags{}))
		if !slices.Equal(got, []string{"a changed 950"}) {
			t.Errorf("the differences are %q", got)
		}
	})
}

func TestContinuousVerification(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, mode := range []string{"process", "cluster", "invocations"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			r := newRigOn(t, "postgres")
			r.fill("a", ", primary key (id)", 100)
			r.run()
			r.to.Exec("update app.a set n = -1 where id = 50")
			r.options = ", verify_every = '1s'"
			var running []*runtest.Process
			switch mode {
			case "process":
				running = append(running, r.background(run.Run))
			case "cluster":
				running = append(running, r.Coordinator(), r.Worker("a"))
			}
			r.await(func() string {
				if mode == "invocations" {
					r.invoke()
				}
				if v := r.recorded("a"); v.EqualAt.IsZero() {
					return fmt.Sprintf("the record is %+v", v)
				}
				return ""
			}, running...)
			if n := r.to.Int("select n from app.a where id = 50"); n != 50 {
				t.Errorf("the row has the value %d", n)
			}
		})
	}
}

func (r *mirrorRig) invoke() {
	r.T.Helper()
	p := r.background(run.Invoke)
	<-p.Ended
	if p.Err != nil {
		r.T.Fatal(p.Err)
	}
}

// An invocation uses up the rate, and a later one continues where it has stopped.
func TestVerificationAcrossInvocations(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "postgres")
	r.fill("a", ", primary key (id)", 500)
	r.run()
	r.to.Exec("delete from app.a where id = 499")
	r.options = ", verify_every = '1h', verify_rate = 1, verify_only = true"
	for range 2 {
		r.invoke()
		// It has credit for 300 rows, and may overdraw that by a step.
		if pass := r.recorded("a").Pass; pass == nil || *pass.After != "360" {
			t.Fatalf("the pass is %+v", pass)
		}
	}
	_, err := mirrors.UpdateVerified(r.Ctx, r.store(), r.Manifest(), func(v *mirrors.Verified) { clear(v.Paid) })
	if err != nil {
		t.Fatal(err)
	}
	r.invoke()
	r.invoke()
	if v := r.recorded("a"); v.Pass != nil || v.Differing != 1 || v.Repairing ||
		r.to.Int("select count(*) from app.a") != 499 {
		t.Errorf("the record is %+v", v)
	}
}

// countBytes returns a URL whose connections reach the same server, and are counted in both
// directions.
func countBytes(t *testing.T, address string, total *atomic.Int64) string {
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	count := func(b []byte) { total.Add(int64(len(b))) }
	u.Host = proxy.To(t, u.Host, func(requests, answers io.Reader) (io.Reader, io.Reader) {
		return proxy.Tap(requests, count), proxy.Tap(answers, count)
	}).Addr
	return u.String()
}

// Finding and repairing one row takes less than 1 % of the traffic with the source that the copy
// has taken. Part of that traffic is fixed, so the share is larger for a small table.
func TestVerifyTransfer(t *testing.T) {
	tier.Full(t)
	for _, server := range []string{"postgres", "mysql"} {
		t.Run(server, func(t *testing.T) {
			r := newRigOn(t, server)
			r.Ctx, r.Opt.Checkpoint = t.Context(), time.Second
			var traffic atomic.Int64
			r.url = countBytes(t, r.url, &traffic)
			r.fill("a", ", primary key (id)", *verifyRows)
			r.start()
			table := traffic.Load()
			measure := func(what string, want int, f verification.Flags) (verification.Table, float64) {
				before, began := traffic.Load(), time.Now()
				got := r.verify(want, f)[0]
				share := 100 * float64(traffic.Load()-before) / float64(table)
				t.Logf("%s: %s, %d bytes, %.3f %% of the copy's %d bytes; %d rows fetched, %d changing", what,
					time.Since(began).Round(time.Millisecond), traffic.Load()-before, share, table, got.Fetched,
					got.Changing)
				return got, share
			}
			r.hide("a", fmt.Sprint("update a set n = -1 where id = ", *verifyRows/3))
			measure("finding one changed row", verification.ExitDifferent, verification.Flags{})
			got, share := measure("finding and repairing it", verification.ExitEqual, verification.Flags{Repair: true})
			if got.Differing != 1 || got.Repair != verification.Done || share >= 1 {
				t.Errorf("%d rows differ, and their repair is %q after %.2f %% of the traffic", got.Differing, got.Repair, share)
			}
			r.keepWriting("a", *verifyRows)
			measure("under writes, with their log", verification.ExitEqual, verification.Flags{})
		})
	}
}
